"""Calls a cache's `vary` to get the *end* (suffix) of each key. docs/data/tenants.md has the rules.

`variation` decides which results of `vary` go into a call's key. It also asks the thread on which a framework keeps a
request's tenant, unless `thread_free` shows that to be needless. `restoring` gives a run at the owner the values that
its caller had.
"""
