"""Holds what peerage knows of other libraries without being asked. `integrations` has what a program asks for.

django/       Django's settings, its connections in background jobs, and the thread of its request
flask/        notices what a cached function reads of Flask's request
http/         the exceptions of HTTP clients, and the rules of HTTP that several features share
safety_net/   finds state that a key misses
answers.py    recognizes the exceptions by which a framework answers a request
frameworks.py fills the seams by which a node runs jobs, and finds an application's sources
lifespan.py   starts and closes the nodes within ASGI's lifespan
keys.py       recognizes the lazy objects, markers and responses of frameworks among arguments
application.py tells the application's modules from those of libraries
values.py     the parts of an object that belong to its library
run_inputs.py tells a cache what a run has read of a request, and loads flask/ for that
"""

from . import patches  # noqa: F401
