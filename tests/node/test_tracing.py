"""OpenTelemetry's own SDK, with its exporters in memory, sees what peerage does."""

import subprocess
import sys

import pytest

import peerage
import peerage.testing
from peerage._monitoring.help_texts import TEXTS


@pytest.fixture(scope="module")
def telemetry():
    """The exporter of spans and the reader of metrics. A process can set them once. Afterwards, peerage finds no
    OpenTelemetry any more, so the other tests run without."""
    pytest.importorskip("opentelemetry.sdk")
    from opentelemetry import metrics, trace
    from opentelemetry.sdk.metrics import MeterProvider
    from opentelemetry.sdk.metrics.export import InMemoryMetricReader
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import SimpleSpanProcessor
    from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

    exporter, reader = InMemorySpanExporter(), InMemoryMetricReader()
    provider = TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    trace.set_tracer_provider(provider)
    metrics.set_meter_provider(MeterProvider([reader]))
    yield exporter, reader
    for name in [name for name in sys.modules if name.startswith("opentelemetry")]:
        del sys.modules[name]


def span(name):
    from opentelemetry import trace

    return trace.get_tracer("shop").start_as_current_span(name)


def price(number):
    with span("SELECT"):
        return number * 2


async def aprice(number):
    return price(number)


def lineage(spans, name):
    """The names from this span up to the root of its trace."""
    by_id = {one.context.span_id: one for one in spans}
    at = next(one for one in spans if one.name == name)
    found = [at.name]
    while at.parent is not None:
        at = by_id[at.parent.span_id]
        found.append(at.name)
    return found


def requested(exporter, ask):
    exporter.clear()
    with span("GET /price"):
        ask()
    return exporter.get_finished_spans()


def test_one_trace_goes_from_a_request_through_the_owner_to_the_load(telemetry):
    exporter, _ = telemetry
    with peerage.testing.fleet(2, timeout=10) as (caller, owner):
        functions = [one.cache("prices").cached(name="price", at_owner=True)(price) for one in (caller, owner)]
        theirs = next(n for n in range(100) if caller.owner(functions[0].key(n)).address == owner.address)
        spans = requested(exporter, lambda: functions[0](theirs))
        assert owner.stats()["loads"] == 1 and caller.stats()["loads"] == 0
    name = f"{__name__}.price"
    assert lineage(spans, "SELECT") == ["SELECT", f"run {name}", f"get {name}", "GET /price"]
    assert len({one.context.trace_id for one in spans}) == 1
    asked = next(one for one in spans if one.name == f"get {name}")
    assert asked.attributes == {"peerage.cache": "prices", "code.function.name": name, "peerage.answer": "load"}
    assert str(theirs) not in "".join(one.name for one in spans)


def test_a_function_that_runs_for_its_caller_belongs_to_the_request(telemetry, peers):
    exporter, _ = telemetry
    function = peers.cache("prices").cached(price)
    spans = requested(exporter, lambda: function(1))
    assert lineage(spans, "SELECT")[1:] == [f"run {__name__}.price", f"get {__name__}.price", "GET /price"]
    assert [one.name for one in requested(exporter, lambda: function(1))] == ["GET /price"]     # a local hit


def test_a_failed_run_is_an_error_of_its_span(telemetry, peers):
    exporter, _ = telemetry

    @peers.cache("prices").cached
    def fails():
        raise LookupError("no price")

    def ask():
        with pytest.raises(LookupError):
            fails()

    run = next(one for one in requested(exporter, ask) if one.name.startswith("run "))
    assert not run.status.is_ok and run.events[0].attributes["exception.type"] == "LookupError"


def test_a_span_shows_no_password(telemetry, peers):
    exporter, _ = telemetry
    secret = "hunter" + "2"

    @peers.cache("prices").cached
    def fails():
        raise LookupError(f"https://ann:{secret}@prices.example/ is down") from OSError(f"redis://:{secret}@cache")

    def ask():
        with pytest.raises(LookupError, match=secret):
            fails()

    ours = [one for one in requested(exporter, ask) if one.name != "GET /price"]
    assert len(ours) == 2
    for one in ours:
        assert secret not in one.to_json()
        assert one.status.description == "LookupError: https://prices.example/ is down"
        assert [event.attributes["exception.type"] for event in one.events] == ["LookupError"]


def test_all_statistics_are_metrics_with_a_text(telemetry):
    _, reader = telemetry
    with peerage.Peers() as peers:
        peers.cache("prices").get("key")
        scopes = [scope for resource in reader.get_metrics_data().resource_metrics for scope in resource.scope_metrics]
        found = {metric.name: metric for scope in scopes for metric in scope.metrics}
        assert {name for name in found if not name.startswith("peerage.function.")} == {
            f"peerage.{name}" for name in peers._node.native.stats()}
        assert found["peerage.misses"].description == TEXTS["misses"]
        assert sum(point.value for point in found["peerage.misses"].data.data_points) >= 1


def test_peerage_does_not_import_opentelemetry():
    code = "import peerage, sys; peerage.Peers().cache('c').get('k'); sys.exit('opentelemetry' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code]).returncode == 0
