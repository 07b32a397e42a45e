#!/usr/bin/env bash
# Installs and builds what the tests need, and then runs them. The last line is pytest's summary.
#
#   scripts/test.sh [OPTION] [arguments of pytest]
#
#   no option   the native tests, the quick ones, and real processes for every feature: five minutes on two
#               cores, after the build. Besides the build's packages it needs cmocka and redis-server
#   --quick     the tests that need no other process: less than a minute
#   --all       also sanitizers, browser, deployment, earlier releases, floods, benchmarks and long fault runs.
#               It installs PostgreSQL, sshd, Chromium and more
#   --rest      what --all adds
#   --prepare   installs and builds for --all, and runs nothing
#
# Files and folders that the arguments name run whole, also without --all.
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
unset PYTHONDONTWRITEBYTECODE       # thousands of processes would each compile the tests, scripts and releases anew

part=plain
names_tests=
arguments=()
for argument in "$@"; do
    case $argument in
        --quick) part=quick ;;
        --all) part=all ;;
        --rest) part=rest ;;
        --prepare) part=none ;;
        *)
            arguments+=("$argument")
            [[ ! $argument =~ (^|/)tests(/|$) || ! -e ${argument%%::*} ]] || names_tests=yes
            ;;
    esac
done

processes=$((3 * JOBS))
selection=()
case $part in
    plain) [ -n "$names_tests" ] || selection=(--part plain) ;;
    rest) selection=(--part rest) ;;
    quick)
        selection=(--part plain -m quick)
        processes=$JOBS         # these compute, and each process takes its time to start
        ;;
esac

build_native()
{
    quietly "make-$1.log" nice make -C native -j"$JOBS" "build-$1" || die "the native tests could not be built, see above"
}

# Once, or each process of pytest would do it at the same time. The run itself reports a test that can't be imported.
compile_tests()
{
    [ -d tests/__pycache__ ] || quietly collect.log "$VENV/bin/python" -m pytest --collect-only -q "${selection[@]}" || true
}

prepare_plain()
{
    needs_plain_tests
    install_packages
    make_venv
    local extras=smoke
    [ ! -e "$VENV/peerage-extras-test" ] || extras="test"       # it includes smoke
    install_peerage $extras
    say "Building the native tests"
    build_native check
    compile_tests
}

prepare_all()
{
    needs_test
    install_packages
    make_venv
    say "Building the native tests, in the background"
    # pip takes longer, uses one processor, and often waits for the network. So make yields to it.
    (
        trap end_started EXIT
        trap 'exit 143' TERM
        build_native asan
        build_native tsan
        build_native check
    ) &
    local builder=$!
    # shellcheck disable=SC2064      # with the value of now
    trap "kill $builder 2>/dev/null; end_started" EXIT
    PIP_COMPILE=0 install_peerage test      # the tests import a small part of what is installed
    say "Building the earlier releases"
    quietly releases.log "$VENV/bin/python" tests/support/releases.py ||
        die "an earlier release could not be built, see above"
    compile_tests
    wait $builder
    trap end_started EXIT
}

lock_setup
say "Checking what is installed"
needs_build
case $part in
    plain | quick) prepare_plain ;;
    *) prepare_all ;;
esac
unlock_setup
[ $part != none ] || exit 0

say "Running the tests"
status=0
run "$VENV/bin/python" -m pytest -n "$processes" --dist worksteal "${selection[@]}" "${arguments[@]}" || status=$?
exit $status
