#!/usr/bin/env bash
# Our tests of granian, with the oldest version that pyproject.toml allows. See scripts/suites.sh.
# starts its own fleet
set -euo pipefail
oldest=$(grep -oP '"granian>=\K[0-9.]+' pyproject.toml)
"$PYTHON" -m pip install pytest-timeout pytest-xdist "granian==$oldest" django flask gevent gunicorn httpx requests uvicorn
mapfile -t files < <(grep -rl --include='test_*.py' granian tests)
"$PYTHON" -m pytest -n 3 "${files[@]}" -k granian --junitxml="$WORK/result.xml"
