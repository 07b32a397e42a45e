#!/usr/bin/env bash
# Our tests of peerage.http, with the oldest and the newest version of each library. See scripts/suites.sh.
# starts its own fleet
set -euo pipefail
"$PYTHON" -m pip install pytest-timeout pytest-xdist gevent gunicorn h2 hypercorn uvicorn-worker django tornado

# These tests need servers and SDKs that pin their own versions of the libraries. The part `web` runs them.
left_out=(--ignore=tests/http/test_unedited_servers.py
    --deselect=tests/http/test_models_in_a_fleet.py::test_one_models_limit_or_outage_stops_no_other)

# try NAME SELECTION REQUIREMENT...: runs the tests that `pytest -k SELECTION` chooses, with these versions.
try()
{
    "$PYTHON" -m pip install --upgrade "${@:3}"
    # Status 1 means that tests have failed, which the results show.
    "$PYTHON" -m pytest -n 3 tests/http "${left_out[@]}" -k "($2) and not older_release" --junitxml="$WORK/$1.run" ||
        [ $? -eq 1 ]
}

try oldest test httpx==0.25.2 httpx2==2.0.0 requests==2.26.0 urllib3==1.26.18 aiohttp==3.12.0 curl_cffi==0.7.4
try oldest-urllib3-2 "requests or urllib3" requests==2.30.0 urllib3==2.0.2
try common-context test_http_certificates requests==2.32.3
try newest test httpx httpcore httpx2 requests urllib3 aiohttp curl_cffi boto3 respx vcrpy
try newest-urllib3-1 "requests or urllib3 or aws or boto3 or s3" "urllib3<2"

{
    echo "<runs>"
    sed 's/<?xml[^>]*>//' "$WORK"/*.run
    echo "</runs>"
} >"$WORK/result.xml"
