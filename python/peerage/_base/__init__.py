"""Small tools that know nothing of caches, and that every other package may use.

Here are the checks of arguments, the parser of durations, the filters of the log, the patches of other libraries, the
support for gevent, the old paths of our classes, and the check after a reload. `seam.py` defines a seam (an interface
that a feature implements for the core). `seams.py` has the seam for the exceptions of libraries.
"""

from . import reload_check  # noqa: F401
