"""Imports a private module of peerage in a program that runs on this tree and on earlier releases."""

import importlib

import peerage

RELEASE = tuple(map(int, peerage.__version__.split(".")[:2]))
# The paths that these modules and packages had before each release, from the latest move to the earliest.
FORMER = {
    (0, 15): {"_monitoring.diagnosis": "_node.diagnosis", "_node.usage": "_node.diagnosis.usage"},
    (0, 13): {"_cache.batches": "_batches", "_cache.listing": "_listing", "_node.processes": "processes"},
}


def internal(path):
    """Return a module, given its current path below `peerage`."""
    for release, paths in FORMER.items():
        if RELEASE < release and (moved := next(filter(path.startswith, paths), None)):
            path = paths[moved] + path.removeprefix(moved)
    return importlib.import_module(f"peerage.{path}")
