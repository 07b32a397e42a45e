"""Adapts peerage to Django, apart from its ORM."""
