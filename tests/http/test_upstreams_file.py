"""The file of PEER_UPSTREAMS: what its tables mean, its mistakes, and what Python's start does with it."""

import json

import pytest
from rig import clean_environment, run_python
from rig.manual import ROOT, blocks
from rig.shielded import Upstream

import _peerage_startup
from peerage.http import _hooks
from peerage.http._file import applying, tables

HEAD = '["https://api.example.test"]\n'
IN_TABLE = '["https://api.example.test"]: '
MISTAKES = [
    (HEAD + 'stael = "1h"', IN_TABLE + "unknown option 'stael'; did you mean 'stale'?"),
    (HEAD + 'stale = "soon"', IN_TABLE + "stale: "),
    (HEAD + 'ttl = {"/a" = "often"}', IN_TABLE + "ttl"),
    (HEAD + "ttl = 00:01:00", IN_TABLE + "ttl"),
    (HEAD + 'force = "true"', IN_TABLE + "force: true or false, without quotes"),
    (HEAD + "force = 1", IN_TABLE + "force: true or false, without quotes"),
    (HEAD + "failures = 10", IN_TABLE + "failures belongs into throttle, as in throttle = {failures = ...}"),
    (HEAD + 'rate = "3/s"', IN_TABLE + "rate belongs into throttle"),
    (HEAD + "throttle = {concurency = 8}", IN_TABLE + "throttle: 'concurency' is none of"),
    (HEAD + 'throttle = {"/a" = {rate = "fast"}}', IN_TABLE + "throttle: in the pattern '/a', rate"),
    (HEAD + 'throttle = "30/m"', IN_TABLE + "throttle: a table such as"),
    (HEAD + 'failed = "missing:failed"', IN_TABLE + "failed: can't load missing:failed (ModuleNotFoundError"),
    (HEAD + 'failed = "math:pi"', IN_TABLE + "failed"),
    (HEAD + "observe = true", "move it above the first table"),
    (HEAD + HEAD, "twice (at line 2, column 28); name each origin and each option once"),
    (HEAD + '["HTTPS://api.example.test:443/"]', "line 1 and line 2 both name https://api.example.test;"),
    (HEAD + '["https://other.test/v1"]', "line 2: origin: a scheme, a host"),
    (HEAD + "# ['https://other.test/v1']\n\n[ 'https://other.test/v1' ]\nttl = 1", "line 4: origin: a scheme"),
    (HEAD + "ignore_headers = [\n'a',\n]\n[api.other.test]", "line 5: origin: a scheme"),
    (HEAD + "ttl = 1m", 'line 2, column 8); put a duration or a rate between quotes, as in "1m"'),
    (HEAD + "ttl = \u201c1m\u201d", "line 2, column 7); use straight quotes"),
    (HEAD + 'ttl =\u00a0"1m"', "line 2, column 6); the line has an invisible character"),
    (HEAD + 'ttl = {/a = "1m"}', "put a pattern between quotes"),
    (HEAD + 'ttl = {"/a": "1m"}', "write = between a name and its value"),
    (HEAD + "force = True", "write true and false in lower case"),
    ("```toml\n" + HEAD + "```", "line 1, column 1); remove the fences of Markdown"),
    ("[https://api.example.test]", "line 1, column 7); put the origin between quotes"),
    ('[["https://api.example.test"]]', "line 1: put its origin between single brackets"),
    ('ttl = {"/a" = "1m"}\n' + HEAD, "'ttl' stands outside of an origin's table"),
    ("obsreve = true", "did you mean 'observe'?"),
    ('observe = "yes"', "observe: true or false"),
]
GETS = """
import json, sys, urllib.request
def get(path):
    with urllib.request.urlopen(sys.argv[1] + path) as response:
        return response.read().decode()
print(json.dumps([get(path) for path in sys.argv[2:]]))
"""


@pytest.fixture
def upstream():
    with Upstream(lambda visit: (200, {}, visit.number)) as made:
        yield made
        made.shutdown()


@pytest.fixture
def run(tmp_path):
    """run(text of the file, program, *arguments) -> the ended process."""

    def run(text, program, *arguments, source="upstreams.toml"):
        if text is not None:
            (tmp_path / "upstreams.toml").write_bytes(text if isinstance(text, bytes) else text.encode())
        env = clean_environment() | {"PEER_UPSTREAMS": source}
        return run_python("-c", program, *arguments, env=env, cwd=tmp_path)

    return run


def printed(done):
    assert (done.returncode, done.stderr) == (0, "")
    return json.loads(done.stdout)


@pytest.mark.quick
@pytest.mark.parametrize(("text", "message"), MISTAKES, ids=range(len(MISTAKES)))
def test_each_mistake_has_its_place_and_its_cause(text, message, tmp_path):
    file = applying.File(str(tmp_path / "upstreams.toml"), "")
    with pytest.raises(tables.WrongFileError) as caught:
        file.apply(text)
    file.apply("")
    assert message in str(caught.value)


@pytest.mark.quick
def test_python_s_start_waits_for_each_library_that_has_a_hook():
    assert set(_peerage_startup.COVERED) == set(_hooks.ALL) - {"ssl"}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (None, "No such file or directory. PEER_UPSTREAMS takes the path of a TOML file"),
        (HEAD + 'stael = "1h"', IN_TABLE + "unknown option 'stael'"),
        (HEAD.encode("utf-16"), "line 1 is not UTF-8"),
        ("#" * 70_000, "the file has more than 65536 bytes"),
        ('["https://ann:hunter2@api.example.test"]\n' * 2, "Cannot declare"),
        ('["https://ann:hunter2@api.example.test"]', "line 1: origin"),
    ],
    ids=["missing", "misspelt", "utf-16", "huge", "twice with a password", "password"],
)
def test_a_wrong_file_stops_the_program_with_one_message(run, tmp_path, text, message):
    done = run(text, "print('it has started')")
    assert (done.returncode, done.stdout) == (2, "")
    [line] = done.stderr.splitlines()
    assert line.startswith(f"peerage: {tmp_path}/upstreams.toml: {message}") and "hunter2" not in line


def test_a_file_from_windows_with_none_and_a_final_slash_shields_a_script(run, upstream):
    text = f'\ufeff["{upstream.url}/"]\r\nttl = {{"/live" = "none", "*" = "1m"}}\r\ncache = "mine"\r\n'
    assert printed(run(text, GETS, upstream.url, "/a", "/a", "/live", "/live")) == ["1", "1", "2", "3"]


def test_a_function_is_found_beside_the_file(run, upstream, tmp_path):
    (tmp_path / "rules.py").write_text(
        "import requests\nLIFE = '1m'\ndef lifetime(request): return LIFE if request.url.endswith('a') else 0"
    )
    done = run(f'["{upstream.url}"]\nttl = "rules:lifetime"', GETS, upstream.url, "/a", "/a", "/b", "/b")
    assert printed(done) == ["1", "1", "2", "3"]


def test_the_manual_s_file_names_its_origins(run, tmp_path):
    (tmp_path / "rules.py").write_text("def has_errors(response): return 'errors' in response.json()")
    [(_, text)] = blocks(ROOT / "docs/shield/unedited-programs.md", "toml")
    program = "import json, peerage.http; print(json.dumps(list(peerage.http._registry._named)))"
    assert printed(run(text, program)) == ["https://api.github.com", "https://prices.example"]


@pytest.mark.parametrize("source", ["upstreams.toml", "observe", " "])
def test_a_process_without_http_imports_no_more_than_the_startup_module(run, source):
    program = "import json, sys; print(json.dumps([name for name in sys.modules if 'peerage' in name]))"
    assert printed(run(HEAD, program, source=source)) == ["_peerage_startup"]


def test_without_the_variable_nothing_is_imported():
    assert (
        run_python("-c", "import sys; assert not [name for name in sys.modules if 'peerage' in name]").returncode == 0
    )


@pytest.mark.parametrize("first", ["aiohttp", "botocore.auth", "httpcore", "requests", "peerage.http", "django.test"])
def test_each_hook_fits_whichever_library_is_imported_first(run, first):
    pytest.importorskip("botocore")
    program = f"""
import {first}, aiohttp, botocore.auth, httpcore, json
from peerage._base import patches
print(json.dumps([sorted(patches.installed), patches.failures]))"""
    installed, failures = printed(run("observe = true\n" + HEAD, program))
    assert {"aiohttp.requests", "aiohttp.observing", "botocore.signatures", "urllib3.requests"} <= set(installed)
    assert not failures


def test_a_child_in_another_directory_is_shielded_and_falls_back_after_a_wrong_edit(run, upstream):
    program = f"""
import subprocess, sys
open("upstreams.toml", "w").write("wrong")
subprocess.run([sys.executable, "-c", {GETS!r}, *sys.argv[1:]], cwd="/")"""
    done = run(f'["{upstream.url}"]\nttl = "1m"', program, upstream.url, "/a", "/a")
    assert json.loads(done.stdout) == ["1", "1"]
    assert done.stderr.count("as it was at the program's start, because it is wrong now: Expected") == 1


def test_naming_an_origin_of_the_file_raises_an_error_that_names_the_file(run, tmp_path):
    done = run(HEAD, "import peerage.http; peerage.http.upstream('https://API.example.test')")
    assert f"ValueError: https://api.example.test is named already, in {tmp_path}/upstreams.toml" in done.stderr


def test_an_edit_that_adds_an_origin_of_the_program_stops_no_worker(run):
    program = f"""
open("upstreams.toml", "w").write({HEAD!r})
import peerage.http
peerage.http.upstream("https://api.example.test")"""
    done = run("", program)
    assert done.returncode == 0 and IN_TABLE + "the program names this origin itself" in done.stderr
