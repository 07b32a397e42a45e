#!/usr/bin/env bash
# The tests of curl_cffi must pass with `upstream`. See scripts/suites.sh and upstream/setup.sh.
# starts its own fleet
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=upstream/setup.sh
. scripts/suites/upstream/setup.sh

install_pinned curl_cffi charset_normalizer httpx jsonpath-ng 'litestar<3' 'proxy.py<3' pytest-asyncio \
    python-multipart trio trustme uvicorn websockets

# pip would ask the source package for its metadata, whose build first downloads libcurl. Without setuptools, pip fails
# before that, and leaves the unpacked sources.
cd "$WORK"
"$PYTHON" -m pip uninstall -y setuptools
TMPDIR=$WORK "$PYTHON" -m pip download --no-deps --no-clean --no-build-isolation --no-binary curl_cffi \
    "$("$PYTHON" -m pip freeze | grep -i '^curl.cffi==')" >download.log 2>&1 || true
mv pip-download-*/curl*/{tests,pyproject.toml} . || { cat download.log; exit 1; }

# The tests upload pictures that the package lacks. Any bytes will do.
mkdir assets
grep -oP 'ASSET_FOLDER / "\K[\w.]+' tests/unittest/test_upload.py | while read -r name; do
    head -c 30000 /dev/urandom >"assets/$name"
done

leave_out "it names an outside host" tests/unittest/test_async.py::test_{add_handle,socket_action}
echo "left out: the smoke tests, and those of fingerprints and the command line: they name outside hosts, or send no request"
# One test sends 10,240 requests.
compare 30 --timeout=180 \
    tests/unittest/test_{async,async_session,cache,cookies,curl,requests,response,setopt,share,upload,websockets}.py
