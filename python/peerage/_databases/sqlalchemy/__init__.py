"""Adapts SQLAlchemy."""
