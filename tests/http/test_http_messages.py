"""Tests what requests cost a fleet: an unlimited throttle and a 304 send no message, and a write starts no thread."""

import pytest
from rig import until
from rig.shielded import status_of

import peerage.testing

BRIEF_S = 100


def total(site, statistic):
    return sum(node.stats()[statistic] for node in site.nodes)


def expire():
    peerage.testing.advance(BRIEF_S)


def brief(state):
    """Return an upstream's handler whose responses expire soon, and which confirms its current version with a 304."""

    def answer(visit):
        headers = {"Cache-Control": f"max-age={BRIEF_S}, stale-if-error=9000", "ETag": f'"{state["version"]}"'}
        if state.get("status"):
            return state["status"], {}, "refused"
        return 304 if visit.headers["If-None-Match"] == headers["ETag"] else 200, headers, state["version"]

    return answer


def test_a_throttle_without_limits_sends_no_message_and_still_pauses_all(site):
    upstream = site.upstream(
        lambda visit: (429, {"Retry-After": "600"}, "") if visit.path == "/busy" else (200, {}, "")
    )
    clients = site.clients(4, limits={})

    def calls_of_a_round():
        before = total(site, "throttles_calls")
        assert [client.request("POST", upstream.url).status_code for client in clients * 3] == [200] * 12
        return total(site, "throttles_calls") - before

    until(lambda: calls_of_a_round() == 0)
    assert clients[0].get(upstream.url + "/busy").status_code == 429
    assert [status_of(client.get(upstream.url + "/busy")) for client in clients] == ["detail=paused"] * 4


@pytest.mark.moves_clock
@pytest.mark.parametrize("site", ["httpx-async", "requests"], indirect=True)
def test_a_304_is_one_load_that_tells_nobody_and_any_other_outcome_ends_the_copies(site):
    state = {"version": 1}
    upstream = site.upstream(brief(state))
    clients = site.clients(4)
    for client in clients:
        client.get(upstream.url)
    for first in range(4):
        expire()
        before = total(site, "deletes_applied"), total(site, "loads")
        answers = [client.get(upstream.url) for client in clients[first:] + clients[:first]]
        loaded, *later = map(status_of, answers)
        assert loaded.startswith("fwd=stale; fwd-status=304")
        # A worker may ask the owner before the result has arrived there, and then waits for it.
        assert all(status.startswith(("hit", "fwd=stale; collapsed")) for status in later)
        assert (total(site, "deletes_applied"), total(site, "loads") - 1) == before

    for client in clients:  # the later clients have missed several 304s
        expire()
        assert "fwd-status=304; stored" in status_of(client.get(upstream.url))
    only_cached = {"Cache-Control": "only-if-cached"}  # such a request does not wait for a result on its way
    until(lambda: all(status_of(client.get(upstream.url, headers=only_cached)).startswith("hit") for client in clients))
    assert upstream.count() == 9

    for old, change in ("1", {"version": 2}), ("2", {"status": 403}):
        expire()
        state.update({"status": 0, **change})
        before = total(site, "deletes_applied")
        clients[0].get(upstream.url)
        assert total(site, "deletes_applied") > before
        state["status"] = 500
        assert old not in [client.get(upstream.url).text for client in clients]
