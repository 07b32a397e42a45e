#!/usr/bin/env bash
# An unedited yfinance, which uses curl_cffi, gets hits against a mock of Yahoo. See scripts/suites.sh.
# starts its own fleet
set -euo pipefail
"$PYTHON" -m pip install pytest-timeout trustme yfinance

# yfinance names Yahoo's hosts, so it runs in a network namespace with only loopback.
as_root=()
[ "$(id -u)" -eq 0 ] || as_root=(--map-root-user)
unshare --net "${as_root[@]}" sh -ec 'ip link set lo up; exec "$@"' sh \
    "$PYTHON" -m pytest -s tests/http/real_yfinance.py --junitxml="$WORK/result.xml"
