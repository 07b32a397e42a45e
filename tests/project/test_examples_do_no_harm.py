"""The first examples of `upstream` refuse no ordinary use: neither a large upload nor many long streams."""

import contextlib
import io
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import pytest
from rig import DEADLINE_S
from rig.manual import ROOT, blocks
from rig.shielded import Upstream

import peerage.http
import peerage.testing

STREAMS = 24
PARTS = 10  # boto3 sends 80 MB in this many parts, all at once
PAGES = "README.md", "docs/start/shield-an-upstream.md", "docs/shield/http-clients.md"


def first_examples():
    """Return the options of each page's first `upstream` calls or UPSTREAMS entries, and of the package's docstring."""
    sources = [re.search(r"peerage\.http\.upstream\(.*", peerage.http.__doc__)[0]]
    for page in PAGES:
        naming = [source for _, source in blocks(ROOT / page, "python") if re.search(r"upstream\(|UPSTREAMS", source)]
        sources += [re.split(r"\n(?:app|llm) = ", source)[0] for source in naming[:2]]
    sources += [source for _, source in blocks(ROOT / "docs/shield/recipes.md", "python") if "UPSTREAMS" in source]
    found = []
    for source in sources:
        names = {"INSTALLED_APPS": [], "peerage": peerage}
        with mock.patch("peerage.http.upstream") as upstream:
            exec(source, names)
        found += [call.kwargs for call in upstream.call_args_list] + list(names.get("PEERAGE_UPSTREAMS", {}).values())
    assert len(found) == 8
    return found


@contextlib.contextmanager
def named(answer, options):
    with Upstream(answer) as server, peerage.http.upstream(server.url, **options):
        try:
            yield server
        finally:
            server.shutdown()


@pytest.fixture(scope="module")
def examples():
    for library in "flask", "requests", "openai", "boto3":
        pytest.importorskip(library)
    yield first_examples()
    peerage.testing.clean()


def test_many_streams_are_open_at_once(examples):
    import openai

    all_open = threading.Barrier(STREAMS, timeout=DEADLINE_S)

    def answer(visit):
        visit.wfile.write(
            b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nConnection: close\r\n\r\ndata: {}\n\n"
        )
        all_open.wait()
        return b"data: [DONE]\n\n"

    with openai.OpenAI(api_key="fake", max_retries=0) as client, ThreadPoolExecutor(STREAMS) as threads:
        for options in examples:
            with named(answer, options) as server:
                create = client.with_options(base_url=server.url + "/v1").chat.completions.create
                streams = [
                    threads.submit(lambda create=create: list(create(model="m", messages=[], stream=True)))
                    for _ in range(STREAMS)
                ]
                assert [len(stream.result()) for stream in streams] == [1] * STREAMS


def test_the_parts_of_a_large_upload_are_sent_at_once(examples, monkeypatch):
    import boto3
    import botocore.config

    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    all_sent = threading.Barrier(PARTS, timeout=DEADLINE_S)

    def answer(visit):
        if visit.command == "PUT":
            all_sent.wait()
        return 200, {"ETag": '"1"'}, "" if visit.command == "PUT" else "<Result><UploadId>1</UploadId></Result>"

    session = boto3.Session("fake", "fake", region_name="eu-west-1")
    config = botocore.config.Config(retries={"total_max_attempts": 1})
    content = bytes(80_000_000)
    for options in examples:
        with named(answer, options) as server:
            with contextlib.closing(session.client("s3", endpoint_url=server.url, config=config)) as s3:
                s3.upload_fileobj(io.BytesIO(content), "videos", "holiday.mp4")
            assert server.count("PUT") == PARTS
