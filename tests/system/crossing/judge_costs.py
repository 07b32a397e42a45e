"""The second judge: do the same requests, in sequence, cost more than on the last release?"""

import dataclasses
from collections import Counter
from collections.abc import Iterator

from crossing import exemptions
from crossing.fleet import Fleet
from crossing.model import Request
from crossing.scenes import Scene

# What a call may cost, as a multiple of its cost on the last release. A caller that is not the owner keeps a copy,
# which doubles the bytes, and the size of a pickle varies a little.
LIMITS = {"runs": 1, "statements": 2, "stored bytes": 2.3}
# These kinds of processes learn of another process's invalidation at no fixed time, so one process gets all requests.
# No write waits for a guest (client-only member), and a process without peers fetches invalidations from Redis after a
# miss, at most once a second.
HEARING_LATE = ("guest", "redis_alone")


def totals(fleet: Fleet) -> dict[str, int]:
    counts = [process("counts") for process in fleet.processes]
    return {
        "runs": sum(each["runs"] for each in counts),
        "statements": fleet.database.statements(),
        "stored bytes": sum(each["stored bytes"] for each in counts),
    }


def measure(fleet: Fleet, scenes: list[Scene]) -> Counter:
    """Send the requests one by one, and return their costs by call and unit, and the hits by function."""
    costs = Counter()

    def send(request: Request, units: list[str]) -> None:
        if exemptions.applies(exemptions.MAY_COST_MORE, fleet, request):
            return  # it would also change the cost of later requests
        request = dataclasses.replace(request, delay_s=0, pause_s=0)
        request = exemptions.within_limits(fleet, request)
        if fleet.configuration.process in HEARING_LATE:
            request = dataclasses.replace(request, process=0)
        before = totals(fleet)
        fleet.send([request])
        after = totals(fleet)
        costs.update({(request.call, unit): after[unit] - before[unit] for unit in units})
        costs[request.function, "hits"] += after["runs"] == before["runs"]

    # Bytes are measured before the first write, because invalidated results are freed at no fixed time.
    for scene in scenes:
        for request in scene.before + scene.after:
            send(request, list(LIMITS))
    for scene in scenes:
        for request in scene.before + scene.rush + scene.after:
            send(request, ["runs", "statements"])
    return costs


def findings(costs: Counter, last_costs: Counter) -> Iterator[str]:
    for (call, unit), cost in costs.items():
        if unit == "hits":
            if not cost:
                yield f"{call} never hits, so this test says nothing about it"
        elif cost > LIMITS[unit] * last_costs[call, unit]:
            yield f"{cost} {unit} for {call}, where the last release has {last_costs[call, unit]}"
