"""Adapts peerage to other libraries automatically. The adapters that a program opts into are in `integrations`.

    django/         Django's settings, its connections in background jobs, and the thread of its request
    flask/          notices what a cached function reads of Flask's request
    http/           the exceptions of HTTP clients, and the rules of HTTP that several features share
    safety_net/     finds state that a result depends on and that its cache key lacks
    answers.py      recognizes the exceptions by which a framework answers a request
    application.py  tells the application's modules from those of libraries
    lifespan.py     starts and closes the nodes within ASGI's lifespan

These modules implement seams (extension points) of the core, as `http/plugin.py` and `safety_net/held.py` do:

    frameworks.py   runs a node's jobs, and finds an application's sources
    keys.py         recognizes the lazy objects, markers and responses of frameworks among arguments
    run_inputs.py   tells a cache what a cached function has read from a request, and loads flask/ for that
    values.py       knows the parts of an object that belong to its library
"""

from . import patches  # noqa: F401
