"""Lists all that the judges tolerate. Each exemption quotes the manual, and a test checks each quote."""

import dataclasses
from collections.abc import Callable

from crossing import model
from crossing.model import Outcome, Request

LAG_S = 5  # what the manual's "briefly" may mean on a busy machine

QUOTES: list[tuple[list[Callable], str, str]] = []
# The kinds of exemptions. Each is a list of functions whose first argument is the fleet.
AVOIDED: list[Callable] = []  # each returns the request to send in place of a random one
MAY_MISS: list[Callable] = []  # each returns whether a reader may miss a write that it would see without a cache
UNJUDGED: list[Callable] = []  # each returns whether an outcome may be wrong in any way
MAY_COST_MORE: list[Callable] = []  # each returns whether a request may cost more than on the last release


def exemption(kind: list[Callable], page: str, quote: str) -> Callable:
    QUOTES.append((kind, page, quote))
    return kind.append


def applies(kind: list[Callable], *arguments: object) -> bool:
    return any(exempts(*arguments) for exempts in kind)


def within_limits(fleet, request: Request) -> Request:
    for adapt in AVOIDED:
        request = adapt(fleet, request)
    return request


@exemption(
    AVOIDED, "data/transactions-and-rows.md", "without the peer layer, are not told of each other's invalidations"
)
def each_tenant_has_one_process_with_redis_alone(fleet, request: Request) -> Request:
    if fleet.configuration.process != "redis_alone":
        return request
    return dataclasses.replace(request, process=list(model.SHOPS).index(request.tenant))


@exemption(AVOIDED, "operate/upgrade.md", "only the [guarantees](../concepts/guarantees.md) of the older release hold")
def old_worker_serves_one_request_at_a_time(fleet, request: Request) -> Request:
    if fleet.roles[request.process] != "old_worker":
        return request
    return dataclasses.replace(request, lane=0)


@exemption(
    AVOIDED,
    "data/transactions-and-rows.md",
    "the function runs in the caller's transaction, and raises",
)
def around_must_not_close_a_writers_session(fleet, request: Request) -> Request:
    has_locked_all = request.caller == "has_locked" and fleet.configuration.driver == "sqlite"
    if request.function == "closing_at_owner" and (
        request.caller in ("has_written", "has_unflushed") or has_locked_all
    ):
        return dataclasses.replace(request, function="at_owner")
    return request


@exemption(UNJUDGED, "operate/upgrade.md", "only the [guarantees](../concepts/guarantees.md) of the older release hold")
def old_worker_has_its_own_faults(_fleet, outcome: Outcome) -> bool:
    return outcome.role == "old_worker"


@exemption(UNJUDGED, "shield/functions.md", "If the function raises, all waiting callers get that exception")
def owner_has_lost_its_connection(fleet, outcome: Outcome) -> bool:
    is_at_owner = outcome.request.function.endswith("at_owner")
    return fleet.configuration.event == "lost_connection" and is_at_owner and outcome.is_database_error


@exemption(
    UNJUDGED,
    "shield/functions.md",
    "If the second run fails too, all callers that still wait get the second exception.",
)
def two_other_callers_have_lost_their_connections(fleet, outcome: Outcome) -> bool:
    if fleet.configuration.event != "lost_connection" or not outcome.is_database_error:
        return False
    others = [each for each in fleet.outcomes if each is not outcome and each.error]
    return sum(each.began < outcome.ended and outcome.began < each.ended for each in others) >= 2


@exemption(MAY_MISS, "shield/functions.md", "A function with `at_owner=True` has no access to the caller's request")
def owner_is_outside_the_callers_transaction(_fleet, reader: Outcome, writer: Outcome) -> bool:
    return reader is writer and reader.request.function.endswith("at_owner")


@exemption(MAY_MISS, "data/transactions-and-rows.md", "The function lacks `tables=True`")
def tags_ignore_locks(fleet, reader: Outcome, writer: Outcome) -> bool:
    return fleet.configuration.following == "tags" and reader is not writer and reader.began < writer.ended


@exemption(MAY_MISS, "data/transactions-and-rows.md", "may lack a commit that has just happened")
def function_ignores_locks(_fleet, reader: Outcome, writer: Outcome) -> bool:
    return reader.request.function == "ignoring_locks" and reader is not writer and reader.began < writer.ended


@exemption(MAY_MISS, "operate/restarts.md", "a guest's local copy of a value may briefly be out of date")
def guest_hears_late(fleet, reader: Outcome, writer: Outcome) -> bool:
    respects_locks = fleet.configuration.following != "tags" and reader.request.function != "ignoring_locks"
    if respects_locks and reader.request.caller in ("has_locked", "has_written"):
        return False
    return reader.role == "guest" and writer.role != "guest" and reader.began < writer.ended + LAG_S
