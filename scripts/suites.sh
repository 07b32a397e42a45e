#!/usr/bin/env bash
# Runs the public tests of other projects against peerage's integrations with them, each first in one process
# alone, then in a fleet with two more nodes. The tests are installed from PyPI or npm, into folders that are removed
# afterwards.
#
#   scripts/suites.sh [NAME ...]        one of scripts/suites/NAME.sh, or all
#
# It prints one line for each project: passed, failed, and why tests were left out. The full output is in
# build/logs/suite-NAME.log. PYTHON=... picks the Python.
#
# scripts/suites/NAME.sh installs the project with its tests and runs them. It gets
#   PYTHON      the Python of a new virtual environment, with this peerage and pytest
#   WORK        an empty folder; it leaves its results there, as pytest's --junitxml=$WORK/result.xml
#   the environment of a node (ENABLE_PEERS and PEER_...), so that the integration needs no settings.
# For each test that it does not run it prints `left out: TEST: REASON`. Its lines that begin with `report: ` are
# shown too. A script with the comment line "starts its own fleet" runs only once.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"
cd "$ROOT"

known=(scripts/suites/*.sh)
known=("${known[@]##*/}")
known=("${known[@]%.sh}")
[ $# -gt 0 ] || set -- "${known[@]}"
for name; do
    [ -f "scripts/suites/$name.sh" ] || die "NAME is one of ${known[*]}, not '$name'"
done

python_version() { "$PYTHON" -c 'import sysconfig; print(sysconfig.get_python_version())' 2>/dev/null || echo 3; }

folder=$(mktemp -d "${TMPDIR:-/tmp}/peerage-suites.XXXXXX")
trap 'end_started; rm -rf "$folder"' EXIT

lock_setup
say "Checking what is installed"
needs_build
need redis-server redis-server has_command redis-server
need pgrep procps has_command pgrep
[[ " $* " != *" http_cache "* ]] || need npm npm has_command node npm
if [[ " $* " == *" upstream_"* || " $* " == *" yfinance "* ]]; then
    need "ip (network namespaces)" iproute2 has_command ip
    need unshare util-linux has_command unshare
fi
[[ " $* " != *" upstream_urllib "* ]] ||
    need "CPython's tests" "libpython$(python_version)-testsuite" "$PYTHON" -c 'import test.test_urllib2_localnet'
install_packages
make_venv
say "Making a wheel of this peerage"
rm -rf build/lib.* build/bdist.*        # or files that are gone from the sources would be in it
PEERAGE_BUILD=$ROOT/native/build/python quietly suites-wheel.log \
    "$VENV/bin/python" -m pip wheel --disable-pip-version-check --no-deps -w "$folder" "$ROOT" ||
    die "the wheel could not be made, see above"
unlock_setup

status=0
for name; do
    log=$LOGS/suite-$name.log
    say "$name: running, see ${log#"$ROOT"/}"
    {
        "$PYTHON" -m venv "$folder/$name" &&
            "$folder/$name/bin/python" -m pip install --disable-pip-version-check pytest "$folder"/*.whl
    } >"$log" 2>&1 || die "$name: no virtual environment, see $log"
    run "$folder/$name/bin/python" scripts/lib/suite.py "scripts/suites/$name.sh" "$log" || status=1
done
exit $status
