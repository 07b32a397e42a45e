"""A mistyped Django setting is understood or logged, and the site starts in either case."""

from types import SimpleNamespace

import pytest
from rig import run_python

from peerage._adapters.django.settings import switch, warn_of_ignored

SITE = """
import django, django.conf, logging
logging.basicConfig()
django.conf.settings.configure(DATABASES={{"default": {{"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}}},
                               INSTALLED_APPS=["peerage.integrations.django"], {})
django.setup()
from django.db import connection
from peerage._databases.tables.invalidation import sites
from peerage.integrations.django import cached

connection.cursor().execute("CREATE TABLE item AS SELECT 1")
count = cached(ttl="1h", tables=True)(lambda: connection.cursor().execute("SELECT * FROM item").fetchall())
assert count() == count() == [(1,)]
print(count.cache_info().load, any(site.slices for site in sites.values()))
"""


@pytest.mark.quick
def test_truth_values(caplog):
    assert not any(switch(SimpleNamespace(S=value), "S") for value in (False, None, 0, "", "0", "False", " off ", "no"))
    assert all(switch(SimpleNamespace(S=value), "S") for value in (True, 1, "1", "TRUE", "yes"))
    assert not caplog.messages
    assert all(switch(SimpleNamespace(S=value), "S") for value in ("flase", ["item"], (False,)))
    assert caplog.text.count("S takes True or False") == 3


@pytest.mark.quick
@pytest.mark.parametrize(
    ("setting", "variable", "said"),
    [
        ("PEERAGE_WATCH_TABLE", "A", "ignores PEERAGE_WATCH_TABLE (did you mean PEERAGE_WATCH_TABLES?)"),
        ("PEER_WATCH_ROWS", "A", "(did you mean PEERAGE_WATCH_ROWS?)"),
        ("PEERAGE_SECRET", "A", "(did you mean PEER_SECRET in the environment?)"),
        ("PEER_CACHE_BYTES", "A", "ignores PEER_CACHE_BYTES in Django's settings"),
        ("A", "PEERAGE_WATCH_ROWS", "Set PEERAGE_WATCH_ROWS in Django's settings"),
        ("PEERAGE_SKIP_TABLES", "PEERAGE_SKIP_TABLES", ""),
        ("PEER_REVIEW_DAYS", "PEERAGE_SERVICE_HOST", ""),
    ],
)
def test_a_name_without_effect_is_logged_without_its_value(caplog, monkeypatch, setting, variable, said):
    monkeypatch.setenv(variable, "hunter2")
    warn_of_ignored(SimpleNamespace(**{setting: "hunter2"}), ())
    assert [said in line and "hunter2" not in line for line in caplog.messages] == [True] * bool(said)


@pytest.mark.parametrize(
    ("settings", "runs", "said"),
    [
        (
            "PEERAGE_WATCH_ROWS='false', PEERAGE_WATCH_OTHER_WRITES='off', PEERAGE_SKIP_TABLE=[]",
            1,
            "PEERAGE_SKIP_TABLES?",
        ),
        ("PEERAGE_WATCH_TABLES='false', PEERAGE_WATCH_OTHER_WRITES=True", 2, "PEERAGE_WATCH_TABLES is off"),
    ],
)
def test_a_site_that_turns_watching_off_by_a_text_still_answers(settings, runs, said):
    done = run_python("-c", SITE.format(settings))
    assert done.stdout == f"{runs} False\n", done.stderr
    assert said in done.stderr
