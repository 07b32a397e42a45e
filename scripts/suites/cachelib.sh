#!/usr/bin/env bash
# cachelib's tests of what all its caches have in common, for peerage.integrations.cachelib. See scripts/suites.sh.
set -euo pipefail
. scripts/lib/sources.sh
install_with_tests "cachelib${VERSION:+==$VERSION}" pytest-xprocess

cat >tests/test_peerage_cache.py <<'TESTS'
import pytest
from clear import ClearTests
from common import CommonTests
from has import HasTests

from peerage.integrations.cachelib import PeerageCache


@pytest.fixture(autouse=True)
def cache_factory(request):
    def make(self, *args, **kwargs):
        made = PeerageCache(*args, **kwargs)
        made.clear()
        return made

    request.cls.cache_factory = make


class TestPeerageCache(CommonTests, HasTests, ClearTests):
    pass
TESTS
"$PYTHON" -m pytest tests/test_peerage_cache.py --junitxml="$WORK/result.xml"
