"""The metrics `peerage_function_*`: their values, their labels, and the bound on their number."""

import collections

import pytest
from prometheus_client.parser import text_string_to_metric_families
from rig import output_of, until

import peerage.testing
from peerage import metrics
from peerage._monitoring.diagnosis import series


def scrape(peers):
    """Return {(metric, port, cache, function, cause): value}, as the parser of Prometheus reads the text."""
    text = metrics.text(peers)
    assert text.replace("\n", "").isprintable() and "private" not in text
    samples = [
        sample
        for family in text_string_to_metric_families(text)
        for sample in family.samples
        if sample.name.startswith("peerage_function_")
    ]
    found = {
        (
            sample.name.removeprefix("peerage_function_"),
            *(sample.labels.get(label, "") for label in ("port", "cache", "function", "cause")),
        ): sample.value
        for sample in samples
    }
    assert len(found) == len(samples)
    return found


def total(found, metric):
    return sum(value for (name, *_), value in found.items() if name == metric)


def test_one_scrape_has_the_functions_of_all_workers():
    name = 'a"b\\c\nd}'
    with peerage.testing.fleet(2, timeout=10) as workers:

        def settled():
            """Return the series once both workers have each result. Before that, a call might not count as a hit."""
            found = {labels: value for labels, value in scrape(workers[0]).items() if labels[2] == "shop" and labels[3]}
            return total(found, "entries") == 20 and found

        for worker in workers:
            price = worker.cache("shop").cached(name=name)(lambda number, text: "private" * 1000)
            for number in range(30):
                price(number % 10, "private")
            until(settled)
        price.invalidate(0, "private")
        price(0, "private")
        found = until(settled)
    assert {function for _, _, _, function, _ in found} == {name.replace("\n", "%0A")}
    assert len({port for _, port, *_ in found}) == 2
    assert (total(found, "hits_total"), total(found, "runs_total")) == (50, 11)
    assert total(found, "bytes") > 20 * 7000 and total(found, "run_seconds_total") > 0
    causes = collections.Counter()
    for (*_, cause), value in found.items():
        causes[cause] += value if cause else 0
    assert +causes == {"new": 10, "invalidated": 1}


def test_each_series_begins_at_zero_before_the_first_call(peers):
    price = peers.cache("shop").cached(name="price")(lambda number: number)
    before = scrape(peers)
    price(1), price.invalidate_all(), price(1), price(1)
    after = {labels: value for labels, value in scrape(peers).items() if labels[3] == "price"}
    assert {labels: before.get(labels) for labels in after} == dict.fromkeys(after, 0)
    assert after["misses_total", "", "shop", "price", "invalidated"] == 1


def test_idle_functions_leave_room_for_busy_ones(peers):
    functions = [peers.cache().cached(name=f"f{number}")(lambda: 1) for number in range(series.NAMES_MAX + 10)]
    scrape(peers)
    functions[-1]()
    assert total({labels: value for labels, value in scrape(peers).items() if labels[3] == "f209"}, "runs_total") == 1


def test_10000_names_make_a_bounded_number_of_series_whose_counters_never_fall(peers):
    caches, seen, before = [], set(), {}
    for batch, count in enumerate((300, 700, 9000)):
        for _ in range(count):
            caches.append(peers.cache(f"cache {len(caches)}"))
            for _ in range(1 + batch):  # later names are busier, so a list of the busiest would keep changing
                caches[-1].get_or_load("key", lambda: 1)
        found = scrape(peers)
        assert all(found[labels] >= value for labels, value in before.items() if labels[0].endswith("_total"))
        seen, before = seen | found.keys(), found
    assert len({(cache, function) for _, _, cache, function, _ in seen}) == series.NAMES_MAX + 1
    assert len(seen) <= (series.NAMES_MAX + 1) * 12
    assert total(found, "hits_total") == 700 + 2 * 9000
    assert total(found, "bytes") == pytest.approx(peers.stats()["cache_bytes"], rel=0.15)


WITH_OPENTELEMETRY = """
from opentelemetry import metrics
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader
import peerage

reader = InMemoryMetricReader()
metrics.set_meter_provider(MeterProvider([reader]))

def collect(name, cache="shop"):
    [resource] = reader.get_metrics_data().resource_metrics
    found = {metric.name: metric for scope in resource.scope_metrics for metric in scope.metrics}
    points = found[f"peerage.function.{name}"].data.data_points
    return [point for point in points if not cache or (point.value and point.attributes["peerage.cache"] == cache)]

@peerage.cache("shop").cached(name="price")
def price(number): return number

price(1), price(1)
[hits], [misses] = collect("hits"), collect("misses")
assert (hits.value, hits.attributes["code.function.name"], hits.attributes["peerage.cache"]) == (1, "price", "shop")
assert misses.value == 1 and misses.attributes["peerage.cause"] == "new"
price(1)
assert collect("hits")[0].value == 2 and collect("bytes")[0].value > 0

caches = [peerage.cache(f"cache {number}") for number in range(500)]
for cache in caches:
    cache.get("key")
print(len(collect("hits", cache="")))
"""


def test_opentelemetry_gets_the_same_series():
    pytest.importorskip("opentelemetry.sdk")
    assert int(output_of("-c", WITH_OPENTELEMETRY)) == series.NAMES_MAX + 1
