#!/usr/bin/env bash
# Makes a wheel for the Python of Debian 12 and one for that of Debian 13, with all libraries inside,
# from the source package. Tries each in a clean root of its release that has python3, python3-venv
# and no compiler. As root, with debootstrap and a network (docs/dev/WHEELS.md).
#
#   scripts/wheel.sh        what is committed; the packages come to dist/
#
# The static libraries are made once and kept in CACHE (~/.cache/peerage). MIRROR=url picks the archive;
# KEEP=1 leaves the roots there.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/root.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/root.sh"

mirror=${MIRROR:-http://deb.debian.org/debian}
cache=${CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/peerage}
libraries=$cache/libraries-$(sha256sum "$ROOT/scripts/lib/static-libs.sh" | cut -c1-12)
work=$(mktemp -d /var/tmp/peerage-wheel.XXXXXX)
FOLDERS+=("$work")
rm -rf "$ROOT/dist"
mkdir -p "$libraries" "$ROOT/dist"

# enter FOLDER: with the folders that all roots share
enter()
{
    enter_root "$1"
    mkdir "$1/libraries" "$1/dist"
    attach --bind "$libraries" "$1/libraries"
    attach --bind "$ROOT/dist" "$1/dist"
}

# The newer sources, unless the mirror lacks them.
make_libraries()
{
    printf 'deb-src %s %s main\n' "$mirror" trixie "$mirror" bookworm >"$1/etc/apt/sources.list.d/sources.list"
    # expanded by the shell there
    # shellcheck disable=SC2016
    inside "$1" '
        apt-get -q update
        apt-get -q -y install --no-install-recommends autoconf automake dpkg-dev libtool perl
        mkdir sources && cd sources
        for name in openssl libsodium libev hiredis; do
            apt-get -q source --download-only --tar-only "$name/trixie" ||
                apt-get -q source --download-only --tar-only "$name/bookworm"
        done
        SOURCES=$PWD ../peerage/scripts/lib/static-libs.sh /libraries'
}

for suite in bookworm trixie; do
    trial=$work/$suite
    build=$work/$suite-build
    make_root "$suite" "$trial" python3,python3-venv
    cp -a --reflink=auto "$trial" "$build"
    enter "$trial"
    enter "$build"

    echo "=== A wheel for $suite ==="
    git -c safe.directory="$ROOT" clone -q --no-hardlinks "$ROOT" "$build/root/peerage"
    inside "$build" '
        apt-get -q update
        apt-get -q -y install --no-install-recommends gcc libc6-dev make python3-dev
        python3 -m venv tools
        tools/bin/pip -q install auditwheel build patchelf' >"$work/log" 2>&1 || {
        tail -n 20 "$work/log" >&2
        die "the tools could not be installed"
    }
    # made on the older release, so that they link on both
    [ -e "$libraries/lib/libhiredis.a" ] || make_libraries "$build"
    # shellcheck disable=SC2016
    inside "$build" '
        export PATH=$PWD/tools/bin:$PATH PEERAGE_LIBS=/libraries
        python -m build -q --sdist -o sdist peerage
        pip -q wheel --no-deps -w built sdist/*.tar.gz
        auditwheel repair --strip -w /dist built/*.whl
        cp sdist/*.tar.gz /dist'

    echo "=== The wheel in a clean $suite ==="
    cp "$ROOT/scripts/lib/two_workers.py" "$trial/root"
    inside "$trial" '
        if command -v cc gcc make; then exit 1; fi
        python3 -m venv venv
        venv/bin/pip -q install --no-index --find-links /dist peerage
        venv/bin/python two_workers.py' || die "the wheel does not work in a clean $suite"
done
ls -l "$ROOT/dist"
