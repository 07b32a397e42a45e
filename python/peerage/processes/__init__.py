"""The process around a node: its server, how that forks and ends it, and the snapshots that outlive it.

`node.py` uses these modules, and they don't import it. docs/PROCESSES.md is the manual.
"""
