"""Small tools that know nothing of caches, and that every other package may use.

Here are the checks of arguments, the parser of durations, the filters of the log, the patches of other libraries, the
support for gevent, the old paths of our classes, and the check after a reload. `seam.py` is the way from the core to a
feature, and `seams.py` has the seam for the exceptions of libraries.
"""

from . import reload_check  # noqa: F401
