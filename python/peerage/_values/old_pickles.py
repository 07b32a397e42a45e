"""Reads the pickles of earlier releases. native/binding/unpickling.c calls this module when it fails to import a module
that has moved, and for rows in the first stored format."""

from __future__ import annotations

import io
import pickle
from typing import Any

from .._base.moved import present_module
from .seams import rows


class Unpickler(pickle.Unpickler):
    """Finds each of our classes and functions also by its old path."""

    def find_class(self, module: str, name: str) -> Any:
        return super().find_class(present_module(module, name), name)


def load(pickled: bytes) -> object:
    return Unpickler(io.BytesIO(pickled)).load()


def load_rows(pickled: bytes) -> object:
    return rows.current.load_first_format(pickled)


def load_any(pickled: bytes) -> object:
    """Unpickle a value of any release, for a library that reads its stored bytes itself."""
    try:
        return pickle.loads(pickled)
    except ImportError:
        return load(pickled)
