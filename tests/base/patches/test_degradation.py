"""If the target of a patch is missing or has changed, one line is logged, and the program goes on."""

import json
import re

import pytest
from restarting.web_servers import GUNICORN, HOOKS, KINDS, is_granian_2, serving
from rig import run_python, until

import peerage
from peerage._peers.plugins import whole_catalog

CATALOG = whole_catalog()

FAILED = re.compile(r"The patch (\S+) does not fit")


def run(program):
    done = run_python("-c", program)
    assert done.returncode == 0 and "Traceback" not in done.stderr, done.stderr
    return done.stdout.split(), FAILED.findall(done.stderr)


def cases(table):
    return pytest.mark.parametrize(("patch", "setting", "change"), table, ids=[case[0] for case in table])


# -- transactions and rows -------------------------------------------------------------------------------

# Each of these programs defines `read`, `write`, `load` and `transaction`, for one product with the price 10.
DJANGO = """
import django, django.conf, django.core.handlers.base
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()
from django.db import connection, models
from django.db.transaction import atomic as transaction

class Product(models.Model):
    price = models.IntegerField()
    __cache_key__ = lambda row: row.pk
    class Meta:
        app_label = "shop"

with connection.schema_editor() as schema:
    schema.create_model(Product)
Product.objects.create(id=1, price=10)
load, write = lambda: Product.objects.all()[0], lambda price: Product.objects.update(price=price)
read = lambda: load().price
"""
SQLALCHEMY = """
import contextlib, sqlalchemy as sa
from sqlalchemy import orm

class Product(orm.declarative_base()):
    __tablename__, __cache_key__ = "product", lambda row: row.id
    id, price = sa.Column(sa.Integer, primary_key=True), sa.Column(sa.Integer)

engine = sa.create_engine("sqlite://")
Product.metadata.create_all(engine)
db = orm.Session(engine)
db.add(Product(id=1, price=10)), db.commit()
read = lambda: db.scalar(sa.select(Product.price))
write = lambda price: db.connection().execute(sa.update(Product).values(price=price))

def load():
    db.expunge(row := db.scalars(sa.select(Product)).one())
    return row

@contextlib.contextmanager
def transaction():
    db.rollback()
    with db.begin():
        yield
"""
ROLLED_BACK = """
import contextlib, time, peerage
cache = peerage.cache(ttl=60, transactions=True)
price = cache.cached(name="price")(lambda: read())
prices = cache.cached_many(name="prices")(lambda ids: dict.fromkeys(ids, read()))
ask = lambda: print(price(), prices([1])[1], cache.get_or_load("price", read))
with contextlib.suppress(LookupError), transaction():
    write(11), ask(), price.refresh()
    raise LookupError
ask()
with transaction():
    write(12), price.invalidate(), prices.invalidate([1]), cache.delete("price"), ask()
ask()

answers = [1, 0]
banner = peerage.cache("stale").cached(name="banner", ttl="1ms", stale="1h")(lambda: 1 // answers.pop(0))
banner(), time.sleep(0.02)
try:
    banner()
except ZeroDivisionError:
    print("raised")
cache.set("key", "kept"), print(cache.get("key"))
"""
TRANSACTIONS = [
    ("django.transactions", DJANGO, "import django.db.backends.signals as signals; del signals.connection_created"),
    ("django.transactions", DJANGO, "type(django.db.connections['default']).close = None"),
    (
        "django.transactions",
        DJANGO,
        "import django.db.backends.signals as signals, peerage.integrations.django\n"
        "signals.connection_created.send(None, link=connection)",
    ),
    ("sqlalchemy.transactions", SQLALCHEMY, "engine.dialect.do_commit_twophase = None"),
    ("sqlalchemy.transactions", SQLALCHEMY, "del sa.util.await_only"),
    ("sqlalchemy.get", SQLALCHEMY, "del orm.Session.get"),
    (
        "python.threads",
        DJANGO,
        "import sys, threading, types\n"
        "names = [name for name in dir(sys.flags) if name[0] != '_']\n"
        "flags = {name: getattr(sys.flags, name) for name in names}\n"
        "sys.flags = types.SimpleNamespace(**flags | {'thread_inherit_context': 1})\n"
        "class Fixed(type):\n"
        "    def __setattr__(cls, name, value): raise TypeError('immutable type')\n"
        "threading.Thread = Fixed('Thread', (threading.Thread,), {})",
    ),
]


@cases(TRANSACTIONS)
def test_without_a_patch_for_transactions_no_undone_row_is_cached_and_no_error_is_hidden(patch, setting, change):
    only_one_library = f"import sys; sys.modules[{'sqlalchemy' if setting is DJANGO else 'django'!r}] = None"
    assert run(only_one_library + setting + change + ROLLED_BACK) == (
        [*["11"] * 3, *["10"] * 3, *["12"] * 6, "raised", "kept"],
        [patch, "python.dependent_threads"] if patch == "python.threads" else [patch],  # both wrap `Thread.start`
    )


WATCHED = """
import peerage, sys
if sys.modules["django"]:
    from peerage._databases.tables.service import watch
    watch("django", peerage.get_peers()._node, ())
else:
    from peerage.integrations.sqlalchemy import watch_tables
    watch_tables(engine)
runs = []
price = peerage.cache(ttl=60, tables=True).cached(name="price")(lambda: runs.append(1) or read())
print(price(), price())
with transaction():
    write(11)
print(price(), len(runs))
"""
TABLES = [
    ("django.tables", DJANGO, "del models.Model"),
    ("sqlalchemy.tables", SQLALCHEMY, "del orm.Session._identity_lookup"),
]


@cases(TABLES)
def test_without_a_patch_for_tables_their_functions_run_uncached(patch, setting, change):
    only_one_library = f"import sys, django; sys.modules[{'sqlalchemy' if setting is DJANGO else 'django'!r}] = None"
    assert run(only_one_library + setting + change + WATCHED) == (["10", "10", "11", "3"], [patch])


SLICES = [
    ("django.slices", DJANGO, "del models.fields.related_lookups.RelatedIn"),
    ("sqlalchemy.slices", SQLALCHEMY, "del sa.sql.elements.Grouping"),
]


@cases(SLICES)
def test_without_a_patch_for_slices_whole_tables_are_followed(patch, setting, change):
    only_one_library = f"import sys, django; sys.modules[{'sqlalchemy' if setting is DJANGO else 'django'!r}] = None"
    watched = WATCHED.replace("())", "(), rows=True)", 1).replace("(engine)", "(engine, rows=True)")
    assert run(only_one_library + setting + change + watched) == (["10", "10", "11", "2"], [patch])


VERIFIED = """
import peerage.testing
price = peerage.cache(ttl=60).cached(name="price")(lambda: load().price)
with peerage.testing.verify():
    print(price(), price())
"""
ANNOTATIONS = [("django.annotations", DJANGO, "del models.query.RawQuerySet.resolve_model_init_order")]


@cases(ANNOTATIONS)
def test_without_the_patch_for_annotations_a_right_result_is_verified(patch, setting, change):
    assert run(setting + change + VERIFIED) == (["10", "10"], [patch])


EDITED = """
import threading, peerage
runs = []
price = peerage.cache(ttl=60).cached(name="price", ignore=["row"])(lambda pk, row: runs.append(1) or {price_of})
old = {load}
print(price(1, old), price(1, old), len(runs))
write(11)
editor = threading.Thread(target=price.invalidate, args=(1, None))
editor.start(), editor.join()
print(price(1, {load}), price(1, {load}), len(runs))
"""
ROWS = [
    ("django.models", DJANGO, "del models.signals.class_prepared"),
    ("django.rows", DJANGO, "del models.query.RawModelIterable"),
    ("django.rows", DJANGO, "models.Model.refresh_from_db = lambda row, fields=None: None"),
    ("sqlalchemy.models", SQLALCHEMY, "del orm.registry._flag_new_mapper"),
    ("sqlalchemy.rows", SQLALCHEMY, "del sa.event.attr._EmptyListener.for_modify"),
    ("sqlalchemy.sessions", SQLALCHEMY, "del orm.Session.get_transaction"),
]
NO_DATABASE = "prices = [10]\nread, write = lambda: prices[-1], prices.append\n"
REQUESTS = [
    ("django.requests", DJANGO, "del django.core.handlers.base.BaseHandler.get_response_async"),
    ("flask.requests", NO_DATABASE, "import flask.signals; del flask.signals.request_tearing_down"),
    ("celery.tasks", NO_DATABASE, "import celery.signals; del celery.signals.task_postrun"),
]


@cases(ROWS)
def test_without_a_patch_for_rows_calls_are_invalidated_and_keep_their_hits(patch, setting, change):
    assert run(setting + change + EDITED.format(load="load()", price_of="row.price")) == (
        ["10", "10", "1", "11", "11", "2"],
        [patch],
    )


@cases(REQUESTS)
def test_without_a_patch_for_requests_calls_are_invalidated_and_keep_their_hits(patch, setting, change):
    assert run(setting + change + EDITED.format(load="[read()]", price_of="row[0]")) == (
        ["10", "10", "1", "11", "11", "2"],
        [patch],
    )


TEMPLATES = [("flask.templates", "import flask, jinja2.runtime\n", "del jinja2.runtime.Context.get_all")]


@cases(TEMPLATES)
def test_without_the_patch_for_templates_each_context_processor_counts(patch, setting, change):
    assert run(
        setting
        + change
        + """
import peerage
app = flask.Flask("shop")
app.context_processor(lambda: {"user": flask.request.args["user"]})
app.get("/")(peerage.cache().cached(name="page")(lambda: flask.render_template_string("{{ user }}")))
print(*(app.test_client().get(f"/?user={user}").text for user in ("ann", "bob")))
"""
    ) == (["ann", "bob"], [patch])


RENEWAL = [("sqlalchemy.renewal", SQLALCHEMY, "del Product.__cache_key__, sa.event.attr._EmptyListener.for_modify")]


@cases(RENEWAL)
def test_without_the_patch_for_renewal_a_query_still_renews_a_cached_row(patch, setting, change):
    assert run(
        setting
        + change
        + """
import peerage
product = peerage.cache().cached(name="row", ignore=["db"], pickle=True, session="db")(lambda db: db.get(Product, 1))
product(db), db.expunge_all(), write(11)
row = product(db)
print(row.price, db.scalars(sa.select(Product).options(orm.load_only(Product.id))).one().price)
"""
    ) == (["10", "11"], [patch])


EDITS = [
    (
        "sqlalchemy.edits",
        SQLALCHEMY,
        "orm.InstanceState.__setstate__ = property(orm.InstanceState.__setstate__.__get__)",
    ),
    (
        "django.edits",
        DJANGO,
        "models.Model.save = property(models.Model.save.__get__)\ndjango.apps.apps.get_model = lambda *_: Product",
    ),
]


@cases(EDITS)
def test_without_the_patch_for_edits_a_row_is_not_stored(patch, setting, change):
    assert run(
        setting
        + change
        + """
import peerage
product = peerage.cache().cached(name="row", pickle=True)(lambda: load())
print(*[product.lookup().tier for _ in range(2)])
"""
    ) == (["load", "load"], [patch])


SCOPES = [
    ("sqlalchemy.scopes", SQLALCHEMY, "orm.scoped_session.__init__ = property(orm.scoped_session.__init__.__get__)")
]


@cases(SCOPES)
def test_without_the_patch_for_scoped_sessions_a_row_is_still_stored(patch, setting, change):
    assert run(
        setting
        + change
        + """
import peerage
product = peerage.cache().cached(name="row", pickle=True)(lambda: load())
print(*[product.lookup().tier for _ in range(2)])
"""
    ) == (["load", "local"], [patch])


EXPIRY = [("sqlalchemy.expiry", SQLALCHEMY, "orm.loading._new_runid = object")]


@cases(EXPIRY)
def test_without_the_patch_for_expiry_a_row_that_lacks_a_column_is_not_stored(patch, setting, change):
    assert run(
        setting
        + change
        + """
import peerage
query = sa.select(Product).from_statement(sa.text("SELECT id FROM product"))
product = peerage.cache().cached(name="row", pickle=True, session="db")(lambda db: db.scalar(query))
print(*[product.lookup(orm.Session(engine)).tier for _ in range(2)])
"""
    ) == (["load", "load"], [patch])


# -- servers ---------------------------------------------------------------------------------------------

APPLICATION = """
import json, os, pkgutil, types

def made_plain(path, name):
    own = getattr(cls := pkgutil.resolve_name(path), name)
    setattr(cls, name, lambda *args, **kwargs: own(*args, **kwargs))

def read_only(path, name):
    own = getattr(cls := pkgutil.resolve_name(path), name)
    setattr(cls, name, property(own.__get__))

def without_hook(hook):
    class Module(types.ModuleType):
        def __setattr__(self, name, value):
            self.missing if name == hook else super().__setattr__(name, value)
    __import__("uwsgi").__class__ = Module

def refusing(path, name, is_refused):
    own = getattr(owner := pkgutil.resolve_name(path), name)
    setattr(owner, name, lambda *args, **kwargs: owner.missing if is_refused(*args) else own(*args, **kwargs))

{change}
import peerage
cache = peerage.cache()
if "NO_JOB" not in os.environ:
    peerage.every(3600, name="job")(lambda: None)

def page():
    cache.set("key", "kept")
    return json.dumps([os.getpid(), cache.get("key")]).encode()

def wsgi(environ, start_response):
    start_response("200 OK", [])
    return [page()]

async def asgi(scope, receive, send):
    if scope["type"] == "http":
        await send(dict(type="http.response.start", status=200, headers=[]))
        return await send(dict(type="http.response.body", body=page()))
    for event in "startup", "shutdown":
        await receive()
        await send(dict(type="lifespan." + event + ".complete"))
"""
GRANIAN = "{python} -m granian --port {port} --interface asgi {site}:asgi"
GRANIAN_LIFESPAN = "granian.asgi:LifespanProtocol" if is_granian_2() else "granian.asgi.impl:AsyncIOLifespanProtocol"
SERVERS = [
    ("uvicorn.shutdown", KINDS["uvicorn"].command, "made_plain('uvicorn.server:Server', 'shutdown')"),
    (
        "hypercorn.lifespan",
        KINDS["hypercorn"].command,
        "made_plain('hypercorn.asyncio.lifespan:Lifespan', 'wait_for_shutdown')",
    ),
    ("granian.lifespan", GRANIAN, f"made_plain({GRANIAN_LIFESPAN!r}, 'shutdown')"),
    ("granian.exit", GRANIAN, "refusing('multiprocessing.util', 'Finalize', lambda owner, *_: owner is None)"),
    (
        "gunicorn.lifespan",
        GUNICORN + "-k asgi {site}:asgi",
        "made_plain('gunicorn.asgi.lifespan:LifespanManager', 'shutdown')",
    ),
    ("gunicorn.heartbeat", KINDS["gunicorn"].command, "read_only('gunicorn.workers.workertmp:WorkerTmp', 'close')"),
    (
        "gunicorn.loop",
        GUNICORN + "-k asgi --asgi-loop asyncio {site}:asgi",
        "read_only('asyncio:SelectorEventLoop', 'close')",
    ),
    (
        "gunicorn.hooks",
        KINDS["gunicorn"].command,
        "refusing('gunicorn.config:Config', 'set', lambda _, name, hook: name == 'worker_abort')",
    ),
    (
        "gunicorn.uvicorn_worker",
        GUNICORN + HOOKS + "-k uvicorn_worker.UvicornWorker {site}:asgi",
        "pkgutil.resolve_name('uvicorn:Config').lifespan = property(lambda _: 'auto')",
    ),
    ("uwsgi.fork", KINDS["uWSGI"].command, "without_hook('post_fork_hook')"),
    ("uwsgi.exit", KINDS["uWSGI --gevent"].command, "without_hook('atexit')"),
]


@pytest.fixture
def server_with(tmp_path, monkeypatch):
    """server_with(command, change, **environment) serves APPLICATION, after `change` has altered the server."""

    def start(command, change, workers=1, **settings):
        (tmp_path / "changed.py").write_text(APPLICATION.format(change=change))
        monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")
        return serving(command.replace("{site}", "changed"), workers=workers, PEER_ARBITER="host", **settings)

    return start


@cases(SERVERS)
def test_a_server_that_does_not_fit_its_patch_serves_and_stops(server_with, patch, setting, change):
    with server_with(setting, change) as server:
        assert server.get("/") == "kept"
        server.stop()
        log = server.log.read_text()
    assert FAILED.findall(log) == [patch] and "Traceback" not in log, log


def doctor(env):
    done = run_python("-m", "peerage", "doctor", "--json", env=env)
    told = json.loads(done.stdout)
    assert told.keys() == {"well", "findings"}
    assert all(finding.keys() == {"level", "about", "kind", "said", "fix"} for finding in told["findings"])
    return done.returncode, [
        (finding["kind"], finding["said"]) for finding in told["findings"] if finding["about"] == "patches"
    ]


def test_the_doctor_lists_what_the_workers_have_patched_and_what_has_failed(server_with):
    change = "read_only('gunicorn.workers.workertmp:WorkerTmp', 'close')"
    with server_with(KINDS["gunicorn"].command, change, workers=2, PEER_TIMEOUT="10") as server:
        with peerage.Peers.from_env(server.env, role="guest") as command:
            until(lambda: sum(member.owns and not member.guest for member in command.members()) == 2)
        status, (failed, installed, *_) = doctor(server.env)
        assert status == 0
        assert failed[0] == "patch-failed" and failed[1].startswith("gunicorn.heartbeat has failed in 2 of 2 workers")
        assert installed == ("patch", "gunicorn.hooks notices a forced stop (in 2 of 2 workers)")
        server.stop()
        [(kind, said)] = doctor(server.env)[1]
        assert kind == "patches-possible" and "uvicorn.shutdown" in said and "uwsgi.fork" in said


def test_a_worker_without_jobs_leaves_the_lifespan_alone(server_with):
    with server_with(GRANIAN, "", NO_JOB="1", PEER_TIMEOUT="10") as server:
        server.get("/")
        assert [said.split()[0] for _, said in doctor(server.env)[1]] == ["granian.exit", "python.imports"]


# -- the rest, without a server --------------------------------------------------------------------------

GOES_ON = "\nimport peerage; peerage.cache().set('key', 'kept'); print(peerage.cache().get('key'))"
RUNS_UNCACHED = """import itertools, peerage
runs = itertools.count()
count = peerage.cache().cached(name="count", dependent=True)(lambda: next(runs))
assert count() != count()"""
NAMES_UPSTREAM = "import peerage.http; peerage.http.upstream('https://api.example.test')"
# This code starts observing without the hooks in `_hooks.ALL`, which the same change to a library would break.
OBSERVES = "from peerage.http._observing import hooks; hooks._hooks.ALL = (); hooks.switch(is_on=True)"
OTHERS = [
    ("aiohttp.observing", OBSERVES, "import aiohttp; del aiohttp.ClientMiddlewareType"),
    ("curl_cffi.observing", OBSERVES, "import curl_cffi; curl_cffi.Curl.perform = None"),
    ("httpcore.observing", OBSERVES, "import httpcore; httpcore.ConnectionPool.handle_request = None"),
    ("httpcore2.observing", OBSERVES, "import httpcore2; httpcore2.ConnectionPool.handle_request = None"),
    ("python.urllib_observing", OBSERVES, "import urllib.request as u; del u.AbstractHTTPHandler.do_open"),
    ("urllib3.observing", OBSERVES, "import urllib3; del urllib3.HTTPConnectionPool._make_request"),
    (
        "tornado.workers",
        "from peerage.http._file import joining; joining.plan()",
        "import tornado.httpserver; tornado.httpserver.HTTPServer.add_sockets = None",
    ),
    ("aiohttp.requests", NAMES_UPSTREAM, "import aiohttp; del aiohttp.ClientSession._request"),
    ("botocore.signatures", NAMES_UPSTREAM, "import botocore.auth; botocore.auth.SigV4Auth.add_auth = None"),
    ("curl_cffi.requests", NAMES_UPSTREAM, "import curl_cffi; del curl_cffi.Curl._ensure_cacert"),
    ("httpcore.requests", NAMES_UPSTREAM, "import httpcore; httpcore.AsyncConnectionPool.aclose = None"),
    ("httpcore2.requests", NAMES_UPSTREAM, "import httpcore2; httpcore2.ConnectionPool.handle_request = None"),
    ("python.imports", NAMES_UPSTREAM, "import sys; sys.meta_path = tuple(sys.meta_path)"),
    ("python.tls", NAMES_UPSTREAM, "import ssl; ssl.SSLContext.load_cert_chain = None"),
    ("python.urllib", NAMES_UPSTREAM, "import urllib.request as u; u.AbstractHTTPHandler.do_open = lambda self: None"),
    ("urllib3.requests", NAMES_UPSTREAM, "import urllib3; del urllib3.HTTPConnectionPool._make_request"),
    (
        "celery.workers",
        "from peerage.integrations import celery; celery.connect()",
        "import celery.signals; del celery.signals.worker_shutdown",
    ),
    (
        "celery.refusal",
        "from peerage._node.processes import _refusal; _refusal.check_before_serving(print)",
        "import celery.signals; del celery.signals.worker_init",
    ),
    (
        "celery.exit",
        "from peerage._node.processes import _exits; _exits.close_with_pool(print)",
        "import celery.signals; del celery.signals.worker_process_shutdown",
    ),
    (
        "daphne.shutdown",
        "from peerage._node.processes import _exits\n"
        "async def main(): _exits.before_loop_stops(print)\nasyncio.run(main())",
        "import asyncio\nfrom twisted.internet import defer, reactor\n"
        "reactor.running = True; del defer.Deferred.fromFuture",
    ),
    (
        "granian.shutdown",
        "from peerage._node.processes import _exits\n"
        "async def main(): _exits.before_loop_stops(print)\nasyncio.run(main())",
        f"import asyncio, pkgutil; pkgutil.resolve_name({GRANIAN_LIFESPAN!r}).shutdown = None",
    ),
    # This process lacks the signal handlers of uWSGI.
    (
        "uwsgi.signals",
        "uwsgi._guard_signals(0)\n[thread.join() for thread in threading.enumerate() if 'exit-guard' in thread.name]",
        "import threading\nfrom peerage._node.processes._servers import uwsgi\nuwsgi.HANDLERS_WAIT_S = 0",
    ),
    (
        "python.imports",
        "after_import('colorsys', lambda: 1 / 0)\nimport colorsys",
        "from peerage._base.after_import import after_import",
    ),
    ("python.dependent_threads", RUNS_UNCACHED, "import concurrent.futures as f; f.ThreadPoolExecutor.submit = None"),
    ("gevent.dependent_greenlets", RUNS_UNCACHED, "import gevent.threadpool as pools; pools.ThreadPool.spawn = None"),
    (
        "multiprocessing.exit",
        "child = multiprocessing.get_context('fork').Process(target=_forked_child.close_at_end, args=[print])\n"
        "child.start(); child.join()",
        "import multiprocessing.util; from peerage._node.processes import _forked_child\n"
        "del multiprocessing.util.is_exiting",
    ),
    (
        "python.exit",
        "import peerage; peerage.every(3600, name='job')(lambda: None)",
        "import concurrent.futures.thread, threading; del threading._register_atexit",
    ),
    (
        "python.lazy_imports",
        "sys.modules['gunicorn'] = sys; import peerage; sys.version_info = version",
        "import sys\nversion, sys.version_info, sys.get_lazy_imports = sys.version_info, (3, 15), lambda: 'all'\n"
        "sys.set_lazy_imports_filter = None",
    ),
]


@cases(OTHERS)
def test_a_program_goes_on_without_a_patch(patch, setting, change):
    assert run(f"{change}\n{setting}{GOES_ON}") == (["kept"], [patch])


@pytest.mark.quick
def test_each_patch_is_broken_by_a_case_of_this_file():
    tables = TRANSACTIONS + TABLES + SLICES + ANNOTATIONS + ROWS + RENEWAL + EXPIRY + EDITS + SCOPES
    tables += REQUESTS + TEMPLATES + SERVERS + OTHERS
    of_names = {name for name in CATALOG if name.endswith(".names")}  # tests/node/processes/test_server_names.py
    assert {case[0] for case in tables} == set(CATALOG) - of_names
