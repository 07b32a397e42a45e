#!/usr/bin/env bash
# cachelib.sh with the lowest version that pyproject.toml allows. See scripts/suites.sh.
VERSION=0.9.0 exec bash scripts/suites/cachelib.sh
