"""Keeps old module paths. This folder is on `peerage.__path__`, so `tallies.py` is imported as `peerage.tallies`."""
