"""Imports the parts that a miss loads lazily, when the first cache is made. A miss may find no free file descriptor."""

import traceback

from .. import _isolation, _tracebacks  # noqa: F401  (the first asks a master of an earlier release for a restart)
from .._keys import layouts  # noqa: F401
from .._values import subclasses  # noqa: F401

traceback.format_list([("", 1, "", "")])  # on Python 3.15, the first text of a frame imports a module
