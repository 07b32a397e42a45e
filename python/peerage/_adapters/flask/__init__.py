"""Notices what a cached function reads of the request of Flask."""
