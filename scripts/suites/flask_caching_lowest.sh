#!/usr/bin/env bash
# flask_caching.sh with the lowest version that pyproject.toml allows. See scripts/suites.sh.
VERSION=2.3.0 exec bash scripts/suites/flask_caching.sh
