"""Turns arguments into keys.

`keys.py` has the format of keys, channels and tags, `call_keys.py` the key of a call, and `key_values.py` the text of
one argument. `proxies.py` looks behind a proxy, `sources.py` keeps the class or database of an ignored argument, and
`vary/` adds the tenant. `seams.py` asks the features about rows, databases, frameworks and state that a key misses.
"""
