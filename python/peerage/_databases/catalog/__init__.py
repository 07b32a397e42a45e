"""Knows the catalog of a database."""
