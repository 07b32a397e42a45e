"""Reads a database's catalog (its tables, views, triggers and routines), to find all tables that a statement uses."""
