"""Handles the exceptions of HTTP clients, and holds the rules of HTTP that several features share.

plugin.py       implements the core's extension point for exceptions
adapters.py     the interface of `of_*.py`, which convert the requests and responses of one client each
bodies.py       gets the bodies of those responses
unsendable.py   keeps the copy of a request from being sent without its credentials
headers.py, limits.py and urls.py read HTTP's headers and URLs
"""
