"""The parts of Flask-Caching's stored keys that its backend and the commands both know."""

SEPARATOR = "\x1f"  # stands between prefix and key, so that no plain key names a value that has a prefix
MARKERS = "cachelib-upgrade"  # the cache that tells values with a prefix from older ones
