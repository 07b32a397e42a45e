#!/usr/bin/env bash
# Installs clang with libFuzzer, and runs `make -C native fuzz`.
#
#   scripts/fuzz.sh FUZZ_SECONDS=600 FUZZERS=fuzz/fuzz_node.c       one target, for ten minutes
#   scripts/fuzz.sh FUZZ_SECONDS=0 FUZZ_CFLAGS=-O0                  as CI: a quick build, and only the corpora
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"

needs_build
needs_fuzz
if [ ${#PACKAGES[@]} -gt 0 ]; then      # else it need not wait for a script that installs
    lock_setup
    install_packages
    unlock_setup
fi
say "Fuzzing"
quietly fuzz.log make -C "$ROOT/native" -j "$JOBS" fuzz "$@" || die "fuzzing failed, see above"
say "No findings"
