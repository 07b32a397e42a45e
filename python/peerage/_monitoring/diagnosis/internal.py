"""Recognizes the caches that peerage keeps for itself, which the monitors mostly leave out."""

PATHS = "peerage.paths"  # the directory of shielded HTTP clients

# The keys of the last two caches are built by hand, so a store counts them under a name with the closing parenthesis.
CACHES = frozenset(
    {
        PATHS,
        "peerage.polls",
        "peerage.routes",
        "peerage.versions",
        "peerage leases",
        "peerage once",
        "peerage.commits)",
        "peerage.throttles)",
    }
)

RETRY_AFTER = "Retry-After"  # the usual cause of a pause that an upstream has asked for
