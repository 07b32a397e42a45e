"""Recognizes the caches that peerage keeps for itself, which the monitors mostly leave out."""

PATHS = "peerage.paths"  # the directory of shielded HTTP clients

# The last two names have keys that are written by hand. A store counts them with their closing parenthesis.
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
