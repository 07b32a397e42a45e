"""Says which feature fills each seam of `_cache`."""

from .._cache import seams


@seams.databases.filled_by
def _databases() -> seams.Databases:
    from .._databases.plugin import Databases

    return Databases()


@seams.chosen_databases.filled_by
def _chosen_databases() -> seams.ChosenDatabases:
    from .._databases.plugin import ChosenDatabases

    return ChosenDatabases()


@seams.transactions.filled_by
def _transactions() -> seams.Transactions:
    from .._databases.entry import Transactions

    return Transactions()


@seams.rows.filled_by
def _rows() -> seams.Rows:
    from .._databases.rows.plugin import Rows

    return Rows()


@seams.frameworks.filled_by
def _frameworks() -> seams.Frameworks:
    from .._adapters.run_inputs import Frameworks

    return Frameworks()
