"""Asks a cache's `vary` for the end of each key. docs/data/tenants.md has the rules.

`variation` says which answers a call's key gets. It also asks the thread on which a framework keeps a request's tenant,
unless `thread_free` shows that to be needless. `restoring` gives a run at the owner the values that its caller had.
"""
