#!/usr/bin/env bash
# Installs and builds what the tests need, and then runs them. The last line is pytest's summary.
#
#   scripts/test.sh [OPTION] [arguments of pytest]
#
#   no option   the native tests, the quick ones, and real processes for every feature: five minutes on two
#               cores, after the build. Besides the build's packages it needs cmocka and redis-server
#   --quick     the tests that need no other process: two to three minutes
#   --all       also sanitizers, browser, deployment, earlier releases, floods, benchmarks and long fault runs.
#               It installs PostgreSQL, sshd, Chromium and more
#   --rest      what --all adds
#   --part NAME one part of that, such as main or databases (tests/support/parts.py)
#   --prepare   installs all that, builds what the gate needs, and runs nothing. --prepare-full adds Gemini's SDK
#
# Files and folders that the arguments name run whole, also without --all. Only the extension is built for them,
# and a single file runs in one process, unless `-n` asks for more.
#
# Most tests wait most of the time, so three of them run at once for each processor. `-n 0` runs one after
# the other. Tests that need a quiet machine run alone.
#
# Run it as often as you like: it installs and builds only what is missing. PYTHON=... picks the Python.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"
cd "$ROOT"
unset PYTHONDONTWRITEBYTECODE       # thousands of processes would each compile the tests, scripts and releases anew

part=plain
sanitizes=no
is_full=no
named=()
arguments=()
for argument in "$@"; do
    case $argument in
        --quick) part=quick ;;
        --all | --rest) part=${argument#--} sanitizes=yes is_full=yes ;;
        --part | --part=*)
            part=all
            arguments+=("$argument")
            ;;
        --prepare) part=none ;;
        --prepare-full) part=none is_full=yes ;;
        *)
            arguments+=("$argument")
            [[ ! $argument =~ (^|/)tests(/|$) || ! -e ${argument%%::*} ]] || named+=("$argument")
            ;;
    esac
    [ "${argument#--part=}" != sanitizers ] || sanitizes=yes
done

processes=$((3 * JOBS))
selection=()
case $part in
    plain) [ ${#named[@]} -gt 0 ] || selection=(--part plain) ;;
    rest) selection=(--part rest) ;;
    none) selection=(--part gate) ;;
    quick)
        selection=(--part plain -m quick)
        processes=$JOBS         # these compute, and each process takes its time to start
        ;;
esac
[ ${#named[@]} -ne 1 ] || [ -d "${named[0]}" ] || processes=0

extras="test"
case $part in
    plain | quick) [ -e "$VENV/peerage-extras-test" ] || extras=smoke ;;       # test includes smoke
esac

# The tests build what else they need, but all other tests would wait for that.
build_native()
{
    local variant variants=(check)
    [ $sanitizes = no ] || variants+=(asan tsan)
    [ ${#named[@]} -eq 0 ] || variants=()
    build_extension
    for variant in "${variants[@]}"; do
        quietly "make-$variant.log" nice make -C native -j"$JOBS" "build-$variant" ||
            die "the native tests could not be built, see above"
    done
}

# install_apart PACKAGE: installs it into a folder of its own, which only the tests that need it put on their path.
install_apart()
{
    [ ! -d "$VENV/$1" ] || return 0
    quietly "pip-$1.log" "$VENV/bin/python" -m pip install --disable-pip-version-check -c "$CEILINGS" \
        --target "$VENV/$1" "$1" || die "pip could not install $1, see above"
}

prepare()
{
    say "Checking what is installed"
    needs_build
    if [[ $part =~ plain|quick ]]; then needs_plain_tests; else needs_test; fi
    [ $is_full = no ] || need Prometheus prometheus has_command prometheus promtool
    install_packages
    make_venv
    say "Building the extension and the native tests, in the background"
    (
        trap end_started EXIT
        trap 'exit 143' TERM
        build_native
    ) &
    local builder=$!
    # shellcheck disable=SC2064      # with the value of now
    trap "kill $builder 2>/dev/null; end_started" EXIT
    PIP_COMPILE=0 install_for_tests $extras     # the tests import a small part of what is installed
    [[ $part =~ plain|quick ]] || install_apart uvloop      # the tests' servers would use it by default
    [ $is_full = no ] || install_apart google-genai
    if [[ ${#named[@]} -eq 0 && ! $part =~ plain|quick ]]; then
        say "Building the last release"
        quietly releases.log "$VENV/bin/python" tests/support/releases.py ||
            die "the last release could not be built, see above"
    fi
    wait $builder
    trap end_started EXIT
    # Compile the tests once, or each process of pytest would. The run itself reports a test that can't be imported.
    [ ${#named[@]} -gt 0 ] || [ -d tests/__pycache__ ] ||
        quietly collect.log "$VENV/bin/python" -m pytest --collect-only -q "${selection[@]}" || true
}

lock_setup
if [[ ${#named[@]} -gt 0 && $part =~ plain|quick ]] && has_extras $extras && has_venv; then
    build_extension
else
    prepare
fi
unlock_setup
[ "$part" != none ] || exit 0

say "Running the tests"
status=0
run "$VENV/bin/python" -m pytest -n "$processes" --dist worksteal "${selection[@]}" "${arguments[@]}" || status=$?
exit $status
