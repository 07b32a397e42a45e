"""Imports the parts that a miss loads lazily, when the first cache is made. A miss may find no free file descriptor."""

from .. import _tracebacks  # noqa: F401
from .._keys import layouts  # noqa: F401
from .._values import subclasses  # noqa: F401
