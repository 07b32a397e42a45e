#!/usr/bin/env bash
# Two packaged products, MapProxy and devpi, are observed and shielded by PEER_UPSTREAMS alone. See scripts/suites.sh.
# starts its own fleet
set -euo pipefail
"$PYTHON" -m pip install pytest-timeout 'devpi-server>=6.15' gunicorn 'MapProxy>=4'
"$PYTHON" -m pytest -s tests/http/real_products.py --junitxml="$WORK/result.xml"
