"""A configuration of gunicorn whose workers read a cache before they have an event loop."""


def post_fork(server, worker):
    import peerage

    peerage.cache("flags", ttl="1h").get("feature flags")
