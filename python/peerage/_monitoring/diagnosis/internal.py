"""Recognizes the caches that peerage keeps for itself, which the monitors mostly leave out."""

# The last two names have keys that are written by hand. A store counts them with their closing parenthesis.
CACHES = frozenset(
    {
        "peerage.paths",
        "peerage.polls",
        "peerage.routes",
        "peerage.versions",
        "peerage leases",
        "peerage once",
        "peerage.commits)",
        "peerage.throttles)",
    }
)

RETRY_AFTER = "Retry-After"  # the cause of a pause that an upstream has asked for
