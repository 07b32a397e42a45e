#!/usr/bin/env bash
# Builds the documentation site from docs/ into build/site. A broken link or anchor fails the build.
#
#   scripts/website.sh                          build it
#   scripts/website.sh serve [OPTION...]        show it at http://127.0.0.1:8000, and build it again after each edit
#
# It installs MkDocs into build/site-venv, and needs no compiler.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib/setup.sh"

[[ ${1:-build} =~ ^(build|serve)$ ]] || die "the first argument is '$1'; pass build, serve or nothing"
VENV=$ROOT/build/site-venv
requirements=$ROOT/scripts/website/requirements.txt
if ! cmp -s "$requirements" "$VENV/requirements.txt" || ! "$VENV/bin/python" -c 'import mkdocs' 2>/dev/null; then
    say "Installing MkDocs into build/site-venv"
    quietly site-venv.log "$PYTHON" -m venv --clear "$VENV" || die "could not make $VENV; install python3-venv"
    quietly pip-site.log "$VENV/bin/python" -m pip install --disable-pip-version-check --no-compile \
        -r "$requirements" || die "pip could not install MkDocs, see above"
    cp "$requirements" "$VENV/requirements.txt"
fi
NO_MKDOCS_2_WARNING=1 exec "$VENV/bin/python" -m mkdocs "${1:-build}" --config-file "$ROOT/scripts/website/mkdocs.yml" "${@:2}"
