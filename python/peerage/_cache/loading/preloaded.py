"""Imports, when the first cache is made, what a miss would import lazily. A miss may find no free descriptor."""

import concurrent.futures.thread  # noqa: F401
import sys
import traceback

from ..._errors import tracebacks as _tracebacks  # noqa: F401
from ..._keys import layouts, seams  # noqa: F401
from ..._values import subclasses  # noqa: F401

seams.frameworks.current  # noqa: B018

if sys.version_info >= (3, 15):  # `traceback` imports a module when it formats its first frame
    traceback.format_list([("", 1, "", "")])
