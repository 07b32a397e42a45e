"""Tests stored values, cached exceptions and keys that name one of our classes whose module has moved after 0.12.0."""

import copy
import importlib
import inspect
import pickle
import typing

import httpx
import pytest
from rig import settled
from rig.releases import LAST, PRESENT, ROOT, V0_2, V0_12, python, since

import peerage
from peerage._base import moved
from peerage._errors import errors

pytestmark = pytest.mark.timeout(600)

BOTH_WAYS = [*((release, PRESENT) for release in since(V0_12)), (PRESENT, LAST)]
EXPORTED = [name for name in (*peerage.__all__, "Turn") if name[0].isupper()]
LIVE = [(LAST, PRESENT), (PRESENT, LAST)]
FILES_OF = {"_blank": ["unsendable"], "_parts_of": ["of_httpx", "of_requests", "of_urllib"]}


@pytest.fixture
def env(peer_env, tmp_path):
    return peer_env(PEER_STATE_DIR=tmp_path / "state", PYTHONPATH=tmp_path)


RECORDS = """
import peerage
peers = peerage.get_peers().start()
cache = peerage.cache("c", ttl=3600, pickle=True)
function = cache.cached(name="f")(lambda: 1)
"""
WRITES_RECORDS = """
function()
values = {
    "info": function.cache_info(), "place": peers.explain(function), "member": peers.members()[0],
    "report": cache.clear(), "key": function.key(), "loaded": [peerage.Loaded("text", ttl=5)],
    "taken": peerage.counter("visits").take("ann", 10, 3), "lost": peerage.LeaseLost("gone"),
    "remote": peerage.RemoteLoadError("text", "shop.Missing"),
}
cache.set_many(values)
cache.set("large", [bytes(LARGE), values["report"]])
"""
SHOWS_RECORDS = """
for name, value in sorted(values.items()):
    print(name, type(value).__name__, value[0].value if name == "loaded" else repr(value))
"""
READS_RECORDS = """
values = cache.get_many("info place member report key loaded taken lost remote".split())
assert cache.get("large") == [bytes(LARGE), values["report"]]
"""


@pytest.mark.parametrize(("writer", "reader"), [*((release, PRESENT) for release in since(V0_2)), (PRESENT, LAST)])
def test_set_values_with_our_records_open(writer, reader, recorded, run, env):
    records = f"LARGE = {2 << 20 if recorded.is_live else 20}{RECORDS}"  # encrypted files can't be compressed
    written = recorded(lambda: run(writer, records + WRITES_RECORDS + SHOWS_RECORDS, env))
    read = run(reader, records + READS_RECORDS + SHOWS_RECORDS, env)
    assert "taken Taken Taken(True, total=3)" in read
    assert [line.split("(")[0] for line in read.splitlines()] == [line.split("(")[0] for line in written.splitlines()]
    if writer in since(V0_12) or writer == PRESENT:  # earlier records had fewer fields
        assert read == written


ROWS = """
import copy, peerage, sqlalchemy as sa
peerage.get_peers().start()
cache, pickled = peerage.cache("c", ttl=3600), peerage.cache("p", ttl=3600, pickle=True)
price = sa.literal(5).label("price")

@cache.cached(name="row")
def row():
    with sa.create_engine("sqlite://").connect() as db:
        return db.execute(sa.select(price)).one()
"""


@pytest.mark.same_python
@pytest.mark.parametrize(("writer", "reader"), BOTH_WAYS)
def test_a_set_value_with_the_row_of_a_hit_opens(writer, reader, recorded, run, env):
    writes = "row(); hit = row(); pickled.set('rows', [hit, hit._mapping]); copy.copy(hit)._mapping[price]"
    recorded(lambda: run(writer, ROWS + writes, env))
    said = run(reader, ROWS + "row, mapping = pickled.get('rows'); print(row, row.price, dict(mapping))", env)
    assert said == "(5,) 5 {'price': 5}\n"


REGION = """
from dogpile.cache import make_region
region = make_region().configure("peerage")
"""


@pytest.mark.same_python
@pytest.mark.parametrize(("writer", "reader"), BOTH_WAYS)
def test_a_value_that_dogpile_has_pickled_opens(writer, reader, recorded, run, env):
    recorded(lambda: run(writer, ROWS + REGION + "row(); region.set('k', [row(), row.key()])", env))
    said = run(reader, ROWS + REGION + "found, key = region.get('k'); print(found, key == row.key())", env)
    assert said == "(5,) True\n"


@pytest.mark.parametrize(("writer", "reader"), BOTH_WAYS)
def test_a_set_value_with_our_functions_opens(writer, reader, recorded, run, env):
    functions = "[getattr(peerage, name) for name in sorted(peerage.__all__) if name[0].islower()]"
    recorded(lambda: run(writer, RECORDS + f"cache.set('functions', {functions})", env))
    assert run(reader, RECORDS + f"print(cache.get('functions') == {functions})", env) == "True\n"


REQUESTS = """
import urllib.request, httpx, peerage, requests
peerage.get_peers().start()
cache, url = peerage.cache("c", ttl=3600, pickle=True), "http://127.0.0.1:1/"
"""
WRITES_REQUESTS = """
import importlib
errors = importlib.import_module(peerage.RemoteLoadError.__init__.__module__)
originals = httpx.Request("PUT", url, content=b"x"), requests.Request("PUT", url, data=b"x").prepare()
cache.set("copies", [errors.rebuild(errors.encode(Exception(each))).args[0] for each in originals])
"""
READS_REQUESTS = """
for request, guarded in zip(cache.get("copies"), ["stream", "hooks"], strict=True):
    try:
        getattr(request, guarded)
    except peerage.UnsupportedError:
        print(request.method, "is refused")
"""


@pytest.mark.parametrize(("writer", "reader"), BOTH_WAYS)
def test_a_set_value_with_the_copy_of_a_request_opens_and_stays_unsendable(writer, reader, recorded, run, env):
    recorded(lambda: run(writer, REQUESTS + WRITES_REQUESTS, env))
    assert run(reader, REQUESTS + READS_REQUESTS, env) == "PUT is refused\n" * 2


MOVED = f"""{ROWS}
import pickle, urllib.request, httpx, requests
from peerage._errors import errors
url = "http://127.0.0.1:1/"
"""
MAKES_MOVED = """
originals = [httpx.Request("PUT", url, content=b"x"), requests.Request("PUT", url, data=b"x")]
originals.append(urllib.request.Request(url, b"x"))
row()
values = [row(), peerage.get_peers().explain(row), *errors.rebuild(errors.encode(Exception(*originals))).args]
"""
SHOWS_MOVED = """
found, place, *copies = values
print(found.price, [type(each).__name__ for each in place.workers])
for request, guarded in zip(copies, ["stream", "hooks", "type"], strict=True):
    try:
        getattr(request, guarded)
    except peerage.UnsupportedError:
        print("refused")
"""
SHOWN = "5 ['Worker']\n" + "refused\n" * 3


@pytest.mark.parametrize(("writer", "reader"), LIVE)
def test_a_set_value_with_each_moved_class_opens_in_the_other_release(writer, reader, run, env):
    run(writer, MOVED + MAKES_MOVED + "pickled.set('values', values)", env)
    assert run(reader, MOVED + "values = pickled.get('values')" + SHOWS_MOVED, env) == SHOWN


@pytest.mark.parametrize("reader", [LAST, PRESENT])
def test_a_pickle_that_the_application_has_made_needs_no_reader_of_ours(reader, run, env):
    made = run(PRESENT, MOVED + MAKES_MOVED + "print([pickle.dumps(values, protocol) for protocol in (2, 5)])", env)
    code = f"import pickle, peerage\nfor values in map(pickle.loads, {made}): exec({SHOWS_MOVED!r})"
    assert run(reader, code, env) == SHOWN * 2


SERVICE = """
import dataclasses, peerage.http

@dataclasses.dataclass
class Service:
    def __init__(self, held):
        self.held = held
"""
HOLDS = """
row()
worker = peerage.get_peers().explain(row).workers[0]._replace(age_s=0.0, ttl_s=None)
upstream = peerage.http.upstream(url, cache, ttl=5)
keyed = cache.cached(name="keyed")(lambda argument: None)
for argument in worker, *map(Service, (worker, row(), row()._mapping, upstream)):
    print(keyed.key(argument))
"""


def test_a_key_that_names_a_moved_class_is_that_of_the_last_release(run, env):
    former, present = (run(release, MOVED + SERVICE + HOLDS, env).splitlines() for release in (LAST, PRESENT))
    assert len(set(present)) == 5
    assert present == former


SHIELDED = """
service = Service(peerage.http.shield(requests.Session(), cache))
said = cache.cached(name="said")(lambda service: text)
"""


@pytest.mark.parametrize(("first", "second"), LIVE)
def test_an_invalidation_reaches_a_key_whose_digest_covers_our_own_objects(first, second, run, env):
    code = MOVED + SERVICE + SHIELDED
    assert run(first, code + "text = 'old'; print(said(service))", env) == "old\n"
    run(second, code + "said.invalidate(service)", env)
    assert run(first, code + "text = 'new'; print(said(service))", env) == "new\n"


@pytest.mark.quick
@pytest.mark.parametrize("duplicate", [copy.copy, copy.deepcopy, lambda value: pickle.loads(pickle.dumps(value))])
def test_the_copy_of_a_request_can_be_copied_again(duplicate):
    error = Exception(httpx.Request("PUT", "http://127.0.0.1:1/", content=b"x"))
    request = duplicate(duplicate(errors.rebuild(errors.encode(error)).args[0]))
    with pytest.raises(peerage.UnsupportedError, match="can't be sent"):
        request.stream  # noqa: B018


SHOP = """
import dataclasses, peerage
peerage.get_peers().start()
cache, report, ran = peerage.cache("c", ttl=3600), peerage.cache("other").clear(), []
assert peerage.LeaseLost  # 0.12.0 rebuilds only classes that it has imported

@dataclasses.dataclass
class Service:
    def __post_init__(self):
        self.held = cache, peerage.get_peers(), peerage.Tls(), peerage.counter("visits")

@cache.cached
def annotated() -> peerage.Report:
    ran.append("annotated")
    return report

@cache.cached
def configured() -> list[peerage.Tls]:
    ran.append("configured")
    return [peerage.Tls()]

@cache.cached
def unannotated():
    ran.append("unannotated")
    return [report]

@cache.cached
def keyed(argument):
    ran.append("keyed")

@cache.cached(negative_ttl=3600)
def failing(is_nested):
    ran.append("failing")
    raise KeyError(peerage.LeaseLost("gone")) if is_nested else peerage.LeaseLost("gone")

def call_all():
    assert [type(annotated()), type(unannotated()[0])] == [peerage.Report] * 2 and configured() == [peerage.Tls()]
    for argument in peerage.Report([], [], True), peerage.Tls(), peerage.LeaseLost, Service():
        keyed(argument)
    print(*ran)

def fail():
    for is_nested in False, True:
        try:
            failing(is_nested)
        except Exception as error:
            assert type(error.args[0] if is_nested else error) is peerage.LeaseLost
    return ran
"""


@pytest.mark.parametrize(("writer", "reader"), BOTH_WAYS)
def test_results_and_keys_with_our_classes_stay_hits(writer, reader, recorded, run, env, tmp_path):
    (tmp_path / "shop.py").write_text(SHOP)
    assert len(recorded(lambda: run(writer, "import shop; shop.call_all()", env)).split()) == 7
    assert run(reader, "import shop; shop.call_all()", env).split() == []


@pytest.mark.parametrize(("first", "second"), LIVE)
def test_our_kept_exceptions_reach_the_other_release(first, second, worker, tmp_path):
    (tmp_path / "shop.py").write_text(
        SHOP.replace("peerage.get_peers()", "peers").replace("peerage.cache", "peers.cache")
    )
    code = "import builtins, peer_worker; builtins.peers = peer_worker.peers; import shop; peer_worker.main(vars(shop))"
    path = f"{tmp_path}:{ROOT}/tests/support"
    workers = settled([worker(python(release, code), PYTHONPATH=path) for release in (first, second)])
    assert [each("fail") for each in workers] == [["failing"] * 2, []]


@pytest.mark.parametrize("writer", [V0_12])
def test_the_table_has_each_class_that_0_12_exports(writer, recorded, run, env):
    code = f"import peerage\nfor n in {EXPORTED}: print(n, getattr(peerage, n, peerage.Error).__module__)"
    said = recorded(lambda: run(writer, code, env))
    for name, module in map(str.split, said.splitlines()):
        assert moved.present_module(module, name) == "peerage"
        assert moved.stored_module(getattr(peerage, name)) == module


@pytest.mark.quick
def test_each_name_of_the_table_is_where_the_table_says():
    for _, module, names in moved.MOVES:
        for name in names.split():
            homes = [module]
            if module.endswith("*"):
                homes = [module.replace("*", file) for file in FILES_OF[name]]
            assert [getattr(importlib.import_module(home), name).__module__ for home in homes] == homes


@pytest.mark.quick
@pytest.mark.parametrize("name", EXPORTED)
def test_an_exported_class_belongs_to_the_package_and_has_readable_hints(name):
    cls = getattr(peerage, name)
    assert cls.__module__ == "peerage"
    if own := inspect.get_annotations(cls):
        assert typing.get_type_hints(cls).keys() >= own.keys()


@pytest.mark.quick
@pytest.mark.parametrize("protocol", range(pickle.HIGHEST_PROTOCOL + 1))
@pytest.mark.parametrize("is_added", [False, True])
def test_a_taken_can_be_unpickled(is_added, protocol):
    taken = pickle.loads(pickle.dumps(peerage.Taken(is_added, 7), protocol))
    assert (type(taken), bool(taken), taken.total) == (peerage.Taken, is_added, 7)
