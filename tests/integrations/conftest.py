"""Servers that the tests share."""

from servers import make_server, server_ports, servers  # noqa: F401
