#!/usr/bin/env bash
# Django's tests `transactions` and `transaction_hooks` must have the same outcomes while peerage watches as without
# it. See scripts/suites.sh.
# starts its own fleet
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=watching/setup.sh
. scripts/suites/watching/setup.sh

VERSION='5.2.*' set_up_django transactions transaction_hooks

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

compare test_peerage_canary.py transactions/tests.py transaction_hooks/tests.py
