#!/usr/bin/env bash
# sqlalchemy_slices.sh with the lowest version that pyproject.toml allows. See scripts/suites.sh.
# starts its own fleet
VERSION=2.0.0 exec bash scripts/suites/sqlalchemy_slices.sh
