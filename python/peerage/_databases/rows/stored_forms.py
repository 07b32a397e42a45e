"""Gives the core the stored forms of columns.py and first_format.py, once the program has imported SQLAlchemy."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any

from ..._values.seams import Packed, Rows

ROW_MODULE = "sqlalchemy.engine.row"
COLUMN_MODULES = ROW_MODULE, "peerage._databases.rows.columns"  # these modules define the rows of column queries


class StoredRows(Rows):
    def packer(self, cls: type, /) -> Callable[[Any], Packed] | None:
        if cls.__module__ not in COLUMN_MODULES:
            return None
        from . import columns

        return columns.pack if columns.can_pack(cls) else None

    def builder(self, name: str, /) -> Callable[[Any], Any] | None:
        if ROW_MODULE not in sys.modules:
            return None
        from . import columns

        return columns.build if name == columns.NAME else None

    def load_first_format(self, pickled: bytes, /) -> object:
        from . import first_format

        return first_format.load(pickled)
