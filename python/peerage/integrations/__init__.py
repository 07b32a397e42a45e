"""Connects peerage to frameworks and servers, a module for each. docs/FRAMEWORKS.md shows how to use them."""

from typing import TYPE_CHECKING

from .._compat import module_names

if not TYPE_CHECKING:
    __getattr__ = module_names(__name__, "asgi")
