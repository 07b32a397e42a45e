"""A Django site that names peerage only in CACHES, and opens its cache at the first request. Also its manage.py."""

import sys

from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.cache import cache
from django.core.management import execute_from_command_line
from django.core.wsgi import get_wsgi_application
from django.http import JsonResponse
from django.urls import path

settings.configure(
    SECRET_KEY="x",
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    CACHES={
        "default": {
            "BACKEND": "peerage.integrations.django.PeerageCache",
            "KEY_PREFIX": "shop",
            "OPTIONS": {"CLIENT_CLASS": ""},
        }
    },
)
urlpatterns = [
    path("ping", lambda request: JsonResponse([0, None], safe=False)),
    path("get/<key>", lambda request, key: JsonResponse([0, cache.get(key)], safe=False)),
]
wsgi, asgi = get_wsgi_application(), get_asgi_application()

if __name__ == "__main__":
    execute_from_command_line(sys.argv)
