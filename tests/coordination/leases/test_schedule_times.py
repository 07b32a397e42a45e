"""Tests schedules on a simulated clock: changes of daylight saving time, restarts, and what people are shown."""

import datetime
import threading
import time
import types
import zoneinfo

import pytest
from prometheus_client.parser import text_string_to_metric_families
from rig import until

import peerage
from peerage import metrics
from peerage._coordination.leases import every
from peerage._coordination.leases._runs import Runs
from peerage._coordination.leases._timetables import Cron, Interval, latest
from peerage._monitoring import schedule_status
from peerage._monitoring.fleet import Fleet

BERLIN = zoneinfo.ZoneInfo("Europe/Berlin")
HOUR, DAY = 3600, 86400


def at(text):
    return datetime.datetime.fromisoformat(text).replace(tzinfo=BERLIN).timestamp()


@pytest.fixture
def clock(monkeypatch):
    """Make schedules read the time from `clock.now`."""
    moved = types.SimpleNamespace(**vars(time) | {"time": lambda: moved.now, "now": at("2031-01-10T00:00")})
    for module in every, schedule_status:
        monkeypatch.setattr(module, "time", moved)
    for name in "LOOK_S", "LOAD_S", "STARTUP_S":
        monkeypatch.setattr(every, name, 0.02)
    return moved


@pytest.fixture
def start(label, clock):
    """start(job) -> a worker with a daily job, once the worker has loaded the schedule's state from the arbiter."""
    made = []

    def make(job, expression="30 2 * * *", name="daily", **options):
        made.append(peerage.Peers(label=label).start())
        made[-1].cron(expression, tz="Europe/Berlin", name=name, **options)(job)
        until(lambda: all(schedule._is_loaded for schedule in made[-1]._schedules._mine()))
        return made[-1]

    yield make
    for worker in made:
        worker.close(0)


def shown(worker):
    return schedule_status.merge(schedule_status.ask(worker._node))[0]


def settled(worker, clock):
    return until(
        lambda: (row := shown(worker))["next_run"] > clock.now and row["result"] not in ("running", "unknown") and row
    )


@pytest.mark.parametrize(
    "eve, wanted",
    [
        ("2027-03-27", ["27 02:30 CET", "28 03:00 CEST", "29 02:30 CEST"]),
        ("2027-10-30", ["30 02:30 CEST", "31 02:30 CEST", "01 02:30 CET"]),
    ],
)
def test_a_daily_job_runs_once_on_the_days_when_the_clocks_change(start, clock, eve, wanted):
    """One of two workers is replaced again and again during that night."""

    def job():
        ran.append(f"{datetime.datetime.fromtimestamp(clock.now, BERLIN):%d %H:%M %Z}")

    ran, clock.now = [], at(eve)
    workers = [start(job), start(job)]
    for quarter in range(60 * 4):
        clock.now += HOUR / 4
        if 25 <= quarter / 4 < 29:
            workers.pop().close()
            workers.append(start(job))
        for worker in workers:
            settled(worker, clock)
    assert ran == wanted


@pytest.mark.parametrize("day, runs", [("2027-03-28", 46), ("2027-10-31", 50)])
def test_a_job_with_a_wildcard_hour_keeps_its_pace(day, runs):
    cron, times = Cron("*/30 * * * *", BERLIN), [at(day)]
    while times[-1] < at(f"{day}T23:30"):
        times.append(cron.after(times[-1]))
    assert times == [at(day) + 1800 * number for number in range(runs)]


def test_the_latest_due_time_is_found_after_years():
    assert latest(Interval(1.5, 0).after, 1.5, 3e9 + 1) == 3e9
    assert latest(Cron("@yearly", BERLIN).after, at("2001-01-01"), at("2030-12-31")) == at("2030-01-01")


def test_a_range_of_weekdays_may_end_with_sunday():
    weekend = Cron("0 0 * * sat-SUN", BERLIN)
    assert [weekend.after(at(day)) for day in ("2031-01-11", "2031-01-12")] == [at("2031-01-12"), at("2031-01-18")]


@pytest.mark.parametrize(
    "expression, tz, error, text",
    [
        ("61 * * * *", "UTC", ValueError, "bad minute"),
        ("0 0 30 2 *", "UTC", ValueError, "bad day-of-month"),
        ("* * * * * *", "UTC", ValueError, "five fields"),
        (len, "UTC", TypeError, "expression: a text"),
        ("@daily", "Europe/Berln", ValueError, "unknown time zone"),
        ("@daily", 2, TypeError, "tz: a name"),
    ],
)
def test_wrong_expressions_are_refused(peers, expression, tz, error, text):
    with pytest.raises(error, match=text):
        peers.cron(expression, tz=tz)


@pytest.mark.parametrize(
    "back, options, result, missed",
    [
        ("10T02:40", {}, "ok", ""),
        ("10T04:00", {}, "missed", "at 2031-01-10T01:30:00Z"),
        ("10T04:00", {"grace": "2h"}, "ok", ""),
        ("12T02:40", {}, "ok", "from 2031-01-10T01:30:00Z to 2031-01-11T01:30:00Z"),
        ("10T02:40", {"name": "new"}, "none", ""),
        ("10T02:40", {"expression": "35 2 * * *"}, "none", ""),
    ],
)
def test_a_run_due_during_a_restart_is_made_up_once_or_logged(start, clock, caplog, back, options, result, missed):
    ran = []
    start(lambda: ran.append(1)).close()
    clock.now = at(f"2031-01-{back}")
    for _ in range(2):
        with start(lambda: ran.append(1), **options) as worker:
            assert settled(worker, clock)["result"] == result
    assert len(ran) == (result == "ok")
    assert [line.partition("due ")[2] for line in caplog.messages if "missed" in line] == [missed] * bool(missed)


def test_results_and_overdue_runs_are_shown(start, clock, caplog):
    def measured():
        return {
            sample.name.removeprefix("peerage_schedule_"): sample.value
            for family in text_string_to_metric_families(metrics.text(other))
            for sample in family.samples
            if sample.labels.get("schedule") == name
        }

    name, goes_on, due = 'a "b"\\\n', threading.Event(), at("2031-01-10T02:30")
    worker = start(lambda: goes_on.wait(100) / 0, name=name)
    clock.now = due
    until(lambda: shown(worker)["result"] == "running")
    other = start(lambda: 1 / 0, name=name)
    assert measured() == {
        "last_run_timestamp_seconds": due,
        "last_run_failed": 0,
        "next_run_timestamp_seconds": due + DAY,
        "overdue": 0,
    }
    clock.now += DAY + HOUR
    assert measured()["overdue"]
    assert Fleet(other._node).snapshot()["verdict"] == (
        "bad",
        f"The schedule {name} is overdue",
    )
    until(lambda: "is due, but can't run" in caplog.text)
    goes_on.set()
    assert settled(other, clock)["error"] == "ZeroDivisionError"
    assert measured()["last_run_failed"] and not measured()["overdue"]


@pytest.mark.parametrize("restarts", [False, True])
def test_a_run_under_a_clock_that_was_ahead_does_not_stop_the_schedule(start, clock, restarts):
    runs = []
    worker = start(lambda: runs.append(clock.now))
    clock.now = at("2031-01-20T02:30")
    settled(worker, clock)
    clock.now = at("2031-01-10T00:01")
    if restarts:
        worker.close(0)
        worker = start(lambda: runs.append(clock.now))
    until(lambda: all(schedule._since <= clock.now + 1 for schedule in worker._schedules._mine()))
    time.sleep(0.1)  # lets the schedule's thread see the corrected time
    clock.now = at("2031-01-10T02:30")
    until(lambda: len(runs) == 2)
    until(lambda: shown(worker)["next_run"] == at("2031-01-11T02:30"))
    assert runs == [at("2031-01-20T02:30"), at("2031-01-10T02:30")]


def test_a_slot_in_the_future_counts_while_a_fast_clock_goes_on(clock):
    runs, slot = Runs(None, "mail", clock.time), int(clock.now)
    assert runs.has_begun(slot, str(slot + 20), patience=0)
    assert runs.has_begun(slot, str(slot + HOUR), patience=60)
    assert not runs.has_begun(slot, str(slot + HOUR), patience=0)
