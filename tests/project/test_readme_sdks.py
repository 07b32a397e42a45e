"""Runs the README's examples and the recipe for Django verbatim, with real SDKs, against mocks of OpenAI and S3."""

import json
import os
import re
import signal
import threading
from concurrent.futures import ThreadPoolExecutor, as_completed
from itertools import islice

import pytest
from rig import changed, output_of, until
from rig.manual import ROOT, blocks, examples
from rig.shielded import Upstream

RECIPES = ROOT / "docs/shield/recipes.md"
[ONE_LINE] = examples(ROOT / "README.md", "upstream(")
SETTINGS, CLIENTS = examples(RECIPES, "PEERAGE_UPSTREAMS", "max_retries=0")
[SERVE] = re.findall(r"`(gunicorn .*?)`", RECIPES.read_text())
EMBEDDINGS = """
import openai
for text in "aba": print(openai.OpenAI(api_key="fake").embeddings.create(model="m", input=text).data[0].embedding)
"""
NEW_SETTINGS = """
SECRET_KEY = "of a test"
ALLOWED_HOSTS = ["*"]
ROOT_URLCONF = "mysite.urls"
INSTALLED_APPS = []
"""
WSGI = """
from django.core.wsgi import get_wsgi_application
application = get_wsgi_application()
"""
VIEWS = """
from botocore.exceptions import BotoCoreError, ClientError
from django.http import HttpResponse
from django.urls import path

def embed(request, name):
    try:
        answer = llm.with_options(api_key=request.GET.get("user", "ann")).embeddings.create(model="m", input=name)
    except openai.APIError as error:
        return HttpResponse(status=getattr(error, "status_code", 504))
    return HttpResponse(answer.model)

def thumbnail(request, name):
    try:
        if "put" in request.GET:
            s3.put_object(Bucket="photos", Key=f"thumbnails/{name}", Body=b"new")
        return HttpResponse(s3.get_object(Bucket="photos", Key=f"thumbnails/{name}")["Body"].read())
    except ClientError as error:
        return HttpResponse(status=error.response["ResponseMetadata"]["HTTPStatusCode"])
    except BotoCoreError:
        return HttpResponse(status=504)

urlpatterns = [path("embed/<name>", embed), path("thumbnail/<name>", thumbnail)]
"""


class Api(Upstream):
    """Answers with `status` and the caller's API key, after `gate` has opened."""

    def __init__(self):
        super().__init__(self.reply)
        self.status = 200
        self.gate = threading.Event()
        self.gate.set()

    def reply(self, visit):
        self.gate.wait()
        if visit.command == "PUT":
            return 200, {}, b""
        headers = {"Content-Type": "application/json"} | ({"Retry-After": "600"} if self.status == 429 else {})
        key = visit.headers["Authorization"].split()[1]
        return self.status, headers, json.dumps({"model": key, "data": [{"embedding": [0.5]}]})

    def __exit__(self, *_):
        self.gate.set()
        self.shutdown()
        self.server_close()


@pytest.fixture
def apis():
    with Api() as model, Api() as bucket:
        yield {"embed": model, "thumbnail": bucket}


@pytest.fixture
def start(apis, serve, tmp_path):
    """start() -> a server of the recipe's site.

    Only the origins differ from the recipe, and the path pattern, which is changed as the recipe for S3 says.
    """
    model, bucket = (api.url for api in apis.values())
    settings = SETTINGS.replace("https://api.openai.com", model).replace("/thumbnails/", "/photos/thumbnails/")
    (tmp_path / "mysite").mkdir()
    (tmp_path / "mysite/settings.py").write_text(NEW_SETTINGS + re.sub(r"https://photos[^\"]*", bucket, settings))
    (tmp_path / "mysite/urls.py").write_text(CLIENTS + VIEWS)
    (tmp_path / "mysite/wsgi.py").write_text(WSGI)

    def start():
        server = serve(
            SERVE + " -b 127.0.0.1:{port}",
            DJANGO_SETTINGS_MODULE="mysite.settings",
            OPENAI_BASE_URL=f"{model}/v1",
            AWS_ENDPOINT_URL=bucket,
            AWS_ACCESS_KEY_ID="fake",
            AWS_SECRET_ACCESS_KEY="fake",
            AWS_EC2_METADATA_DISABLED="true",
        )
        for view in apis:
            server.await_page(f"/{view}/first")
        return server

    return start


def visit(site, paths):
    with ThreadPoolExecutor(8) as threads:
        return list(threads.map(site.get, paths))


def statuses(site, paths):
    return {answer.status for answer in visit(site, paths)}


def test_the_one_line_shares_each_embedding(apis):
    model = apis["embed"]
    program = ONE_LINE.replace("https://api.openai.com", model.url) + EMBEDDINGS
    assert output_of("-c", program, env=changed(os.environ, OPENAI_BASE_URL=f"{model.url}/v1")) == "[0.5]\n" * 3
    assert model.count("POST") == 2


def test_the_file_shields_a_program_that_never_names_peerage(apis, tmp_path):
    model = apis["embed"]
    [(_, text)] = blocks(ROOT / "README.md", "toml")
    file = tmp_path / "upstreams.toml"
    file.write_text(text.replace("https://api.openai.com", model.url))
    env = changed(os.environ, OPENAI_BASE_URL=f"{model.url}/v1", PEER_UPSTREAMS=str(file))
    assert output_of("-c", EMBEDDINGS, env=env) == "[0.5]\n" * 3
    assert model.count("POST") == 2


def test_the_django_site_survives_a_404_a_hang_and_a_429(apis, start):
    site = start()
    for view, api in apis.items():
        api.visits.clear()
        api.status = 404
        assert statuses(site, [f"/{view}/missing"] * 16) == {404}
        assert len(api.visits) == 1

        api.status = 200
        api.gate.clear()
        with ThreadPoolExecutor(12) as threads:
            visits = [threads.submit(site.get, f"/{view}/{number}") for number in range(12)]
            assert {each.result().status for each in islice(as_completed(visits), 4)} == {503}
            assert site.get(f"/{view}/first").status == 200
            assert len(api.visits) == 1 + 8
            api.gate.set()

        api.status = 429
        assert [site.get(f"/{view}/limited-{number}").status for number in range(8)] == [429] * 8
        assert len(api.visits) == 1 + 8 + 1  # a model is one route, and so is a path pattern
        assert site.get(f"/{view}/first").status == 200

    apis["embed"].status = 200
    assert site.get("/embed/first?user=bob").text == "bob"  # only Ann's key is paused


def test_the_django_site_keeps_two_users_apart_through_a_deploy_and_a_restart(apis, start, tmp_path):
    def see_both_users(site):
        users = ["ann", "bob"] * 8
        assert [answer.text for answer in visit(site, [f"/embed/first?user={user}" for user in users])] == users
        assert statuses(site, ["/thumbnail/first"] * 8) == {200}

    site = start()
    see_both_users(site)
    assert (apis["embed"].count("POST"), apis["thumbnail"].count()) == (2, 1)
    assert site.get("/thumbnail/first?put").status == 200
    assert apis["thumbnail"].count() == 2

    (tmp_path / "mysite/urls.py").write_text(CLIENTS + VIEWS + "EDITED = True\n")
    old = set(site.children())
    site.send_signal(signal.SIGHUP)
    until(lambda: old.isdisjoint(site.children()))
    see_both_users(site)

    site.shut_down()
    see_both_users(start())
