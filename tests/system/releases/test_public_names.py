"""Each name that the user docs of the last release show exists, and each documented call fits its signature."""

import ast
import functools
import importlib
import inspect
import re
import types
from pathlib import Path

import pytest
from rig import output_of
from rig.releases import ROOT

import peerage
from peerage import health, http, metrics
from peerage._cli import cli
from peerage._config import environment
from peerage._monitoring.diagnosis import series
from peerage.http._file import tables

LINES = Path(__file__).with_name("public_names.txt").read_text().splitlines()
TEXTS = {}
for line in LINES:
    if not line.startswith("#"):
        kind, text = line.split(" ", 1)
        TEXTS.setdefault(kind, []).append(text)


def lost(kind, holds):
    """Return the texts of this kind for which `holds` is false."""
    return [text for text in TEXTS[kind] if not holds(text)]


@pytest.fixture
def find(peers):
    """find(path) -> what a path of public_names.txt stands for."""
    cache = peers.cache("names", ttl=60)
    function = cache.cached(name="one")(lambda number: number)
    call = types.SimpleNamespace(method="GET", url="https://names.example/", headers=[], body=b"")
    made = {
        "@function": function,
        "@many": cache.cached_many(name="many")(lambda ids: {}),
        "@hit": function.lookup(1),
        "@place": peers.explain(function, 1),
        "@remote_error": peerage.RemoteLoadError("text"),
        "@request": http.RequestView(call),
        "@response": http.ResponseView(call, 200, [], b""),
        "@taken": peers.counter("names").take("key", 1),
        "@turn": peers.throttle("names", quota="10/s").turn(),
    }

    def find(path):
        home, _, names = path.partition(":")
        start = made[home] if home in made else importlib.import_module(home)
        return functools.reduce(getattr, filter(None, names.split(".")), start)

    return find


def misfits(documented, thing, *, is_method):
    """Yield each reason why a call that follows the documented parameters would fail or change its meaning."""
    old = ast.parse(f"def call({documented}): ...").body[0].args
    signature = inspect.signature(thing)
    signature = signature.replace(parameters=list(signature.parameters.values())[is_method:])
    positional = [*old.posonlyargs, *old.args]
    defaults = dict(zip(reversed(positional), reversed(old.defaults), strict=False))
    defaults |= {each: default for each, default in zip(old.kwonlyargs, old.kw_defaults, strict=True) if default}

    # Each parameter is passed its own name: all by position, all by keyword, and only the required ones.
    for by_position, by_keyword in [
        (positional, old.kwonlyargs),
        (old.posonlyargs, [*old.args, *old.kwonlyargs]),
        (
            [each for each in positional if each not in defaults],
            [each for each in old.kwonlyargs if each not in defaults],
        ),
    ]:
        try:
            bound = signature.bind(*(each.arg for each in by_position), **{each.arg: each.arg for each in by_keyword})
        except TypeError as error:
            yield str(error)
            return
        named = [each.arg for each in (*by_position, *by_keyword) if each not in old.posonlyargs]
        yield from (f"{name} has moved" for name in named if bound.arguments.get(name) != name)

    for each, default in defaults.items():
        value = ast.literal_eval(default)
        if value is not ... and each.arg in signature.parameters and signature.parameters[each.arg].default != value:
            yield f"{each.arg} has another default"
    kinds = {parameter.kind for parameter in signature.parameters.values()}
    for rest, kind in (old.vararg, inspect.Parameter.VAR_POSITIONAL), (old.kwarg, inspect.Parameter.VAR_KEYWORD):
        if rest and kind not in kinds:
            yield f"{rest.arg} is gone"


def test_documented_calls_fit(find):
    found = {}
    for text in TEXTS["call"]:
        path, documented = re.fullmatch(r"(.*?)\((.*)\)", text).groups()
        owner, _, name = path.rpartition(".")
        is_method = ":" in owner and inspect.isfunction(inspect.getattr_static(find(owner), name))
        found[path] = list(misfits(documented, find(path), is_method=is_method))
    assert {path: faults for path, faults in found.items() if faults} == {}


@pytest.mark.parametrize(
    "changed",
    [
        lambda key: None,
        lambda key, *, channel: None,
        lambda key, *, channel="": None,
        lambda new=None, key=None, *, channel=None: None,
        lambda key, *, new, channel=None: None,
    ],
    ids=["removed", "required", "another default", "moved", "new and required"],
)
def test_the_check_finds_a_changed_parameter(changed):
    assert list(misfits("key, *, channel=None", changed, is_method=False))
    assert not list(misfits("key, *, channel=None", lambda key, new=1, *, channel=None: None, is_method=False))


def test_names_resolve(find):
    for path in TEXTS["name"]:
        find(path)  # this raises if the name is gone
    assert lost("star", lambda name: name in peerage.__all__) == []
    assert output_of("-c", f"import peerage; {', '.join(TEXTS['lazy'])}; print('found')") == "found\n"


def test_classes_keep_their_bases_fields_and_attributes(find):
    def has_fields(text):
        path, *fields = text.split()
        return list(find(path)._fields) == fields

    def is_set_or_declared(text):
        path, _, name = text.rpartition(".")
        cls = find(path)
        return hasattr(cls, name) or name in inspect.get_annotations(cls) or name in cls.__init__.__code__.co_names

    assert lost("base", lambda text: issubclass(*map(find, text.split()))) == []
    assert lost("fields", has_fields) == []
    assert lost("attribute", is_set_or_declared) == []


def test_options_and_settings_are_still_read():
    assert lost("option", lambda name: name in peerage.Options.__annotations__) == []
    for variable, keyword in map(str.split, TEXTS["setting"]):
        # If peerage still reads a setting, it refuses a value of the wrong type.
        with pytest.raises(peerage.SettingError):
            peerage.Peers(**{keyword: object()})
        with pytest.raises(peerage.SettingError):
            peerage.Peers.from_env({variable: object()})
    sources = "".join(file.read_text() for file in (ROOT / "python/peerage").rglob("*.py"))
    assert lost("django_setting", lambda name: f'"{name}"' in sources) == []


def test_acknowledge_takes_its_inputs(peers):
    # This raises for an unknown acknowledgement.
    peers.cache("names", ttl=60, tables=True, acknowledge=TEXTS["acknowledgement"])


def test_the_file_of_upstreams_keeps_its_variable_and_its_switch():
    assert TEXTS["startup_variable"] == [environment.STARTUP_VARIABLE]
    assert lost("upstreams_file", lambda text: tables.parse(text).observes) == []


def test_upstream_takes_the_options_of_a_throttle_as_a_dict(peers):
    limits = {"concurrency": 1, "rate": "1/s", "burst": 1, "quota": "1/s", "wait": 1, "failures": 1, "rest": 1}
    given = {name: limits[name] for name in TEXTS["throttle_option"]}
    with http.upstream("https://names.example", peers.cache("names"), throttle=given) as handle:
        assert handle.origin == "https://names.example"


def test_figures_keep_their_names(peers):
    peers.cache("names", ttl=60).cached(name="one")(lambda: 1)()
    with (throttle := peers.throttle("names", quota="10/s")):
        pass
    for kind, names in {
        "statistic": peers.stats(),
        "throttle_statistic": throttle.stats(),
        "health": health.health(peers),
        "metric": re.findall(r"^peerage_\w+", metrics.text(peers), re.M),
    }.items():
        assert set(TEXTS[kind]) - set(names) == set(), kind


def test_metrics_that_need_an_origin_or_a_failure_keep_their_names():
    names = {f"{name}_total" if metric.is_counter else name for name, metric in series.METRICS.items()}
    assert lost("function_metric", lambda name: name in names) == []


def test_commands_keep_their_flags(capsys):
    for command, *flags in map(str.split, TEXTS["command"]):
        with pytest.raises(SystemExit, match="0"):
            cli.parser().parse_args([command, "--help"])
        assert set(flags) - set(re.findall(r"--[\w-]+", capsys.readouterr().out)) == set(), command


def test_files_extras_and_entry_points_stay():
    def has_file(text):
        name, *flags = text.split()
        return (ROOT / name).is_file() and all(flag in (ROOT / name).read_text() for flag in flags)

    project = (ROOT / "pyproject.toml").read_text()
    assert lost("project", lambda start: f"\n{start}" in project) == []
    assert lost("file", has_file) == []


def test_limits_finds_our_storage():
    ours = importlib.import_module("peerage.integrations.limits").PeerageStorage
    schemes = importlib.import_module("limits.storage").SCHEMES
    assert lost("limits_scheme", lambda url: schemes.get(url.removesuffix("://")) is ours) == []


def test_each_kind_of_line_has_a_check():
    source = Path(__file__).read_text()
    assert [kind for kind in TEXTS if not re.search(rf"[\"']{kind}[\"']", source)] == []
