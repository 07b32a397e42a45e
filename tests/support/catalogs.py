"""Reads the catalog of a real database, and asks it which tables a statement touches."""

from peerage._databases.catalog.refresh import read_facts
from peerage._databases.catalog.touched_tables import Catalog
from peerage._databases.drivers import Driver
from peerage._databases.sql.statement_kinds import kind_of


def catalog_of(place):
    return Catalog(read_facts(Driver(place.kind, place.connection, place.connection.cursor), is_in_transaction=False))


def touched(catalog, sql):
    return catalog.touched_by(sql, kind_of(sql, catalog.dialect))
