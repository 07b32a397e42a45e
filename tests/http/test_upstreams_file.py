"""Tests the PEER_UPSTREAMS file: what its tables mean, how mistakes are handled, and what Python's startup does."""

import json
import re
import subprocess
import sys
from pathlib import Path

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
    (HEAD + 'failed = "rules.py:failed"', IN_TABLE + 'failed: a function as "module:name"'),
    (HEAD + 'throttle = "math:pi"', IN_TABLE + 'throttle: a function as "module:name"'),
    (HEAD + 'ignore_headers = "a"', 'ignore_headers: an array of names, such as ["a", "b"], not a quoted string'),
    (HEAD + "ignore_headers = {a = 1}", "ignore_headers: an array of names"),
    (HEAD + 'throttle = {concurrency = "8"}', "concurrency: a whole number, not a quoted string"),
    (HEAD + 'ttl = {"/jobs/.*" = 0}', IN_TABLE + "ttl: a pattern is no regular expression"),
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
    """run(text of the file, program, *arguments) -> the finished process."""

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
@pytest.mark.parametrize("value", ["true", "5", "1.5", '"x"', '"none"', "[1]", "{a = 1}", "2024-01-01", "10:00:00"])
def test_no_message_has_a_term_of_python(value, tmp_path):
    of_python = re.compile(r"\b(bool|str|int|list|dict|None\w*|True|datetime|timedelta|Exception|pass)\b|\(\)|\w=")
    lines = [f"{option} = {value}" for option in tables.OPTIONS]
    lines += [f"throttle = {{{limit} = {value}}}" for limit in (*tables.LIMIT_DEFAULTS, '"/a"')]
    file = applying.File(str(tmp_path / "upstreams.toml"), "")
    messages = []
    for line in *lines, f'ttl = {{"/a" = {value}}}', '["https://other.test/v1"]':
        try:
            file.apply(HEAD + line)
        except tables.WrongFileError as error:
            messages.append(str(error))
    file.apply("")
    assert len(messages) > 8 and not list(filter(of_python.search, messages))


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


LIFETIME = "\ndef lifetime(request): return 60"
RULES = {
    "imports from the client": "from requests import codes",
    "has a dataclass": "import dataclasses\n@dataclasses.dataclass\nclass Rule:\n    name: 'str'",
}


@pytest.mark.parametrize("kind", RULES)
def test_rules_load_once_at_the_first_calls_and_leave_the_variable(run, upstream, tmp_path, kind):
    (tmp_path / "rules.py").write_text(
        "open('loads', 'a').write('+')\n" + RULES[kind].format(url=upstream.url) + LIFETIME
    )
    program = """
import concurrent.futures, json, os, sys, requests
before = open("loads").read()
with concurrent.futures.ThreadPoolExecutor(8) as pool:
    texts = set(pool.map(lambda _: requests.get(sys.argv[1] + "/a").text, range(16)))
print(json.dumps([before, open("loads").read(), len(texts), os.environ["PEER_UPSTREAMS"]]))"""
    done = run(f'["{upstream.url}"]\nttl = "rules:lifetime"', program, upstream.url)
    assert printed(done) == ["+", "++", 1, str(tmp_path / "upstreams.toml")]


def test_rules_may_start_a_python_that_calls_their_origin(run, upstream, tmp_path):
    child = f"import requests; requests.get('{upstream.url}')"
    rules = f"import subprocess, sys\nopen('loads', 'a').write('+')\nsubprocess.run([sys.executable, '-c', {child!r}])"
    (tmp_path / "rules.py").write_text(rules + LIFETIME)
    first, second = json.loads(
        run(f'["{upstream.url}"]\nttl = "rules:lifetime"', GETS, upstream.url, "/a", "/a").stdout
    )
    assert first == second and (tmp_path / "loads").read_text() == "+++"  # the check, the program and its child


@pytest.mark.parametrize("how", ["subprocess", "fork"])
def test_a_process_that_another_thread_starts_during_a_load_is_shielded(run, upstream, tmp_path, how):
    (tmp_path / "rules.py").write_text("import sys\ngetattr(sys, 'while_loading', int)()" + LIFETIME)
    program = f"""
import os, subprocess, sys, threading, requests
twice = "from requests import get; url = '{upstream.url}/b'; print(get(url).text == get(url).text, flush=True)"
def start():
    del sys.while_loading
    if {how!r} == "subprocess":
        subprocess.run([sys.executable, "-c", twice])
    elif os.fork():
        os.wait()
    else:
        exec(twice)
        os._exit(0)
thread = threading.Thread(target=start)
sys.while_loading = lambda: (thread.start(), thread.join())
requests.get("{upstream.url}/a")"""
    assert run(f'["{upstream.url}"]\nttl = "rules:lifetime"', program).stdout == "True\n"


def test_rules_may_call_their_own_origin_while_they_load(run, upstream, tmp_path):
    (tmp_path / "rules.py").write_text(f"import requests; requests.get('{upstream.url}')" + LIFETIME)
    done = run(f'["{upstream.url}"]\nttl = "rules:lifetime"', GETS, upstream.url, "/a", "/a")
    assert json.loads(done.stdout) == ["3", "3"]


@pytest.mark.parametrize("option", ["ttl", "throttle", "failed"])
def test_rules_that_break_after_the_check_fail_no_request_and_are_logged_once(run, upstream, tmp_path, option):
    (tmp_path / "rules.py").write_text("def rule(given): return None")
    program = "open('rules.py', 'w').write('1 / 0')" + GETS
    text = f'["{upstream.url}"]\n{option} = "rules:rule"\n' + ("ttl = 60" if option == "failed" else "")
    done = run(text, program, upstream.url, "/a", "/a")
    assert json.loads(done.stdout) == ["1", "2"]
    assert done.stderr.count(f"{option}: can't load rules:rule (ZeroDivisionError") == 1


@pytest.mark.parametrize(
    ("words", "status"),
    [
        ("{bin}/peerage keygen", 0),
        ("{python} -m peerage keygen --json", 0),
        ("{python} -X dev -Impeerage keygen", 0),
        ("{python} -m this peerage", 2),
        ("{python} -c peerage", 2),
    ],
)
def test_a_wrong_file_stops_no_command_of_peerage(words, status):
    command = words.format(bin=Path(sys.executable).parent, python=sys.executable).split()
    env = clean_environment() | {"PEER_UPSTREAMS": "missing.toml"}
    assert subprocess.run(command, env=env, capture_output=True).returncode == status


@pytest.mark.parametrize(("host", "lines"), [("127.0.0.1", 0), ("localhost", 1)])
def test_a_worker_that_calls_no_named_origin_logs_why_it_has_not_joined(peer_env, upstream, tmp_path, host, lines):
    origin = upstream.url.replace("127.0.0.1", host)
    (tmp_path / "upstreams.toml").write_text(f'["{origin}"]')
    env = peer_env(PEER_ROLE="worker", PEER_UPSTREAMS=tmp_path / "upstreams.toml")
    done = run_python("-c", GETS, upstream.url, *["/a"] * 45, env=env)
    assert (done.returncode, done.stderr.count(f"than those named to peerage ({origin})")) == (0, lines)


def test_the_manual_s_file_names_its_origins(run, tmp_path):
    (tmp_path / "rules.py").write_text("def has_errors(response): return 'errors' in response.json()")
    [(_, text)] = blocks(ROOT / "docs/shield/unedited-programs.md", "toml")
    program = "import json, peerage.http; print(json.dumps(list(peerage.http._registry._named)))"
    assert printed(run(text, program)) == ["https://api.github.com", "https://prices.example"]


@pytest.mark.parametrize("source", ["upstreams.toml", "observe", " "])
def test_a_process_without_http_imports_no_more_than_the_startup_module(run, source):
    program = "import json, sys; print(json.dumps([name for name in sys.modules if 'peerage' in name]))"
    assert printed(run(HEAD, program, source=source)) == ["_peerage_startup"]


def test_without_the_variable_nothing_of_the_package_is_imported():
    done = run_python("-c", "import json, sys; print(json.dumps([name for name in sys.modules if 'peerage' in name]))")
    assert printed(done) == (["_peerage_startup"] if sys.version_info >= (3, 15) else [])


@pytest.mark.quick
def test_this_python_calls_the_hook_once_and_without_a_warning():
    """scripts/versions.sh runs this on the oldest and the newest Python, which read different files."""
    program = "import sys; print(sum(getattr(each, 'source', '') == 'observe' for each in sys.meta_path))"
    for source, finders in ("observe", "1"), ("", "0"):
        done = run_python("-W", "error", "-c", program, env=clean_environment() | {"PEER_UPSTREAMS": source})
        assert (done.stdout.strip(), done.stderr) == (finders, "")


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
