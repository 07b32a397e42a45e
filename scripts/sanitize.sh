#!/usr/bin/env bash
# Builds the extension with ASan and UBSan, and runs those Python tests that use most of the native code.
# If a sanitizer finds a fault, it ends the process, and the test fails.
#
#   scripts/sanitize.sh [arguments of pytest]
#   scripts/sanitize.sh --prepare               only builds
#   SANITIZER=thread scripts/sanitize.sh        with TSan, and fewer tests, because TSan does not
#                                               support threads after a fork
#
# It takes a few minutes. The library of the sanitizer must be loaded first in every process, so tests
# that start a Python with an environment of its own can't run here.
#
# An old ASan may hold the lock of its heap during a fork, and the child then hangs in malloc. So the tests
# that fork while threads work are left out here.
#
# `make -C native sanitize` finds leaks. Here they would not show, because Python itself does not free
# everything at its exit.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"
cd "$ROOT"
unset PYTHONDONTWRITEBYTECODE       # each process would compile the package anew

lock_setup
say "Checking what is installed"
needs_build
needs_plain_tests
need "the compiler's sanitizers" "gcc libc6-dev" has_sanitizers
install_packages
make_venv
install_for_tests test
unlock_setup
case ${SANITIZER:=address} in
    address)
        flags="-fsanitize=address,undefined -fno-sanitize-recover=all"
        libraries="libasan.so libubsan.so"
        tests="tests/system/attacks/test_forged_frames.py tests/system/attacks/test_forged_members.py tests/peers/test_peers.py"
        tests+=" tests/node/test_fork.py tests/cache/test_async_get.py tests/cache/test_async_answers.py"
        tests+=" tests/values/test_values.py tests/values/test_records.py tests/cache/functions/test_native_hits.py"
        tests+=" tests/cache/functions/test_kept_results.py tests/cache/functions/test_readonly.py"
        tests+=" tests/node/test_unix_sockets.py tests/cache/test_patterns.py tests/node/processes/test_warm_restart.py"
        tests+=" tests/throttles/test_throttle_rules.py tests/system/fleet/test_latches.py tests/http/test_http_ranges.py"
        tests+=" tests/http/test_http_reads.py tests/http/test_http_writes.py tests/http/test_http_throttles.py"
        tests+=" --deselect tests/node/test_fork.py::test_a_child_forked_while_threads_ask_does_not_hang"
        tests+=" --deselect tests/cache/test_async_answers.py::test_the_others_get_their_answers_although_one_task_forks"
        ;;
    thread)
        flags=-fsanitize=thread
        libraries=libtsan.so
        tests="tests/cache/test_cache.py tests/system/fleet/test_failures.py tests/throttles/test_throttle_rules.py"
        tests+=" tests/http/test_http_reads.py tests/http/test_http_writes.py tests/system/fleet/test_host_crashes.py"
        tests+=" --deselect tests/system/fleet/test_host_crashes.py::test_a_rollback_undoes_no_logout"     # it runs a compiler
        ;;
    *) die "SANITIZER is $SANITIZER; it must be address or thread" ;;
esac
flags+=" -fno-omit-frame-pointer"
say "Building the extension with $flags"
build=$ROOT/build/sanitized-$SANITIZER
mkdir -p "$build"
# The build writes only to its own folder, so other tests may run meanwhile.
CFLAGS="-O1 -g1 $flags" LDFLAGS="$flags" PEERAGE_BUILD=$build/native quietly sanitize-build.log flock "$build" \
    "$VENV/bin/python" setup.py -q egg_info --egg-base "$build" build --build-base "$build" --build-lib "$build/lib" ||
    die "the sanitized extension could not be built, see above"
[ "${1:-}" != --prepare ] || exit 0

# lists of names
# shellcheck disable=SC2086
[[ " $*" == *" tests/"* ]] || set -- "$@" $tests
say "Running: $*"
LD_PRELOAD=
for library in $libraries; do
    LD_PRELOAD+=${LD_PRELOAD:+:}$(cc -print-file-name="$library")
done
export LD_PRELOAD
# Python itself is not built with TSan, so reports about it are left out.
export TSAN_OPTIONS=halt_on_error=1:ignore_noninstrumented_modules=1:report_signal_unsafe=0
# ASan keeps three frames of each allocation. More are slow, because Python is built without frame pointers.
export ASAN_OPTIONS=detect_leaks=0:handle_abort=1:abort_on_error=1:malloc_context_size=3${ASAN_OPTIONS:+:$ASAN_OPTIONS}
export UBSAN_OPTIONS=print_stacktrace=1:halt_on_error=1
export PYTHONMALLOC=malloc PYTHONPATH=$build/lib
status=0
# some kernels randomize addresses more than an old sanitizer can bear
run setarch -R "$VENV/bin/python" -m pytest -n $((2 * JOBS + 1)) --dist worksteal "$@" || status=$?
exit $status
