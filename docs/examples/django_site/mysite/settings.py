"""The least that this site needs. It has no logins, and no protection against CSRF."""

import os

SECRET_KEY = os.environ["SECRET_KEY"]
ALLOWED_HOSTS = ["localhost", "127.0.0.1"]
ROOT_URLCONF = "mysite.urls"
INSTALLED_APPS = ["shop"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"

# --- peerage
CACHES = {"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}}
INSTALLED_APPS += ["peerage.integrations.django"]
PEERAGE_WATCH_TABLES = True
PEERAGE_WATCH_ROWS = True  # needs PostgreSQL

# --- database
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.sqlite3"}}
PEERAGE_WATCH_ROWS = False  # remove this line when you move to PostgreSQL
