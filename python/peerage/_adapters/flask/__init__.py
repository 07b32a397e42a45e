"""Notices what a cached function reads of the request of Flask. `../run_inputs.py` offers that to caches.

reads.py      notices what a run reads of the request, the session and `g`; templates.py is for context processors
vary.py       says which of those reads a `vary` covers
returned.py   reads from the source of a `vary` what it returns
"""
