#!/usr/bin/env bash
# Django's tests of queries, updates, deletes and transactions on PostgreSQL must have the same outcomes while peerage
# follows rows as without it. VERSION picks another Django than the newest, and APPS other folders of its tests. See
# scripts/suites.sh.
# starts its own fleet
set -euo pipefail

root=$PWD
export APPS=${APPS:-queries update update_only_fields bulk_create delete delete_regress get_or_create transactions}
cd "$WORK"
"$PYTHON" -m pip install "django${VERSION:+==$VERSION}" pytest-django 'psycopg[binary]'
"$PYTHON" -m pip download --no-deps --no-binary django "$("$PYTHON" -m pip freeze | grep -i '^django==')"
tar -xzf ./[Dd]jango-*.tar.gz --strip-components=1
cd tests

cat >peerage_settings.py <<'SETTINGS'
import os
from urllib.parse import urlsplit

from test_sqlite import *

INSTALLED_APPS = sorted({"django.contrib.contenttypes", "transactions", *os.environ["APPS"].split()})
url = urlsplit(os.environ["DATABASE_URL"])
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": url.path[1:], "USER": url.username,
                         "HOST": url.hostname, "PORT": url.port}}
SETTINGS

cat >test_peerage_canary.py <<'TESTS'
from django.test import TransactionTestCase
from transactions.models import Reporter

import peerage
from peerage import _patches


class CanaryTests(TransactionTestCase):
    available_apps = ["transactions"]

    def test_a_write_invalidates_only_its_row(self):
        name = peerage.cache("slices", ttl="1h", tables=True).cached(name="name")(
            lambda pk: Reporter.objects.get(pk=pk).first_name)
        ann, bob = (Reporter.objects.create(first_name=each).pk for each in ("Ann", "Bob"))
        self.assertEqual((name(ann), name(bob)), ("Ann", "Bob"))
        Reporter.objects.filter(pk=ann).update(first_name="Eve")
        self.assertEqual((name.lookup(bob).tier, name(ann), _patches.failures), ("local", "Eve", {}))
TESTS

read -ra apps <<<"$APPS"
WATCH=slices DJANGO_SETTINGS_MODULE=peerage_settings "$PYTHON" "$root/scripts/suites/watching/compare.py" \
    test_peerage_canary.py -o 'python_files=test*.py' "${apps[@]}"
