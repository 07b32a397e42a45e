#!/usr/bin/env bash
# Flask-Caching's tests of functions, views and templates, with CACHE_TYPE for peerage. See scripts/suites.sh.
set -euo pipefail
. scripts/lib/sources.sh
install_with_tests "flask-caching${VERSION:+==$VERSION}" pytest-xprocess asgiref

# Its fixtures make the application, and move the clock of its own caches.
sed -i -E 's/"(SimpleCache|simple)"/"peerage.integrations.cachelib.PeerageCache"/' tests/conftest.py
cat >>tests/conftest.py <<'FIXTURES'


import time
import types

import peerage
from peerage import testing
from peerage.integrations.cachelib import PeerageCache


@pytest.fixture(autouse=True)
def nothing_is_cached():
    PeerageCache().clear()


def move(seconds):
    testing.advance(seconds + 0.01)     # real time never stops at the very end of a timeout


def wait(seconds):
    if seconds > 5:
        pytest.skip(f"it would take {seconds} s, because the clocks of other nodes can't be moved")
    time.sleep(seconds)


@pytest.fixture
def clock():
    return types.SimpleNamespace(advance=wait if peerage.get_peers().enabled else move)
FIXTURES

echo "left out: test_backend_cache, test_basic_app, test_init, test_serializer, test_hash_method, test_cachelib: they test its own backends"
if [ -n "${VERSION:-}" ]; then
    echo "left out: test_cache_delete_many: it expects SimpleCache to stop at a missing key, which Redis does not"
    export PYTEST_ADDOPTS="-k 'not test_cache_delete_many or ignored'"
fi
shopt -s extglob
"$PYTHON" -m pytest tests/test_@(cache|memoize|view|templates|signals|subclassing).py --junitxml="$WORK/result.xml"
