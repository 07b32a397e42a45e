"""Defines the settings of a process, and the options of its caches.

`settings.py` lists the settings and checks their values. They come from `environment.py` and `env_file.py`.
`options.py` has the options of a cache or function.
"""
