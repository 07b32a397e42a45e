"""Counts the requests of a program by route, for `peerage upstreams`. It changes no request and no response.

    hooks.py  --- each request --->  observer.py  --- every five seconds --->  the fleet (`http/_routes`)

- `hooks.py`: a wrapper for each library, around its hook in `_hooks`
- `observer.py`: counts the requests of this process, and saves the counts
- `obstacles.py`: finds what would prevent hits
- `uncovered.py`: names the imported clients that have no hook
"""
