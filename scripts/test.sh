#!/usr/bin/env bash
# Installs everything for the tests and runs all of them: the native ones (also with sanitizers), the
# Python ones with real processes, and checks of the project's files. The last line is pytest's summary.
#
#   scripts/test.sh [arguments of pytest]
#   scripts/test.sh --quick [arguments of pytest]       the tests that need no other process; they
#                                                       take less than a minute
#
# Most tests wait most of the time, so three of them run at once for each processor. `-n 0` runs one after
# the other. Tests that need a quiet machine run alone.
#
# Run it as often as you like: it installs and builds only what is missing. PYTHON=... picks the Python.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"
cd "$ROOT"
export PEERAGE_WERROR=1
processes=$((3 * JOBS))
if [ "${1:-}" = --quick ]; then
    shift
    set -- -m quick "$@"
    processes=$JOBS         # these compute, and each process takes its time to start
fi

lock_setup
say "Checking what is installed"
needs_build
needs_test
install_packages
make_venv
install_peerage test
say "Building the native tests"
quietly make-tests.log make -C native -j"$JOBS" build-check ||
    die "the native tests could not be built, see above"
unlock_setup

say "Running the tests"
status=0
run "$VENV/bin/python" -m pytest -n "$processes" --dist worksteal "$@" || status=$?
exit $status
