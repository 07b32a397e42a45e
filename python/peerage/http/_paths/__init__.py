"""What `peerage.http` and the command `peerage clear` need of a cache.

- `generations.py`: the keys and tags by which the responses of a path or an origin are invalidated
- `directory.py`: says which caches may have a generation for a path
- `results.py`: finds and loads entries and generations
- `callers.py`: asks the node within a time limit
"""
