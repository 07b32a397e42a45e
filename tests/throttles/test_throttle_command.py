"""`peerage throttle` and `peerage doctor` show the throttles of real workers, and `peerage throttle` controls them."""

import json
import subprocess
import sys

import pytest
from rig import DEADLINE_S, joined, started
from rig.releases import LAST, PRESENT, python
from rig.throttle_fleet import PROGRAM

from peerage._cli import cli

COMMAND = python(PRESENT, PROGRAM)
BREAKER = {"failures": 1, "rest": "1h"}


@pytest.fixture
def command(peer_env):
    """Return a function that runs `peerage`, checks its exit code, and returns all that it has printed."""

    def run(*words, code=0, **settings):
        done = subprocess.run(
            [sys.executable, "-m", "peerage", *words],
            env=peer_env(**settings),
            capture_output=True,
            text=True,
            timeout=DEADLINE_S,
            check=False,
        )
        assert done.returncode == code, (done.stdout, done.stderr)
        return done.stdout + done.stderr

    return run


def test_an_operator_lists_pauses_and_resumes(fleet, command):
    first, second = fleet(2, command=COMMAND)
    assert first("hold", "api") == second("hold", "api") == "entered"
    second("fail", "origin", **BREAKER)
    assert [line.split() for line in command("throttle").splitlines()] == [
        ["THROTTLE", "STATE", "RUNNING", "WAITING", "ENTERED", "REFUSED", "CAUSE"],
        ["origin", "breaker", "open", "0", "0", "1", "0", "KeyError"],
        ["api", "active", "2", "0", "2", "0", "-"],
    ]
    paused = json.loads(command("throttle", "api", "--json", "pause", "2d"))
    assert 2 * 86400 - DEADLINE_S < paused["paused_seconds"] <= 2 * 86400 + 1
    assert paused["paused_by"] is None
    assert first("hold", "api") == second("hold", "api") == "paused"
    assert command("throttle", "api", "resume") == "api: resumed\n"
    assert first("hold", "api") == second("hold", "api") == "entered"


def test_the_report_names_the_cause(fleet, command):
    first, second = fleet(2, command=COMMAND)
    first("fail", "down", **BREAKER)
    second("throttle", "paused", "pause", "1h")
    assert [one("hold", "slots", concurrency=1) for one in (first, second)] == ["entered", "concurrency"]
    assert "is open, after failures with KeyError" in command("throttle", "down")
    assert "stays open" in command("throttle", "down", "resume")
    assert "throttle_worker.py:" in json.loads(command("throttle", "paused", "--json"))["paused_by"]
    assert "The longer pause stays" in command("throttle", "paused", "pause", "1m")
    report = " ".join(command("throttle", "slots").split())
    assert "limits concurrency=1 running 1 waiting 0 entered 1 refused 1 oldest block " in report
    assert "last refusal concurrency" in report
    assert first("hold", "model", quota="1000/300d") == "entered"
    assert "quota left 999 of 1,000" in " ".join(command("throttle", "model").split())
    assert "999 of 1,000" in command("throttle")


def test_an_origin_is_shown_and_resumed_with_its_blocked_models(fleet, command):
    (worker,) = fleet(1, command=COMMAND)
    model = "api#model large"
    worker("throttle", model, "pause", "1h")
    worker("throttle", "other#model small", "pause", "1h")
    text = command("throttle", "api")
    assert (model in text, "small" in text) == (True, False)
    assert [row["name"] for row in json.loads(command("throttle", "api", "--json"))["blocked_parts"]] == [model]
    assert command("throttle", "api/", "resume") == "api: resumed\n"
    assert [worker("hold", name) for name in (model, "other#model small")] == ["entered", "paused"]


def test_an_unknown_name_needs_force(fleet, command):
    (worker,) = fleet(1, command=COMMAND)
    assert command("throttle") == "No worker has used a throttle.\n"
    assert worker("hold", "origin") == "entered"
    for words in (), ("pause", "1h"), ("resume",):
        assert "the nearest names are 'origin'" in command("throttle", "orign", *words, code=2)
    assert worker("throttle", "orign", "stats")["paused_seconds"] == 0
    assert command("throttle", "new", "pause", "1h", "--force").startswith("new: paused for 60 min")
    assert worker("hold", "new") == "paused"


def test_a_name_stays_text_and_can_be_typed_as_it_is_shown(fleet, command):
    (worker,) = fleet(1, command=COMMAND)
    name, shown = "[red]<b>\u202e\x1b[2J\nbank", r"[red]<b>\u202e\x1b[2J\nbank"
    worker("throttle", name, "pause", "1h")
    for words in ("throttle",), ("throttle", name), ("doctor",):
        text = command(*words)
        assert shown in text
        assert text.replace("\n", "").isprintable()
    assert [row["name"] for row in json.loads(command("throttle", "--json"))["throttles"]] == [name]
    assert command("throttle", shown, "resume") == f"{shown}: resumed\n"
    assert worker("hold", name) == "entered"


def test_the_doctor_names_each_throttle_that_refuses(fleet, command):
    first, second = fleet(2, command=COMMAND)
    assert first("hold", "well") == "entered"
    assert command("doctor").endswith("all is well\n")
    assert [first("hold", "a limit", rate="1/h") for _ in range(2)] == ["entered", "rate"]
    first("throttle", "a pause", "pause", "1h")
    second("fail", "origin", **BREAKER)
    notes = [found for found in json.loads(command("doctor", "--json"))["findings"] if found["about"] == "throttles"]
    assert [found["kind"] for found in notes] == ["breaker-open", "paused", "throttle-limit"]
    assert '"origin" is open, after failures with KeyError' in notes[0]["said"]
    assert ["raise" in found["fix"] for found in notes] == [False, False, True]
    assert command("doctor").endswith("3 notes need attention\n")


def test_workers_of_the_last_release_are_shown_and_steered(worker, command):
    workers = joined(started([worker(python(LAST, PROGRAM)) for _ in range(2)]))
    workers[0]("fail", "origin", **BREAKER)
    assert 'The circuit breaker of the throttle "origin" is open, after failures' in command("throttle", "origin")
    command("throttle", "api", "pause", "1h", "--force")
    assert [one("hold", "api") for one in workers] == ["paused"] * 2
    command("throttle", "api", "resume")
    assert [one("hold", "api") for one in workers] == ["entered"] * 2


def test_a_pause_is_changed_between_a_stop_and_a_start(fleet, command, tmp_path):
    settings = {"PEER_STATE_DIR": str(tmp_path / "state")}
    (old,) = fleet(1, command=COMMAND, **settings)
    command("throttle", "before", "pause", "1h", "--force", **settings)
    command("throttle", "ended", "pause", "1h", "--force", **settings)
    old("shut_down")
    assert command("throttle", "ended", "resume", **settings) == "ended: resumed\n"
    command("throttle", "between", "pause", "1h", "--force", **settings)
    (new,) = fleet(1, command=COMMAND, **settings)
    listed = json.loads(command("throttle", "--json", **settings))["throttles"]
    assert {row["name"] for row in listed if row["paused_seconds"]} == {"before", "between"}
    assert [new("hold", name) for name in ("before", "between", "ended")] == ["paused", "paused", "entered"]


def test_without_workers_nothing_is_paused(command):
    assert "no peer answers" in command("throttle", "origin", "pause", "1h", "--force", code=1)


@pytest.mark.quick
@pytest.mark.parametrize(
    ("words", "cause"),
    [
        (["a", "pause"], "pause needs a duration"),
        (["a", "pause", "soon"], "'soon'"),
        (["a", "pause", "0"], "use resume"),
        (["a", "pause", "400d"], "at most 366 days"),
        (["a", "pause", "nan"], "'nan'"),
        (["a", "resume", "1m"], "'resume 1m'"),
        (["a", "stop"], "'stop'"),
        (["pause", "10m"], "after the throttle's name"),
        ([""], "needs a name"),
        (["a" * 256], "at most 255 bytes"),
        (["\udcff"], "UTF-8"),
    ],
)
def test_wrong_words_get_one_line_that_names_the_cause(words, cause):
    options = cli.parse(["throttle", *words])
    with pytest.raises(cli.Wrong) as raised:
        cli.throttle(options, {})
    assert cause in str(raised.value)
