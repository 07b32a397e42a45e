"""Says which feature fills each seam of `_base` and `_values`."""

from .._base import seams as base_seams
from .._values import seams as value_seams


@base_seams.errors.filled_by
def _errors() -> base_seams.Errors:
    from .._adapters.http.plugin import ClientErrors

    return ClientErrors()


@value_seams.libraries.filled_by
def _libraries() -> value_seams.Libraries:
    from .._adapters.values import LibraryValues

    return LibraryValues()


@value_seams.rows.filled_by
def _rows() -> value_seams.Rows:
    from .._databases.rows.stored_forms import StoredRows

    return StoredRows()
