"""Holds the parts of cached functions, which `functions.py` puts together."""
