"""Names the caches that peerage keeps for itself. They get no row in the monitors, unless somebody asks by name."""

CACHES = frozenset(
    {"peerage.commits", "peerage.polls", "peerage.throttles", "peerage.versions", "peerage leases", "peerage once"}
)
