#!/usr/bin/env bash
# django-redis' tests of its backend, its key options and sessions, with only BACKEND changed in its settings. See
# scripts/suites.sh.
set -euo pipefail
. scripts/lib/sources.sh
install_with_tests django-redis msgpack pytest-mock pytest-xdist

sed -i 's/django_redis.cache.RedisCache/peerage.integrations.django.PeerageCache/' tests/settings/sqlite.py
cat >>tests/conftest.py <<'HOOKS'

import re
import types

from peerage.integrations.django import PeerageCache

environ["DJANGO_SETTINGS_MODULE"] = "settings.sqlite"
# Tests look at the type of the client and its serializer to choose what they expect.
PeerageCache.client = types.SimpleNamespace(_serializer=None)

LEFT_OUT = {
    r"h(set|del|len|keys|exists|ash_)": "Redis hashes",
    r"s(add|card|diff|inter|ismember|move|pop|randmember|rem|scan|mismember|union)|interstore": "Redis sets",
    r"set_call_empty_pipeline|primary_replica_switching|custom_key_function": "use the raw Redis client",
    r"delete_pattern_with_|close_": "assert calls on a mock of the raw client",
    r"get_django_omit_exceptions": "need the raw client's connection to fail",
}


def pytest_generate_tests(metafunc):
    """Its other settings choose among its clients, serializers and compressors."""
    if "cache" in metafunc.fixturenames:
        metafunc.parametrize("cache_settings", ["sqlite"])


def pytest_collection_modifyitems(items):
    for pattern, reason in LEFT_OUT.items():
        found = [item for item in items if re.match(f"test_({pattern})", item.name)]
        print(f"\nleft out: {', '.join(item.originalname for item in found)}: {reason}")
        items[:] = [item for item in items if item not in found]
HOOKS

echo "left out: test_backend_sorted_sets.py: Redis sorted sets"
"$PYTHON" -m pytest -c /dev/null --rootdir . tests/test_{backend,cache_options,session}.py --junitxml="$WORK/result.xml"
