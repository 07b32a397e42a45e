"""Holds old import paths and names that need the whole package. Each is loaded only by its old name."""
