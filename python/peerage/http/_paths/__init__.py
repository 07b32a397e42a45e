"""What `peerage.http` and the command `peerage clear` need of a cache.

- `generations.py`: the keys and tags by which the responses of a path, a folder or an origin are invalidated
- `directory.py`: the lists that keep the responses of earlier releases reachable
- `callers.py`: asks the node within a time limit
"""
