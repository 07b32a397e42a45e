"""Follows databases: their transactions, the ages of their rows, and the tables of their statements."""
