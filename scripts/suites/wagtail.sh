#!/usr/bin/env bash
# A new Wagtail site with cache sessions, django-allauth, django-axes and an RQ worker, on four gunicorn workers. Its
# CACHES are those of a django-redis user, with only BACKEND changed. See scripts/suites.sh.
# starts its own fleet
set -euo pipefail

root=$PWD
cd "$WORK"
"$PYTHON" -m pip install wagtail django-allauth django-axes django-rq gunicorn
"$(dirname "$PYTHON")/wagtail" start mysite .

cat >mysite/settings/local.py <<'SETTINGS'
import os

from .base import DATABASES, INSTALLED_APPS, MIDDLEWARE

INSTALLED_APPS += ["peerage.integrations.django", "allauth", "allauth.account", "axes", "django_rq"]
MIDDLEWARE += ["allauth.account.middleware.AccountMiddleware", "axes.middleware.AxesMiddleware"]
AUTHENTICATION_BACKENDS = ["axes.backends.AxesStandaloneBackend", "allauth.account.auth_backends.AuthenticationBackend"]
CACHES = {"default": {
    "BACKEND": "peerage.integrations.django.PeerageCache",
    "LOCATION": "redis://:former-password@127.0.0.1:1/1",
    "OPTIONS": {"CLIENT_CLASS": "django_redis.client.DefaultClient"},
}}
SESSION_ENGINE = "django.contrib.sessions.backends.cache"
RQ_QUEUES = {"default": {"URL": os.environ["REDIS_URL"]}}
AXES_HANDLER = "axes.handlers.cache.AxesCacheHandler"
AXES_LOCKOUT_PARAMETERS = [["username", "ip_address"]]
# All visitors have one address, and django-axes, not allauth, is to lock the guesser out.
ACCOUNT_RATE_LIMITS = {"login": "10000/m/ip", "login_failed": "10000/m/ip"}
LOGIN_REDIRECT_URL = ACCOUNT_LOGOUT_REDIRECT_URL = "/whoami"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
DATABASES["default"]["OPTIONS"] = {"timeout": 60}       # a paused worker may hold SQLite's lock
SETTINGS

cat >>mysite/urls.py <<'VIEWS'

import os

import django_rq
from django.http import HttpResponse
from django.views.decorators.csrf import ensure_csrf_cookie

import peerage


def log_out_later(request):
    return HttpResponse(django_rq.enqueue("jobs.end_session", request.session.session_key).id)


urlpatterns[:0] = [
    path("accounts/", include("allauth.urls")),
    path("whoami", ensure_csrf_cookie(lambda request: HttpResponse(request.user.username))),
    path("worker", lambda request: HttpResponse(os.getpid() if peerage.get_peers().state == "ready" else 0)),
    path("log-out-later", log_out_later),
    path("job/<id>", lambda request, id: HttpResponse(django_rq.get_queue().fetch_job(id).return_value())),
]
VIEWS

cat >jobs.py <<'JOBS'
from django.core.cache import cache


def end_session(key):
    with cache.lock("sessions", timeout=60):
        return cache.delete_pattern(f"*{key}")
JOBS

PYTHONPATH=$root/scripts "$PYTHON" -m pytest -c /dev/null --rootdir . -v "$root/scripts/suites/wagtail/logins.py" \
    --junitxml="$WORK/result.xml"
