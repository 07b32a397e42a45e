"""The log, `explain` and the dashboard report once what a result can't track. Ordinary code gets no such report."""

import json
import re

import pytest
from rig import output_of
from rig.table_rules import BUMP, SUM

PRELUDE = f"""
import datetime, itertools, random, secrets
import peerage.testing
from asgiref.sync import async_to_sync
from django.core.cache import cache, caches
from django.http import HttpResponse
from django.template import Context, Engine
from django.utils import timezone

settings.SECRET_KEY, numbers = "test", itertools.count()

def function(body, name, **options):
    def run(*arguments):
        body(*arguments)
        return ran(sql({SUM!r}))
    run.__qualname__ = name
    return cached(**{{"ttl": "1h", "tables": True, "name": name, **options}})(run)

def where(*parameters, condition="n > %s"):
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT count(*) FROM item WHERE {{condition}}", parameters or None)

def ago(**distance):
    return timezone.now() - datetime.timedelta(**distance)

def by_hand():
    if (found := cache.get("by hand")) is None:
        cache.set("by hand", found := secrets.token_hex(), 300)
    return found

def fragment():
    engine = Engine(libraries={{"cache": "django.templatetags.cache"}})
    text = "{{% load cache %}}{{% cache 600 side %}}{{{{ count }}}}{{% endcache %}}"
    return engine.from_string(text).render(Context({{"count": lambda: sql("SELECT n FROM other")}}))
"""


class Site:
    def __init__(self, shop):
        self.shop, self.do = shop, shop.do
        shop.define(PRELUDE)

    def warnings(self, body, runs=1, **options):
        """Run a new function with this body `runs` times, and return what the log says about it."""
        name = f"function_{self.do('next(numbers)')}"
        self.shop.define(f"made = function(lambda key: {body}, {name!r}, **{options})")
        self.do(f"[made(key) for key in range({runs})]")
        return [line for line in self.shop.log.splitlines() if f"{name}()" in line]


@pytest.fixture
def site(shop):
    return Site(shop("django", "sqlite", TZ="Asia/Tokyo"))


def test_the_log_names_the_code_that_takes_a_value_from_an_older_cache(site):
    site.shop.define(
        "import flask, flask_caching\n"
        "flasks = flask_caching.Cache(flask.Flask('shop'), config={\n"
        "    'CACHE_TYPE': 'peerage.integrations.cachelib.PeerageCache'})\n"
        "memoized = flasks.memoize(3600)(lambda: 1)\n"
        "async def later(verb, *arguments): return await getattr(cache, verb)(*arguments)\n"
        "by_hand(), fragment(), memoized(), cache.set('key', None), flasks.set('key', 1)"
    )
    for body, reader in {
        "by_hand()": "__main__.by_hand()",
        "fragment()": "django.templatetags.cache.render()",
        "cache.get('key')": "<lambda>()",
        "cache.get_many(['key', 'absent'])": "<lambda>()",
        "cache.get_or_set('key', int)": "<lambda>()",
        "flasks.get('key')": "<lambda>()",
        "memoized()": "<lambda>()",
        "async_to_sync(later)('aget', 'key')": "later()",
        "async_to_sync(later)('aget_many', ['key'])": "later()",
        "async_to_sync(later)('aget_or_set', 'key', int)": "later()",
    }.items():
        [line] = site.warnings(body, runs=3)
        assert "reads another cache" in line
        assert f"{reader} gets a value" in line
        assert 'acknowledge=["cache"]' in line
    assert not site.warnings("by_hand()", ttl="1m")
    assert not site.warnings("by_hand()", acknowledge=["cache"])
    assert site.warnings("by_hand()", acknowledge=["clock"])
    assert not site.warnings("by_hand()", tables=False, dependent=True)

    for own in (
        "cache.get('absent')",
        "cache.get_or_set(f'new {key}', int)",
        "cache.set('limit', cache.get('limit', 0) + 1)",
        "(cache.add('count', 0), cache.get('count'), cache.incr('count'))",
    ):
        assert not site.warnings(own, runs=3), own


def test_an_older_cache_behaves_as_outside_of_a_run(site):
    """Each of the obvious fixes would fail this test."""
    site.shop.define(
        "from django.contrib.sessions.backends.cache import SessionStore\n"
        "session, seen = SessionStore(), []\n"
        "session['user'] = 7\n"
        "session.save()\n"
        "def helpers(): return [cache.get_or_set('token', secrets.token_hex, 300), str(fragment()), by_hand(),\n"
        "                       SessionStore(session.session_key).get('user')]\n"
        "outside, made = helpers(), function(lambda: seen.append(helpers()), 'made')\n"
        "made()"
    )
    assert site.do("seen == [outside]")  # the older cache's values were neither recomputed nor missing
    site.do("sql('UPDATE other SET n = 1'), cache.delete('by hand'), peerage.testing.advance('20m')")
    assert site.shop.ask("made()")[1] == 0  # the result depends on none of the helpers' tables, keys or ttls
    assert site.do("session.session_key") not in site.shop.log


def test_the_log_says_that_a_query_uses_the_present_time(site):
    for body in (
        "where(timezone.now())",
        "where(datetime.datetime.now())",
        "where(time.time())",
        "where(timezone.now().isoformat(timespec='microseconds'))",
        "where(ago(days=7))",
        "where(ago(hours=-key - 1))",
        "where(ago(minutes=5))",
        "where(condition='n > CURRENT_TIMESTAMP')",
        "where(condition=\"n > datetime('now', '-1 day')\")",
    ):
        [line] = site.warnings(body, runs=8)
        assert "has a query that uses the current time" in line
    assert not site.warnings("where(timezone.now())", ttl="1m")
    assert not site.warnings("where(timezone.now())", acknowledge=["clock"])

    site.shop.define(
        "from django.db.models.functions import Now\n"
        "stored = [ago(seconds=random.Random(key).uniform(60, 1e7)) for key in range(100)]\n"
        "sql('CREATE TABLE event (at text, known int, \"current_date\" text, now int)')"
    )
    assert site.warnings("Item.objects.filter(n__gt=Now()).count()")
    site.shop.sql(
        "CREATE VIEW active AS SELECT n FROM item WHERE n > date('now')", "CREATE VIEW nested AS SELECT n FROM active"
    )
    assert site.warnings("sql('SELECT count(*) FROM nested')")
    for harmless in (
        "sql('SELECT count(*) FROM outer_view')",
        "where(stored[key])",
        "where(timezone.now().replace(second=0, microsecond=0))",
        "where(datetime.datetime.max)",
        "where('2026-13-45 99:00:00.000001')",
        "where('now()', condition=\"n IN ('now', 'now()', 'current_date', %s) /* now() */\")",
        "sql('SELECT count(event.\"current_date\"), count(known), count(now) FROM event')",
    ):
        assert not site.warnings(harmless, runs=100 if "stored" in harmless else 3), harmless
    assert not site.warnings(
        "connection.cursor().execute('INSERT INTO event (at) VALUES (%s)', [timezone.now()])", skip_tables=["event"]
    )


def test_the_query_with_which_django_loads_a_session_is_no_use_of_the_clock(site):
    site.shop.define(
        "from django.contrib.sessions.backends.db import SessionStore\n"
        "from django.contrib.sessions.base_session import AbstractBaseSession\n"
        "class Visit(AbstractBaseSession):\n"
        "    class Meta: app_label = 'peerage'\n"
        "class Store(SessionStore):\n"
        "    get_model_class = classmethod(lambda cls: Visit)\n"
        "with connection.schema_editor() as editor: editor.create_model(Visit)"
    )
    assert not site.warnings("Store('a' * 32).load()", runs=3)
    assert site.warnings("Visit.objects.filter(expire_date__gt=timezone.now()).count()")


@pytest.mark.parametrize(("library", "kind"), [("async", "postgresql"), ("sqlalchemy", "sqlite")])
def test_sqlalchemy_shows_the_present_time_too(shop, library, kind):
    shop = shop(library, kind)
    shop.define(
        "import datetime\n"
        "def later_than(time):\n"
        "    with session() as db:\n"
        "        start = sa.literal(datetime.datetime(2020, 1, 1))\n"
        "        return db.scalar(sa.select(sa.func.count(Item.id)).where(start > time))\n"
        "@cached(ttl='1h', tables=True)\n"
        "def of_python(): return later_than(datetime.datetime.now())\n"
        "@cached(ttl='1h', tables=True)\n"
        "def of_database(): return later_than(sa.func.now())\n"
        "@cached(ttl='1h', tables=True)\n"
        "def of_argument(time): return later_than(time)"
    )
    shop.do("of_python(), of_database(), of_argument(datetime.datetime.now())")
    assert re.findall(r"(\w+)\(\) has a query that uses the current time", shop.log) == ["of_python", "of_database"]


def test_a_page_warns_only_if_it_is_stored_for_long(site):
    site.shop.define(
        "def page_of(name, timeout, control='public', **options):\n"
        "    def view(request):\n"
        "        where(timezone.now())\n"
        "        return HttpResponse(headers={'Cache-Control': control})\n"
        "    view.__qualname__ = view.__name__ = name\n"
        "    made = cache_page(timeout, tables=True, **options)(view)\n"
        "    made(RequestFactory().get(f'/{name}'))\n"
        "    return made"
    )
    site.shop.define(
        "long = page_of('long', '1h')\npage_of('short', 60), page_of('personal', '1h', 'private')\n"
        "page_of('known', '1h', acknowledge=['clock'])"
    )
    assert re.findall(r"(\w+) has a query that uses the current time", site.shop.log) == ["long"]
    assert "has a query that uses the current time" in site.do("peers.explain(long).would")


def test_explain_and_the_dashboard_show_it_and_it_hides_no_other_report(site):
    site.shop.define(
        "made = function(lambda: where(timezone.now()), 'offers')\nmade()\n"
        "from peerage._monitoring import explain\nfrom peerage.dashboard.answers import Answers"
    )
    [line] = site.do("peers.explain(made).unfollowed")
    assert line in site.shop.log
    assert line in site.do("explain.find(peers._node, ['offers']).would")
    assert site.do("peers.explain(made).uncached, peers.stats()['uncached_functions']") == [[], 0]
    snapshot = json.loads(site.do("Answers(peers).respond('GET', '/figures', '')[2].decode()"))
    assert ([row["why"] for row in snapshot["unfollowed"]], snapshot["uncached"]) == ([line], [])

    site.shop.define(
        "@cached(ttl='1h', tables=True)\n"
        "def odd(is_odd): return where(timezone.now()) or (object() if is_odd else 1)\n"
        "odd(False), odd(True)"
    )
    assert "odd() has a query that uses the current time" in site.shop.log
    assert "odd() runs it, because its result is not shared" in site.shop.log


def test_the_command_explain_shows_it_with_and_without_arguments(database, shops, peer_env):
    [worker] = shops("django", database("sqlite"))
    text = "SELECT count(*) FROM item WHERE n < current_timestamp"
    worker(f"query({text!r})")
    for arguments in [], [text]:
        said = output_of("-m", "peerage", "explain", "tables_shop.query", *arguments, env=peer_env())
        assert said.count("has a query that uses the current time") == 1


def test_the_advice_for_a_table_fits_the_cause_and_the_log_repeats_it(site):
    site.shop.define(
        "from peerage._monitoring.diagnosis import inquiry\n"
        "def says(name): return inquiry.ask_fleet(peers._node, name)[0]['says']\n"
        "sole, own = function(int, 'sole'), function(lambda: sql('UPDATE other SET n = 1'), 'own')\n"
        "each = function(int, 'each')\n"
        f"for number in range(1100): sole(), own(), number < 200 and each(number % 20), sql({BUMP!r})"
    )
    sole, own, each = (site.do(f"says({name!r})") for name in ("sole", "own", "each"))
    assert "such as a counter" in sole
    assert "such as a counter" not in each
    assert "write to the table `other` themselves" in own
    assert "name it in `skip_tables=`, and invalidate those results by a tag" in each
    for advice in sole, own:
        assert advice.partition(" Caching loses")[0].replace("`", "").removesuffix(".") in site.shop.log
