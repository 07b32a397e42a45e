#!/usr/bin/env bash
# django_slices.sh with the lowest version that pyproject.toml allows. See scripts/suites.sh.
# starts its own fleet
VERSION=4.2 exec bash scripts/suites/django_slices.sh
