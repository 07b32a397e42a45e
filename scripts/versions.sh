#!/usr/bin/env bash
# Runs the quick tests at the edges of what pyproject.toml declares.
#
#   scripts/versions.sh [TARGET ...] [-- arguments of pytest]
#
# A TARGET is a version of Python, with the newest packages, or `lowest`: the lowest declared version of each
# package in the extras, on Python 3.11, the oldest that has them all. The default is `3.10 3.15 lowest`.
#
# uv takes each Python from the PATH, or downloads it. The environments stay in build/versions.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"
cd "$ROOT"

targets=()
while [ $# -gt 0 ] && [ "$1" != -- ]; do
    [[ $1 =~ ^(3\.[0-9]+|lowest)$ ]] || die "TARGET is a version such as 3.12, or lowest, not '$1'"
    targets+=("$1")
    shift
done
[ $# -eq 0 ] || shift
[ ${#targets[@]} -gt 0 ] || targets=(3.10 3.15 lowest)
folder=$ROOT/build/versions
uv=$folder/tools/bin/uv

lock_setup
say "Checking what is installed"
needs_build
needs_plain_tests
install_packages
if [ ! -x "$uv" ]; then
    "$PYTHON" -m venv "$folder/tools"
    quietly versions-uv.log "$folder/tools/bin/python" -m pip install uv || die "pip could not install uv, see above"
fi
unlock_setup

# What the extras require. `smoke`, `test` and `bench` are our tools, and promise nothing to users.
requirements()
{
    "$1" - <<'PYTHON'
import tomllib
with open("pyproject.toml", "rb") as file:
    extras = tomllib.load(file)["project"]["optional-dependencies"]
for name in sorted(extras.keys() - {"smoke", "test", "bench"}):
    print(*extras[name], sep="\n")
PYTHON
}

prepare()
{
    local environment=$folder/$1 pins=()
    "$uv" venv --clear --python "${1/lowest/3.11}" "$environment" || return
    if [ "$1" = lowest ]; then      # a bound rises only where another package of the extras needs that
        requirements "$environment/bin/python" >"$environment/extras.in" || return
        "$uv" pip compile --python "$environment" --resolution lowest-direct --annotation-style line --no-header \
            "$environment/extras.in" | grep -F extras.in >"$environment/pins.txt" || return
        pins=(--requirements "$environment/pins.txt")
    fi
    PEERAGE_BUILD=${PEERAGE_BUILD:-$ROOT/native/build/python} "$uv" pip install --python "$environment" \
        --reinstall-package peerage --editable ".[smoke]" "${pins[@]}"
}

failed=()
for target in "${targets[@]}"; do
    say "$target: installing, then testing"
    if ! quietly "versions-$target.log" prepare "$target" ||
        ! run "$folder/$target/bin/python" -m pytest -q --part plain -m quick -n "$JOBS" "$@"; then
        failed+=("$target")
    fi
done
[ ${#failed[@]} -eq 0 ] || die "failed: ${failed[*]}"
say "passed: ${targets[*]}"
