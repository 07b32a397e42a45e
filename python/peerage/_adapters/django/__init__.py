"""What peerage knows of Django, apart from its ORM."""
