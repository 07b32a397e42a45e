#!/usr/bin/env bash
# Django's tests `transactions` and `transaction_hooks` must have the same outcomes while peerage watches as without
# it. See scripts/suites.sh.
# starts its own fleet
set -euo pipefail

root=$PWD
cd "$WORK"
"$PYTHON" -m pip install 'django>=5.2,<5.3' pytest-django 'psycopg[binary]'
"$PYTHON" -m pip download --no-deps --no-binary django "$("$PYTHON" -m pip freeze | grep -i '^django==')"
tar -xzf ./[Dd]jango-*.tar.gz --strip-components=1
cd tests

cat >peerage_settings.py <<'SETTINGS'
import os
from urllib.parse import urlsplit

from test_sqlite import *

INSTALLED_APPS = ["transactions", "transaction_hooks"]
url = urlsplit(os.environ["DATABASE_URL"])
if url.scheme == "postgresql":
    DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": url.path[1:], "USER": url.username,
                             "HOST": url.hostname, "PORT": url.port}}
SETTINGS

cat >test_peerage_canary.py <<'TESTS'
from django.db import transaction
from django.test import TransactionTestCase
from transactions.models import Reporter

import peerage


class CanaryTests(TransactionTestCase):
    available_apps = ["transactions"]

    def test_an_uncommitted_row_is_not_shared(self):
        count = peerage.cache("watching", ttl="1h", transactions=True).cached(name="count")(
            lambda: Reporter.objects.count())
        with transaction.atomic():
            Reporter.objects.create(first_name="Ann")
            self.assertEqual(count(), 1)
            transaction.set_rollback(True)
        self.assertEqual(count(), 0)

    def test_a_write_invalidates_its_table(self):
        count = peerage.cache("tables", ttl="1h", tables=True).cached(name="rows")(lambda: Reporter.objects.count())
        self.assertEqual((count(), count.lookup().tier), (0, "local"))
        Reporter.objects.create(first_name="Ann")
        self.assertEqual(count(), 1)
TESTS

DJANGO_SETTINGS_MODULE=peerage_settings "$PYTHON" "$root/scripts/suites/watching/compare.py" test_peerage_canary.py \
    transactions/tests.py transaction_hooks/tests.py
