"""The parts of `cache_page`. Begin with `../pages.py`, which follows one request from its key to its response.

`declarations`, `inputs` and `digests` make a page's key. `obstacles` and `visitors` decide whether it may be stored,
and `reports` logs why not. `stored` has its format. Each other file implements one option.
"""
