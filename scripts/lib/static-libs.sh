#!/bin/sh
# Builds OpenSSL, libsodium, libev and hiredis as static libraries, for wheels (docs/dev/WHEELS.md).
#
#   scripts/lib/static-libs.sh FOLDER      makes FOLDER/include and FOLDER/lib
#
# Source archives come from SOURCES (a folder) if they are there, whatever their version. Others
# are downloaded and must have the hash below. JOBS=n compiles n files at a time.
set -eu

to=$1
sources=${SOURCES:-$to/sources}
work=$(mktemp -d "${TMPDIR:-/tmp}/peerage-libs.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
mkdir -p "$to/include/hiredis/adapters" "$to/lib" "$sources"
to=$(cd "$to" && pwd)
sources=$(cd "$sources" && pwd)

# Position-independent, because they end up in a shared object.
export CFLAGS="-O2 -fPIC ${CFLAGS:-}"
export MAKEFLAGS="-j${JOBS:-$(getconf _NPROCESSORS_ONLN)}"

quietly()
{
    "$@" >>"$work/log" 2>&1 || {
        tail "$work/log" >&2
        exit 1
    }
}

# unpack NAME SHA256 URL: goes into the source's folder
unpack()
{
    archive=$(find "$sources" -name "$1*.tar.gz" | head -n 1)
    if [ -z "$archive" ]; then
        archive=$sources/$1.tar.gz
        curl -fsSL --retry 5 -o "$archive.new" "$3"
        echo "$2  $archive.new" | $sha256 -c
        mv "$archive.new" "$archive"
    fi
    mkdir "$work/$1"
    tar -xzf "$archive" -C "$work/$1" --strip-components=1
    cd "$work/$1"
    echo "Building $1"
}
sha256=sha256sum
command -v sha256sum >/dev/null || sha256="shasum -a 256"

# All that TLS to a Redis needs, and no old ciphers. Certificates of authorities are in /etc/ssl on
# most systems; where they are elsewhere, Python tells.
unpack openssl 809c73022dfbda5dc7c6c6908cb838d59cbbace61c02f4e6b5cbf0b3c456ca03 \
    https://github.com/openssl/openssl/releases/download/openssl-3.5.10/openssl-3.5.10.tar.gz
quietly ./Configure --prefix="$to" --libdir=lib --openssldir=/etc/ssl no-shared no-tests no-module no-engine \
    no-autoload-config no-legacy no-comp no-dtls no-srp no-srtp no-psk no-cms no-cmp no-ts no-ct \
    no-aria no-bf no-blake2 no-camellia no-cast no-des no-dsa no-ec2m no-gost no-idea no-md4 no-mdc2 \
    no-ocb no-rc2 no-rc4 no-rmd160 no-scrypt no-seed no-siv no-sm2 no-sm3 no-sm4 no-whirlpool
quietly make install_dev

unpack libsodium adbdd8f16149e81ac6078a03aca6fc03b592b89ef7b5ed83841c086191be3349 \
    https://github.com/jedisct1/libsodium/releases/download/1.0.22-RELEASE/libsodium-1.0.22.tar.gz
[ -x configure ] || quietly autoreconf -if      # Debian's archive is that of the repository
quietly ./configure --prefix="$to" --disable-shared --with-pic --enable-minimal
quietly make install

unpack libev 507eb7b8d1015fbec5b935f34ebed15bf346bed04a11ab82b8eee848c4205aea \
    https://dist.schmorp.de/libev/Attic/libev-4.33.tar.gz
quietly ./configure --prefix="$to" --disable-shared --with-pic
quietly make install

unpack hiredis ca3180359a8b1275838a45415851f8cd5c411e27bdbf18f4823012e45507d2e4 \
    https://github.com/redis/hiredis/archive/refs/tags/v1.4.1.tar.gz
quietly make static
cp ./*.h "$to/include/hiredis"
cp adapters/libev.h "$to/include/hiredis/adapters"
cp libhiredis.a "$to/lib"
