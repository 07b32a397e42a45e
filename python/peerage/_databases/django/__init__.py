"""Adapts Django."""
