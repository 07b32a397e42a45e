#!/usr/bin/env bash
# Real clients of search engines, S3 and logins must get no outdated response. See scripts/suites.sh.
# starts its own fleet
set -euo pipefail
"$PYTHON" -m pip install pytest-timeout pytest-xdist awscrt elasticsearch 'pyjwt[crypto]' qdrant-client requests s3fs
# s3fs lags behind the newest botocore, so s3fs chooses botocore's version, and boto3 is pinned to match.
"$PYTHON" -m pip install "boto3==$("$PYTHON" -c 'import botocore; print(botocore.__version__)')"

if command -v minio >/dev/null; then
    :
elif command -v micromamba >/dev/null; then
    micromamba create -y -q -p "$WORK/minio" -c conda-forge minio-server
    PATH=$PATH:$WORK/minio/bin
else
    echo "The checks of S3 need the server minio, or micromamba to install it from conda-forge" >&2
    exit 1
fi
"$PYTHON" -m pytest tests/http/real_clients.py --junitxml="$WORK/result.xml"
