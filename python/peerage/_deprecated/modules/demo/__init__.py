"""Keeps `peerage.demo` working, which is the old name of `peerage_demo`."""

import peerage_demo
from peerage._compat import warn

warn("peerage.demo", "use peerage_demo")
__path__ = list(peerage_demo.__path__)
