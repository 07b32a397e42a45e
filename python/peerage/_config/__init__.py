"""Reads settings from the environment, which the application shares, and from env files.

`settings.py` lists the settings and checks their values.
"""
