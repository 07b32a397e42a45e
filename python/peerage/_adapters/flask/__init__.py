"""Tracks what a cached function reads from Flask's request. `../run_inputs.py` connects this to the caches.

reads.py      tracks reads of the request, the session and `g`; templates.py does that for context processors
vary.py       says which of those reads a `vary` covers
returned.py   infers from the source code of a `vary` what it returns
"""
