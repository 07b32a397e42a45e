"""Asks for a restart if a server's master still holds release 0.3.0, which imports this path when its node starts."""

import peerage._release  # noqa: F401
