#!/usr/bin/env bash
# Starts six workers of a small shop with visitors, and takes the pictures of the dashboard that stand in the
# documents: both themes, and a phone.
#
#   scripts/dashboard.sh DIR [--minutes N]      the pictures show N minutes (default 5)
#
# It installs what is missing. PYTHON=... picks the Python.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"
[ $# -gt 0 ] || die "where should the pictures go? scripts/dashboard.sh DIR"
mkdir -p "$1"
folder=$(cd "$1" && pwd)
shift
cd "$ROOT"

lock_setup
say "Checking what is installed"
needs_build
need Chromium chromium has_command chromium
install_packages
make_venv
install_for_tests test
build_extension
unlock_setup

say "Starting the shop"
PYTHONPATH=scripts run "$VENV/bin/python" -m lib.pictures "$folder" "$@"
say "Done: $folder"
