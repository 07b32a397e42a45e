#!/usr/bin/env bash
# Apache Superset on three gunicorn workers, with its caches, sessions and query results in peerage by its settings
# alone. See scripts/suites.sh.
# starts its own fleet
set -euo pipefail

root=$PWD
cd "$WORK"
# Superset allows Flask-Caching 2.5, but its own backend does not start with it. It does not declare the last two.
# With Flask-SQLAlchemy 3, its SQL Lab locks itself out of SQLite, even without peerage. Version 2 needs Flask 2.
"$PYTHON" -m pip install apache-superset 'flask-caching<2.5' 'flask-sqlalchemy<3' 'flask<3' cachetools rich

cat >superset_config.py <<'SETTINGS'
import os

from peerage.integrations.cachelib import PeerageCache

SECRET_KEY = os.environ["PEER_SECRET"]
SQLALCHEMY_DATABASE_URI = f"sqlite:///{os.getcwd()}/superset.db?check_same_thread=false"
PREVENT_UNSAFE_DB_CONNECTIONS = False       # the data is in SQLite too


def cache(prefix):
    return {"CACHE_TYPE": "peerage.integrations.cachelib.PeerageCache", "CACHE_KEY_PREFIX": prefix,
            "CACHE_DEFAULT_TIMEOUT": 3600}


CACHE_CONFIG = cache("superset_")
DATA_CACHE_CONFIG = cache("superset_data_")
FILTER_STATE_CACHE_CONFIG = cache("superset_filters_")
EXPLORE_FORM_DATA_CACHE_CONFIG = cache("superset_forms_")
RESULTS_BACKEND = PeerageCache(key_prefix="superset_results")
SESSION_SERVER_SIDE = True
SESSION_TYPE = "cachelib"
SESSION_CACHELIB = PeerageCache()
SETTINGS

PYTHONPATH=$root/scripts "$PYTHON" -m pytest -c /dev/null --rootdir . -v "$root/scripts/suites/superset/charts.py" \
    --junitxml="$WORK/result.xml"
