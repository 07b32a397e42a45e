"""What `peerage.http` observes, and the command `peerage upstreams` shows.

- `table.py`: the counts by route, and the rule that keeps tokens and names out of a route
- `fleet_table.py`: the one value in which the fleet keeps the counts of all processes
"""
