#!/usr/bin/env bash
# Runs the quick tests at the edges of what pyproject.toml declares.
#
#   scripts/versions.sh [TARGET ...] [-- arguments of pytest]
#
# A TARGET is a version of Python, with the newest packages, or `lowest`: the lowest declared version of each
# package in the extras, on Python 3.11, the oldest that has them all. The default is `3.10 3.15 3.14t lowest`.
# A free-threaded one, such as 3.14t, skips the tests of libraries that lack such a build. It also runs threads that
# use everything at once. `-- -m ""` runs all plain tests.
#
# uv takes each Python from the PATH, or downloads it. The environments stay in build/versions.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"
cd "$ROOT"

targets=()
while [ $# -gt 0 ] && [ "$1" != -- ]; do
    [[ $1 =~ ^(3\.[0-9]+t?|lowest)$ ]] || die "TARGET is a version such as 3.12 or 3.14t, or lowest, not '$1'"
    targets+=("$1")
    shift
done
[ $# -eq 0 ] || shift
[ ${#targets[@]} -gt 0 ] || targets=(3.10 3.15 3.14t lowest)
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

# requirements PYTHON [EXTRA]: what an extra requires, or those for users. `smoke`, `test` and `bench` are our tools.
requirements()
{
    "$1" - "${@:2}" <<'PYTHON'
import sys, tomllib
with open("pyproject.toml", "rb") as file:
    extras = tomllib.load(file)["project"]["optional-dependencies"]
def show(name):
    for wanted in extras[name]:
        if wanted.startswith("peerage["):
            for inner in wanted[8:-1].split(","):
                show(inner)
        else:
            print(wanted)
for name in sys.argv[1:] or sorted(extras.keys() - {"smoke", "test", "bench"}):
    show(name)
PYTHON
}

prepare()
{
    local environment=$folder/$1 pins=() packages=(--editable ".[smoke]")
    "$uv" venv --clear --python "${1/lowest/3.11}" "$environment" || return
    if [[ $1 == 3.*t ]]; then       # without what has no such build
        requirements "$environment/bin/python" smoke |
            sed -E '/^(gevent|psycopg2)/d; s/\[(binary|hiredis)\]//' >"$environment/smoke.txt" || return
        packages=(--editable . --requirements "$environment/smoke.txt")
    elif [ "$1" = lowest ]; then      # a bound rises only where another package of the extras or tests needs that
        requirements "$environment/bin/python" >"$environment/extras.in" || return
        requirements "$environment/bin/python" smoke | sed -E 's/\[.*\]//' >"$environment/smoke.txt" || return
        echo "django!=4.2.0" >>"$environment/smoke.txt"       # with it, cache_page stores no TemplateResponse
        "$uv" pip compile --python "$environment" --resolution lowest-direct --annotation-style line --no-header \
            --constraints "$environment/smoke.txt" "$environment/extras.in" |
            grep -F extras.in >"$environment/pins.txt" || return
        pins=(--requirements "$environment/pins.txt")
    fi
    PEERAGE_BUILD=${PEERAGE_BUILD:-$ROOT/native/build/python} "$uv" pip install --python "$environment" \
        --reinstall-package peerage "${packages[@]}" "${pins[@]}"
}

run_tests()
{
    local target=$1 pytest=("$folder/$1/bin/python" -m pytest -q -n "$JOBS")
    shift
    if [[ $target == 3.*t ]]; then
        local -x PYTHON_GIL=0       # a library that has not declared its support would turn it on
        run "${pytest[@]}" tests/cache/test_many_threads.py "$@" || return
    fi
    run "${pytest[@]}" --part plain -m quick "$@"
}

failed=()
for target in "${targets[@]}"; do
    say "$target: installing, then testing"
    if ! quietly "versions-$target.log" prepare "$target" || ! run_tests "$target" "$@"; then
        failed+=("$target")
    fi
done
[ ${#failed[@]} -eq 0 ] || die "failed: ${failed[*]}"
say "passed: ${targets[*]}"
