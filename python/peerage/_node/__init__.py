"""Implements the node, which is this process's member of the fleet.

`node.py` starts and closes the engine's node, and `threads.py`, `loops.py` and `inboxes.py` connect it to threads and
event loops. `processes/` fits it into web servers, forks and restarts. `usage.py` counts the calls and runs, and
`tracing.py` makes their spans. `seams.py` declares a node's extension points for frameworks and monitors.
"""
