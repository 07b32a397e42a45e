#!/usr/bin/env bash
# Starts the reader and a slow upstream. It needs peerage, fastapi, uvicorn and httpx. Ctrl-C ends both.
# PORT, WORKERS and UPSTREAM_PORT change the defaults.
#
#   curl -i localhost:8000/feeds/news
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export ENABLE_PEERS=true PEER_LISTEN=127.0.0.1 PEER_SECRET=${PEER_SECRET:-$(openssl rand -hex 32)}
export UPSTREAM=http://127.0.0.1:${UPSTREAM_PORT:=8100}

trap 'jobs -p | xargs kill 2>/dev/null || true; wait' EXIT
python3 "$here/upstream.py" "$UPSTREAM_PORT" &
python3 -m uvicorn app:app --app-dir "$here" --workers "${WORKERS:-4}" --port "${PORT:-8000}" --no-access-log &
wait $!
