"""Django's cache, sessions, pages and cached functions over several workers. Its own tests of cache backends run by
scripts/suites.sh."""

import asyncio
import collections
import concurrent.futures
import contextlib
import os
import signal
import threading
import unittest

import pytest
from rig import until

import peerage.testing

import django.test
import django_site as site
from django.core import checks
from django.core.cache import cache
from django.core.exceptions import ImproperlyConfigured
from django.core.management import call_command
from django.db import connection, connections, transaction
from django.test import AsyncClient, Client, override_settings
from django.utils import timezone, translation

from peerage._base.warn_once import warn_once
from peerage.integrations.django import PeerageCache, cached, cached_many, invalidate_tag


@pytest.fixture(autouse=True)
def clean():
    peerage.testing.clean()
    site.runs.clear()
    translation.deactivate()        # as in a new thread


@pytest.fixture
def get():
    """Each request is another visitor's."""
    return lambda path, **headers: Client(headers=headers).get(path)


# -- pages --------------------------------------------------------------------------------------


@pytest.mark.parametrize("path", ["/page", "/async_page", "/async_template"])
def test_a_page_is_made_once_for_each_language_time_zone_and_url(get, path):
    first, second = get(path), get(path)
    assert first.content == second.content == b"en 1"
    assert first["Cache-Control"] == second["Cache-Control"] == "max-age=60"
    assert "Age" not in first and int(second["Age"]) < 60
    assert get(path, accept_language="cs").content == b"cs 2"
    with timezone.override("Europe/Prague"):
        assert get(path).content == b"en 3"
    assert get(path + "?page=2").content == b"en 4"
    assert get(path).content == b"en 1"


def test_tasks_that_ask_together_share_one_page():
    async def ask_together():
        client = AsyncClient()
        return await asyncio.gather(*(client.get("/async_page") for _ in range(30)))

    assert {answer.content for answer in asyncio.run(ask_together())} == {b"en 1"}


@pytest.mark.parametrize("path", [
    "/private", "/cart", "/user", "/key_holder", "/form", "/notice", "/cookie", "/stream",
    "/header/Cache-Control/private", "/header/Cache-Control/max-age=0", "/header/Vary/*"])  # fmt: skip
def test_what_belongs_to_one_visitor_is_not_stored(get, path):
    answers = [get(path) for _ in range(3)]
    assert len(site.runs) == 3
    assert len({answer.getvalue() for answer in answers}) == 3


@pytest.mark.parametrize("path", ["/recovers", "/async_recovers"])
def test_a_page_is_shared_again_soon_after_a_failure(get, path):
    assert [get(path).content for _ in range(5)] == [b"en 1", b"en 2", b"en 3", b"en 3", b"en 3"]


def test_a_request_that_proves_who_it_is_gets_its_own_page(get):
    visitors = {}, {"authorization": "Basic QQ=="}, {"x_api_key": "1"}
    assert len({get("/page", **headers).content for headers in visitors}) == 3


def test_visitors_with_other_headers_get_other_pages(get):
    for _ in range(2):
        assert get("/browser", x_browser="old").content == b"old 1"
        assert get("/browser", x_browser="new").content == b"new 2"
        assert get("/browser").content == b"None 3"
        assert get("/browser", x_browser="").content == b" 4"


def test_methods_of_django_rest_framework_are_cached_in_each_format(get):
    for _ in range(2):
        assert get("/api").content == b'"application/json 1"'
        assert get("/api", accept="text/html").content == b"text/html 2"


def test_a_browser_that_has_the_page_gets_304(get):
    for _ in range(2):      # the first one is made for a visitor who has it already
        assert get("/tagged", if_none_match='"one"').status_code == 304
    assert get("/tagged", if_none_match='"two"').content == b"en 1"


def test_an_error_belongs_to_its_visitor(get):
    assert get("/guarded").status_code == 404
    assert get("/guarded", x_key="1").content == b"inside"


def test_a_tag_deletes_pages_in_all_languages(get):
    for path, language in ("/article/7", "cs"), ("/article/7", "en"), ("/article/8", "en"):
        get(path, accept_language=language)
    invalidate_tag("article:7")
    assert get("/article/7", accept_language="cs").content == b"cs 4"
    assert get("/article/8").content == b"en 3"
    assert get("/old/7").content == get("/old/7").content == b"en 5"        # its argument has no name in the URL
    invalidate_tag("article:7")
    assert get("/old/7").content == b"en 6"


def test_clear_deletes_pages_too_as_tests_expect(get):
    """Pages of Django's own `cache_page` are in its default cache."""
    get("/page")
    PeerageCache("elsewhere", {}).clear()
    assert get("/page").content == b"en 1"
    cache.clear()
    assert get("/page").content == b"en 2"
    asyncio.run(cache.aclear())
    assert get("/page").content == b"en 3"


# -- cached functions -----------------------------------------------------------------------------


@cached(tags=["prices"])
def price():
    site.runs.append("price")
    with connection.cursor() as cursor:
        return cursor.execute("SELECT amount FROM price").fetchone()[0]


def change(amount):
    with connection.cursor() as cursor:
        cursor.execute("UPDATE price SET amount = %s", [amount])


def elsewhere(function):
    """Its result in another thread, which has a connection of its own."""
    def call():
        try:
            return function()
        finally:
            connection.close()

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        return thread.submit(call).result(10)


@pytest.fixture
def table(tmp_path):
    connection.settings_dict["NAME"] = connections.settings["default"]["NAME"] = str(tmp_path / "prices")
    connection.close()      # an earlier test may have left it open, with another database
    with connection.cursor() as cursor:
        cursor.execute("CREATE TABLE price AS SELECT 1 AS amount")
    yield
    connection.close()


@pytest.mark.parametrize("invalidate", [price.invalidate, lambda: invalidate_tag("prices")], ids=["call", "tag"])
def test_nobody_keeps_what_a_transaction_has_changed(table, invalidate):
    assert price() == 1
    with transaction.atomic():
        change(2)
        invalidate()
        assert elsewhere(price) == 1        # the others may store the old row again
        assert price() == 2                 # but the transaction reads its own
        assert elsewhere(price) == 1        # and gives it to nobody
    assert elsewhere(price) == price() == 2
    assert site.runs == ["price"] * 4


def test_a_transaction_that_is_undone_leaves_no_trace(table):
    with transaction.atomic():
        with pytest.raises(ZeroDivisionError), transaction.atomic():
            change(2)
            price.invalidate()
            assert price() == 2
            raise ZeroDivisionError
        assert price() == price() == 1
        assert site.runs == ["price"] * 2
        assert elsewhere(price) == 1        # the connection still says that it has written, so this one runs too
    assert price() == 1
    assert site.runs == ["price"] * 3


def test_readonly_results_are_shared_but_not_before_the_commit(table):
    from peerage.integrations.django import cached, cached_many

    one = cached(name="readonly", readonly=True)(lambda: [price()] * 20)
    many = cached_many(name="readonly many", readonly=True)(lambda ids: {n: [n] * 20 for n in ids})
    one(), many([1])
    assert one() is one() and many([1])[1] is many([1])[1]
    with transaction.atomic():
        change(2)
        price.invalidate()
        one.invalidate()
        assert one() == [2] * 20 and elsewhere(one) == [1] * 20
    assert one() == [2] * 20 and one() is one()


def test_invalidations_run_before_other_commit_hooks(table):
    def hook():
        raise LookupError(elsewhere(price))

    with pytest.raises(LookupError, match="2"), transaction.atomic():
        transaction.on_commit(hook)
        change(2)
        price.invalidate()
        assert elsewhere(price) == 1
    assert price() == 2


@pytest.mark.parametrize(("meanwhile", "runs"), [
    (lambda: invalidate_tag("others"), 1), (lambda: invalidate_tag("prices"), 2), (price.invalidate, 2), (cache.clear, 2),
    pytest.param(lambda: peerage.testing.advance("11s"), 2, marks=pytest.mark.moves_clock)],
    ids=["other tag", "tag", "call", "clear", "late"])
def test_a_result_waits_for_the_commit_unless_it_is_outdated(table, meanwhile, runs):
    with transaction.atomic():
        change(2)
        assert price() == price() == 2
        elsewhere(meanwhile)
    assert (elsewhere(price), len(site.runs)) == (2, runs)


def test_get_or_set_stores_also_in_a_bypass():
    with peerage.bypass():
        assert cache.get_or_set("token", lambda: 1) == asyncio.run(cache.aget_or_set("token", lambda: 2)) == 1


def test_a_transaction_that_only_reads_shares_at_once(table):
    with transaction.atomic(), transaction.atomic():
        assert (price(), elsewhere(price), len(site.runs)) == (1, 1, 1)


def test_a_commit_shares_its_result_while_another_caller_runs(table):
    """Under steady traffic, some caller always does."""
    begun, may_end = threading.Event(), threading.Event()

    @cached(name="slow", ignore=["waits"])
    def slow(waits=False):
        if waits:
            begun.set()
            return may_end.wait(60)
        return price.__wrapped__()

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        with transaction.atomic():
            change(2)
            slow()
            thread.submit(slow, True)
            begun.wait(60)
        hit = slow.lookup()
        may_end.set()
    assert (hit.value, hit.tier) == (2, "local")


def test_no_error_refresh_or_manual_transaction_leaves_uncommitted_rows(table):
    @cached(name="inverse", negative_ttl="1h")
    def inverse():
        return 1 / price()

    with pytest.raises(ZeroDivisionError), transaction.atomic():
        change(0)
        inverse()
    assert inverse() == 1
    with transaction.atomic():
        change(0)
        assert price.refresh() == price() == 0
        transaction.set_rollback(True)
    transaction.set_autocommit(False)
    change(0)
    assert price() == 0
    transaction.rollback()
    transaction.set_autocommit(True)
    assert price() == 1


def test_a_function_with_a_transaction_of_its_own_is_cached(table):
    @cached(name="own")
    @transaction.atomic
    def own():
        change(2)
        site.runs.append("own")

    assert (own(), elsewhere(own), site.runs) == (None, None, ["own"])


def test_a_test_case_captures_only_its_own_hooks(table):
    class Case(django.test.TestCase):
        def runTest(self):
            with self.captureOnCommitCallbacks() as hooks, transaction.atomic():
                change(2)
                transaction.on_commit(print)
                assert price() == elsewhere(price) == 2
            assert hooks == [print]

    result = unittest.TestResult()
    unittest.TestSuite([Case()]).run(result)
    assert result.testsRun == 1 and not result.errors + result.failures


def test_bypass_renders_pages_anew(get):
    get("/page")
    with peerage.bypass():
        assert get("/page").content == b"en 2"
    assert get("/page").content == b"en 1"


def test_another_default_cache_gets_one_warning(get, caplog):
    with override_settings(CACHES={"default": {"BACKEND": "django.core.cache.backends.dummy.DummyCache"}}):
        assert get("/page").content == get("/page").content
    assert caplog.text.count("still cache") == 1


def test_a_test_case_of_django_finds_results_as_a_request_does(table):
    """It wraps each test in a transaction that never commits."""
    class Case(django.test.TestCase):
        def runTest(self):
            for invalidated in range(1, 3):
                price.invalidate()
                with transaction.atomic():
                    price.invalidate()
                assert price() == price() == 1
                assert len(site.runs) == invalidated

    result = unittest.TestResult()
    unittest.TestSuite([Case()]).run(result)
    assert result.testsRun == 1 and not result.errors + result.failures


def test_a_list_of_ids_follows_languages_and_transactions(table):
    @cached_many(name="prices")
    def prices(ids):
        return dict.fromkeys(ids, (translation.get_language(), price.__wrapped__()))

    def czech():
        with translation.override("cs"):
            return prices([1, 2])

    assert prices([1, 2]) != czech() == {1: ("cs", 1), 2: ("cs", 1)}
    with transaction.atomic():
        change(2)
        prices.invalidate(iter([2]))
        assert czech() == {1: ("cs", 2), 2: ("cs", 2)}
        assert elsewhere(czech) == {1: ("cs", 1), 2: ("cs", 1)}
    assert czech() == {1: ("cs", 1), 2: ("cs", 2)}


def test_each_language_has_results_of_its_own():
    @cached(ttl="1m", name="greeting")
    def greeting():
        site.runs.append("greeting")
        return translation.get_language()

    for _ in range(2):
        for language in "cs", "de":
            with translation.override(language):
                assert greeting() == language
                cache.set("last_language", language)
    assert len(site.runs) == 2
    assert cache.get("last_language") == "de"        # in any language
    greeting.invalidate()
    with translation.override("cs"):
        assert greeting() == "cs" and len(site.runs) == 3


def in_each_locale(function):
    with translation.override("cs"), timezone.override("Europe/Prague"):
        czech = function()
    return function(), czech


@pytest.mark.parametrize("localized", [False, True])
def test_a_refresh_leaves_no_language_its_old_result(table, localized):
    amount = cached(name=f"amount {localized}", localized=localized)(price.__wrapped__)
    assert in_each_locale(amount) == (1, 1) and len(site.runs) == 1 + localized
    change(2)
    amount.refresh()
    assert in_each_locale(amount) == (2, 2)


@pytest.mark.parametrize("drop", [
    lambda f: f.invalidate(), lambda f: f.invalidate_all(), lambda f: invalidate_tag("prices"), lambda f: cache.clear()])
def test_every_invalidation_reaches_a_result_for_all_languages(table, drop):
    amount = cached(price.__wrapped__, name="for all", localized=False, tags=["prices"])
    assert in_each_locale(amount) == (1, 1) and len(site.runs) == 1
    change(2)
    drop(amount)
    assert in_each_locale(amount) == (2, 2)


def test_a_result_for_all_languages_follows_transactions_and_tenants(table):
    amounts = cached_many(name="amounts", localized=False)(lambda ids: dict.fromkeys(ids, price.__wrapped__()))
    with contextlib.suppress(KeyError), transaction.atomic():
        change(2)
        assert amounts([1]) == {1: 2}
        raise KeyError
    assert in_each_locale(lambda: amounts([1])) == ({1: 1}, {1: 1}) and len(site.runs) == 2
    tenant = ["a"]
    backend = {"BACKEND": "peerage.integrations.django.PeerageCache", "KEY_FUNCTION": lambda *_: tenant[0]}
    with override_settings(CACHES={"default": backend}):
        whose = cached(name="whose", localized=False)(lambda: tenant[0])
        assert whose() == "a"
        tenant[0] = "b"
        assert whose() == "b"


def test_localized_is_true_or_false():
    with pytest.raises(TypeError, match="localized: True or False, not str"):
        cached(localized="no")


# -- settings -------------------------------------------------------------------------------------


def test_django_warns_of_sessions_that_only_the_workers_have():
    assert [found.id for found in checks.run_checks(tags=["caches"])] == ["peerage.W001"]
    with override_settings(SESSION_ENGINE="django.contrib.sessions.backends.cached_db"):
        assert checks.run_checks(tags=["caches"]) == []


@pytest.mark.parametrize("engine,warned", [("cache", True), ("cached_db", True), ("db", False)])
def test_a_deployment_without_peers_is_warned_of_sessions_that_outlive_a_logout(engine, warned):
    def ids():
        return {found.id for found in checks.run_checks(tags=["caches"], include_deployment_checks=True)}

    with override_settings(SESSION_ENGINE=f"django.contrib.sessions.backends.{engine}"):
        assert ("peerage.W002" in ids()) is warned
        peerage.configure(enable_peers=True, secret="ab" * 32)
        assert "peerage.W002" not in ids()


def test_a_site_that_runs_no_checks_finds_the_warning_in_its_log(caplog):
    warn_once.cache_clear()
    PeerageCache("seldom checked", {})
    PeerageCache("never checked", {})
    assert caplog.text.count("only for a day. Set SESSION_ENGINE") == 1


def test_results_of_functions_push_no_session_out_of_a_full_memory():
    @cached(name="large")
    def large(number):
        return b"x" * 5000

    peerage.configure(cache_bytes="2MiB")
    visitors = [Client() for _ in range(20)]
    for i, visitor in enumerate(visitors):
        visitor.get(f"/login/user{i}")
    for number in range(3000):
        large(number)
        large(number)           # it is asked for more often than a session
    assert peerage.get_peers().stats()["evicted"] > 2000
    assert [visitor.get("/name").content.decode() for visitor in visitors] == [f"user{i}" for i in range(20)]


def test_sessions_that_are_in_the_database_too_survive_the_loss_of_all_workers(table):
    call_command("migrate", verbosity=0)
    with override_settings(SESSION_ENGINE="django.contrib.sessions.backends.cached_db"):
        visitor = Client()
        visitor.get("/login/ann")
        peerage.testing.clean()
        assert visitor.get("/name").content == b"ann"


def test_settings_of_other_backends_are_refused():
    with pytest.raises(ImproperlyConfigured, match="takes no OPTIONS, but got db. "):
        PeerageCache("", {"OPTIONS": {"db": 1, "MAX_ENTRIES": 10}})
    with pytest.raises(ImproperlyConfigured, match="LOCATION of a PeerageCache is a name, not "):
        PeerageCache(["10.0.0.1:11211"], {})


def test_a_value_that_is_too_big_leaves_no_old_one(caplog):
    cache.set("page", "old")
    assert cache.set_many({"page": bytes(129 << 20), "other": 1}) == ["page"]
    assert cache.get_many(["page", "other"]) == {"other": 1}
    assert not cache.add("new", bytes(129 << 20)) and not asyncio.run(cache.aadd("new", bytes(129 << 20)))
    assert caplog.text.count("a value has at most 128 MiB") == 3


# -- four workers ---------------------------------------------------------------------------------


def visit(server, path, **headers):
    answer = server.get(path, headers=headers, attempts=4)
    return answer.status, answer.text, answer.headers["set-cookie"]


def visit_all(server, requests):
    with concurrent.futures.ThreadPoolExecutor(len(requests)) as threads:
        return list(threads.map(lambda one: visit(server, one[0], **one[1]), requests))


def times_run(folder):
    return collections.Counter((folder / "runs").read_text().splitlines())


@pytest.fixture
def server(gunicorn, tmp_path):
    (runs := tmp_path / "runs").touch()
    made = gunicorn("django_site:app", "gthread", 4, "--threads", 32, TEST_RUNS=runs, PEER_TIMEOUT=5)
    made.await_log("Peer layer on", 4)
    until(lambda: all(visit(made, "/members")[1] == "4" for _ in range(12)), what="the workers did not meet")
    return made


def test_a_hundred_requests_render_a_page_once_for_each_language(server, tmp_path):
    one, two = "/page?takes=0.5", "/page?takes=0.5&page=2"
    assert len(set(visit_all(server, [(one, {"accept-language": "cs"})] * 100))) == 1
    answers = collections.Counter(
        visit_all(server, [(two, {"accept-language": language}) for language in ("cs", "de")] * 50))
    assert sorted(answers.values()) == [50, 50]
    assert times_run(tmp_path) == {one: 1, two: 2}


def test_a_hundred_private_pages_are_not_shared_and_do_not_wait_for_each_other(server, tmp_path):
    cookies = [visit(server, f"/login/user{i}")[2].split(";")[0] for i in range(20)]
    path = "/private?takes=0.2&meet=20"
    answers = visit_all(server, [(path, {"cookie": cookie}) for cookie in cookies * 5])
    assert [body.split()[0] for _, body, _ in answers] == [f"user{i}" for i in range(20)] * 5
    assert times_run(tmp_path) == {path: 100}


@pytest.mark.alone      # after the HUP, a new worker must start within 5 s to take over
def test_sessions_survive_a_killed_worker_a_reload_and_a_rolling_restart(server):
    cookies = [visit(server, f"/login/user{i}")[2].split(";")[0] for i in range(20)]

    def all_are_in():
        found = [body for _, body, _ in visit_all(server, [("/name", {"cookie": cookie}) for cookie in cookies])]
        assert found == [f"user{i}" for i in range(20)]

    def begun():
        return server.logged("Peer layer on")

    all_are_in()
    os.kill(server.children()[0], signal.SIGKILL)
    until(lambda: begun() == 5)
    all_are_in()
    for worker in server.children():
        count = begun()
        os.kill(worker, signal.SIGTERM)
        until(lambda: begun() > count)      # noqa: B023
        all_are_in()
    old = server.children()
    os.kill(server.pid, signal.SIGHUP)
    until(lambda: not set(old) & set(server.children()))
    all_are_in()
