#!/usr/bin/env bash
# Our tests of granian, with the oldest version that pyproject.toml allows. See scripts/suites.sh.
# starts its own fleet
set -euo pipefail
oldest=$(grep -oP '"granian>=\K[0-9.]+' pyproject.toml)
"$PYTHON" -m pip install pytest-timeout pytest-xdist "granian==$oldest" celery django flask gevent gunicorn httpx requests uvicorn
mapfile -t files < <(grep -rl --include='test_*.py' granian tests)

# Even without peerage, that version often fails to stop an ASGI worker, or any worker that has just started. So the
# tests that wait for such an exit run with 2.8.10.
awaiting_exit="granian_asgi or lifespan or site_serves or is_served or reload or endless_response"
"$PYTHON" -m pytest -n 3 "${files[@]}" -k "granian and not ($awaiting_exit)"
"$PYTHON" -m pip install granian==2.8.10
"$PYTHON" -m pytest -n 3 "${files[@]}" -k "granian and ($awaiting_exit)" --junitxml="$WORK/result.xml"
