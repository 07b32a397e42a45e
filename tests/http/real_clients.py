"""Real clients get current responses through `upstream`.

They run against mocks of Qdrant, Elasticsearch and a login provider, and against a real MinIO.
scripts/suites/http_outdated.sh installs them.
"""

import contextlib
import datetime
import functools
import io
import itertools
import json
import os
import subprocess
import urllib.request

import boto3
import boto3.s3.transfer
import botocore.auth
import botocore.config
import elasticsearch
import fsspec
import jwt
import pytest
import qdrant_client
import s3fs
from cryptography.hazmat.primitives.asymmetric import ec
from ports import Ports
from rig import until
from rig.shielded import Site, outcome, status_of

import peerage.http
import peerage.testing
from peerage._native import forget_served_heads

JSON = {"Content-Type": "application/json"}
KEY = "fake-key"
SECRET = "fake-secret"
MB = 1_000_000


@pytest.fixture(scope="module", autouse=True)
def only_loopback():
    with pytest.MonkeyPatch.context() as patch:
        for name in [name for name in os.environ if name.startswith(("AWS_", "MINIO_"))]:
            patch.delenv(name)
        settings = {
            "AWS_ACCESS_KEY_ID": KEY,
            "AWS_SECRET_ACCESS_KEY": SECRET,
            "AWS_DEFAULT_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
            "NO_PROXY": "*",
            "no_proxy": "*",
        }
        for name, value in settings.items():
            patch.setenv(name, value)
        yield


@pytest.fixture(scope="module")
def nodes():
    with peerage.testing.fleet(3, timeout=2) as made:
        yield made


@pytest.fixture
def site(nodes):
    with Site("requests", nodes) as made:
        yield made


def name(site, url, **options):
    site.enter_context(peerage.http.upstream(url, site.nodes[0].cache(site.name), **options))


class Index:
    """Holds the ids in a search engine, and counts its searches."""

    def __init__(self):
        self.ids = set()
        self.searches = 0

    def search(self):
        self.searches += 1
        return sorted(self.ids)

    def as_qdrant(self, visit):
        path = visit.path.partition("?")[0]
        asked = json.loads(visit.body)
        result = {"status": "completed"}
        if "/query" in path:
            result = {"points": [{"id": each, "version": 0, "score": 1} for each in self.search()]}
        elif path.endswith("/delete"):
            self.ids -= set(asked["points"])
        else:
            self.ids |= {point["id"] for point in asked["points"]}
        return 200, JSON, json.dumps({"status": "ok", "result": [result] if path.endswith("/batch") else result})

    def as_elasticsearch(self, visit):
        operation, _, given = visit.path.partition("?")[0].removeprefix("/books/").partition("/")
        result = {}
        if operation == "_search":
            result = {"hits": {"hits": [{"_id": each} for each in self.search()]}}
        elif operation == "_delete_by_query":
            self.ids.clear()
        elif operation == "_bulk":
            self.ids.add(json.loads(visit.body.splitlines()[0])["index"]["_id"])
        else:
            self.ids ^= {int(given)}
        return 200, JSON | {"X-Elastic-Product": "Elasticsearch"}, json.dumps(result)


def check_searches(index, search, steps):
    """Each step has a write, and the ids that a search must then find. The second search after a write must hit."""
    for write, ids in [(lambda: None, []), *steps]:
        write()
        assert [search(), search()] == [ids, ids]
    assert index.searches == len(steps) + 1


@pytest.mark.parametrize("is_batch", [False, True])
def test_a_search_of_qdrant_is_current(site, is_batch):
    index = Index()
    url = site.upstream(index.as_qdrant).url
    name(site, url, ttl={"POST /collections/*/points/query*": "10m"}, stale="1h")
    client = qdrant_client.QdrantClient(url=url, check_compatibility=False)
    site.callback(client.close)
    models = qdrant_client.models

    def search():
        if is_batch:
            [found] = client.query_batch_points("books", [models.QueryRequest(query=[1.0])])
        else:
            found = client.query_points("books", query=[1.0])
        return [point.id for point in found.points]

    points = [models.PointStruct(id=each, vector=[1.0]) for each in (1, 2)]
    steps = [(lambda: client.upsert("books", points), [1, 2]), (lambda: client.delete("books", [1]), [2])]
    check_searches(index, search, steps)


def test_a_search_of_elasticsearch_is_current(site):
    index = Index()
    url = site.upstream(index.as_elasticsearch).url
    name(site, url, ttl={"POST /*/_search": "10m"}, stale="1h")
    client = site.enter_context(elasticsearch.Elasticsearch(url, api_key=KEY))
    everything = {"match_all": {}}
    steps = [
        (lambda: client.index(index="books", id="1", document={}), [1]),
        (lambda: client.bulk(index="books", operations=[{"index": {"_id": 2}}, {}]), [1, 2]),
        (lambda: client.delete(index="books", id="1"), [2]),
        (lambda: client.delete_by_query(index="books", query=everything), []),
    ]
    check_searches(
        index, lambda: [hit["_id"] for hit in client.search(index="books", query=everything)["hits"]["hits"]], steps
    )


@pytest.mark.parametrize(("options", "said"), [({"ttl": "10m"}, {}), ({}, {"Cache-Control": "max-age=600"})])
def test_logins_work_after_a_rotation_of_keys_and_during_an_outage(site, options, said):
    keys = {kid: ec.generate_private_key(ec.SECP256R1()) for kid in ("old", "new")}
    published = ["old"]

    def answer(_visit):
        listed = [jwt.algorithms.ECAlgorithm.to_jwk(keys[kid].public_key(), True) | {"kid": kid} for kid in published]
        return 200 if listed else 503, JSON | said, json.dumps({"keys": listed})

    url = site.upstream(answer).url
    name(site, url, stale="1h", **options)

    def log_in(kid):
        private = jwt.PyJWK(jwt.algorithms.ECAlgorithm.to_jwk(keys[kid], True))
        token = jwt.encode({"sub": "ann"}, private, "ES256", {"kid": kid})
        key = jwt.PyJWKClient(url + "/jwks").get_signing_key_from_jwt(token)
        return jwt.decode(token, key, ["ES256"])["sub"]

    assert log_in("old") == "ann"
    published[:] = ["new"]
    assert log_in("new") == "ann"
    published.clear()
    assert [log_in("new") for _ in range(3)] == ["ann"] * 3


@pytest.mark.parametrize("version", ["s3v4", "s3v4a", "s3"])
def test_each_signer_of_botocore_gets_hits_for_the_same_secret_only(site, version, monkeypatch):
    assert botocore.auth.HAS_CRT
    seconds = itertools.count()
    at = lambda *_, **__: datetime.datetime(2030, 1, 1, second=next(seconds))  # noqa: E731
    monkeypatch.setattr("botocore.crt.auth.get_current_datetime", at)
    monkeypatch.setattr("botocore.auth.formatdate", lambda **_: at().isoformat())
    url = site.upstream(lambda visit: (200, {}, visit.number)).url
    name(site, url, ttl="10m")

    def read(secret):
        config = botocore.config.Config(signature_version=version)
        s3 = boto3.client("s3", endpoint_url=url, config=config, aws_access_key_id=KEY, aws_secret_access_key=secret)
        return s3.get_object(Bucket="media", Key="a")["Body"].read()

    assert [read(SECRET), read(SECRET), read("wrong")] == [b"1", b"1", b"2"]


@contextlib.contextmanager
def running_minio(folder):
    """Give the URL of a MinIO with the bucket "media", whose objects anybody may read."""
    ports = Ports()
    url = f"http://127.0.0.1:{ports.base}"
    settings = {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "HOME": str(folder)}
    settings |= dict.fromkeys(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"], "off")
    command = ["minio", "server", "--quiet", "--address", url.removeprefix("http://"), folder / "data"]
    with subprocess.Popen(command, env=os.environ | settings) as server:
        try:
            until(lambda: not isinstance(outcome(urllib.request.urlopen, url + "/minio/health/cluster"), Exception))
            s3 = boto3.client("s3", endpoint_url=url)
            s3.create_bucket(Bucket="media")
            rule = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::media/*"}
            s3.put_bucket_policy(Bucket="media", Policy=json.dumps({"Version": "2012-10-17", "Statement": [rule]}))
            yield url
        finally:
            server.kill()
            ports.close()


@pytest.fixture(scope="module")
def minio(tmp_path_factory):
    with running_minio(tmp_path_factory.mktemp("minio")) as url:
        yield url


def download_by_boto3(url, key, _folder):
    file = io.BytesIO()
    config = boto3.s3.transfer.TransferConfig(preferred_transfer_client="classic")
    boto3.client("s3", endpoint_url=url).download_fileobj("media", key, file, Config=config)
    return file.getvalue()


def file_system(url):
    return s3fs.S3FileSystem(endpoint_url=url, skip_instance_cache=True)


def open_by_s3fs(url, key, _folder):
    with file_system(url).open(f"media/{key}", block_size=MB) as file:
        return b"".join(iter(lambda: file.read(MB), b""))


def cat_by_s3fs(url, key, _folder):
    return file_system(url).cat_file(f"media/{key}")


def get_by_s3fs(url, key, folder):
    file_system(url).get_file(f"media/{key}", folder / key)
    return (folder / key).read_bytes()


def read_by_fsspec(url):
    with fsspec.filesystem("http", skip_instance_cache=True).open(url, block_size=4 * MB) as file:
        return b"".join(iter(lambda: file.read(4 * MB), b""))


def open_public_url(url, key, _folder):
    return read_by_fsspec(f"{url}/media/{key}")


@functools.cache
def presigned(url, key):
    s3 = boto3.client("s3", endpoint_url=url)
    return s3.generate_presigned_url("get_object", {"Bucket": "media", "Key": key})


def open_presigned_url(url, key, _folder):
    """The URL allows no HEAD, so fsspec takes the size from a GET."""
    return read_by_fsspec(presigned(url, key))


READERS = download_by_boto3, open_by_s3fs, cat_by_s3fs, get_by_s3fs, open_public_url, open_presigned_url


@pytest.mark.parametrize(("before", "after"), [(MB, 2 * MB), (9 * MB, 18 * MB), (18 * MB, 9 * MB), (60 * MB, 61 * MB)])
@pytest.mark.parametrize("max_body", [8 * MB, 20 * MB])
@pytest.mark.parametrize("read", READERS)
def test_after_another_programs_write_a_reader_gets_a_whole_object_or_one_error(
    site, minio, tmp_path, read, max_body, before, after
):
    key = site.name
    old, new = b"o" * before, b"n" * after
    writer = boto3.client("s3", endpoint_url=minio)
    writer.put_object(Bucket="media", Key=key, Body=old)

    def named():
        return peerage.http.upstream(minio, site.nodes[0].cache(key), ttl={"/media/*": "10m"}, max_body=max_body)

    def try_to_read():
        with named():
            got = outcome(read, minio, key, tmp_path)
        if isinstance(got, Exception):
            return "error"
        return "whole" if got in (old, new) else "cut or mixed"

    assert try_to_read() == "whole"
    forget_served_heads()  # so the next reader acts like a new process, and finds the first reader's HEAD in the cache
    writer.put_object(Bucket="media", Key=key, Body=new)  # no upstream is named now, so peerage does not see this
    first, *later = (try_to_read() for _ in range(3))
    assert first in ("whole", "error") and later == ["whole", "whole"]
    writer.delete_object(Bucket="media", Key=key)


def watched_client(url, statuses):
    """Return a client that checks checksums and tries once, and appends each `Cache-Status` to a list."""
    config = botocore.config.Config(retries={"total_max_attempts": 1}, response_checksum_validation="when_supported")
    s3 = boto3.client("s3", endpoint_url=url, config=config)
    s3.meta.events.register("after-call", lambda http_response, **_: statuses.append(status_of(http_response)))
    return s3


def download(s3, key, folder):
    config = boto3.s3.transfer.TransferConfig(preferred_transfer_client="classic")
    s3.download_file("media", key, folder / "download", {"ChecksumMode": "ENABLED"}, Config=config)
    return (folder / "download").read_bytes()


@pytest.mark.moves_clock
def test_a_second_download_of_a_large_object_sends_no_request_and_outlasts_an_outage(site, tmp_path):
    model = os.urandom(20 * MB)
    statuses = []

    def download_in(worker):
        statuses.clear()
        options = {"ttl": {"/media/*": "10m"}, "stale": "1h", "max_body": 25 * MB}
        with peerage.http.upstream(url, site.nodes[worker].cache(site.name), **options):
            assert download(watched_client(url, statuses), "model", tmp_path) == model
        assert len(statuses) == 4  # a HEAD and three parts

    with running_minio(tmp_path) as url:
        uploader = boto3.client("s3", endpoint_url=url)
        uploader.upload_fileobj(io.BytesIO(model), "media", "model", {"ChecksumAlgorithm": "CRC32"})
        download_in(0)
        download_in(1)
        assert all(status.startswith("hit") for status in statuses)
    peerage.testing.advance("11m")
    download_in(2)
    assert all("stale-if-error" in status for status in statuses)


def test_a_download_above_max_body_evicts_no_small_response(site, minio, tmp_path):
    statuses = []
    writer = boto3.client("s3", endpoint_url=minio)
    small = [f"small/{number}" for number in range(50)]
    for key in small:
        writer.put_object(Bucket="media", Key=key, Body=os.urandom(20_000))
    writer.put_object(Bucket="media", Key="huge", Body=bytes(160 * MB))
    s3 = watched_client(minio, statuses)
    with peerage.Peers() as alone:
        with peerage.http.upstream(minio, alone.cache(site.name), ttl={"/media/*": "10m"}, max_body=25 * MB):
            for key in small:
                s3.get_object(Bucket="media", Key=key)["Body"].read()
            assert len(download(s3, "huge", tmp_path)) == 160 * MB
            statuses.clear()
            for key in small:
                s3.get_object(Bucket="media", Key=key)["Body"].read()
        assert all(status.startswith("hit") for status in statuses)


def test_a_listing_is_cached_until_an_object_is_written(site, minio):
    statuses = []
    s3 = watched_client(minio, statuses)
    name(site, minio, ttl={"/media": "1m", "/media/*": "10m"})
    for count in range(2):
        assert [s3.list_objects_v2(Bucket="media", Prefix=site.name)["KeyCount"] for _ in range(2)] == [count, count]
        assert statuses[-1].startswith("hit")
        s3.put_object(Bucket="media", Key=f"{site.name}/{count}", Body=b"")
