"""Adding the option `failed` keeps the stored responses that it accepts."""

import time

import pytest
from rig.shielded import status_of

from peerage._cache import asking
from peerage._node.writes import Change, Verb
from peerage.http._caching import adoption

BRIEF_S = 0.05


def is_error(response):
    return response.content == b"error"


@pytest.fixture
def answers():
    """Map each path to the upstream's status and body."""
    return {"/good": (200, "good"), "/bad": (200, "error")}


@pytest.fixture
def upstream(site, answers):
    return site.upstream(lambda visit: (answers[visit.path][0], {}, answers[visit.path][1]))


def test_a_good_response_stays_until_a_write_and_a_stored_error_goes(site, upstream, answers):
    before = site.client(ttl=600)
    for path in answers:
        before.get(upstream.url + path)
    answers.update({"/good": (200, "newer"), "/bad": (200, "mended")})
    after = site.client(1, ttl=600, failed=is_error)
    assert [after.get(upstream.url + path).text for path in [*answers] * 2] == ["good", "mended"] * 2
    after.request("PUT", upstream.url + "/good")
    assert (after.get(upstream.url + "/good").text, upstream.count()) == ("newer", 4)


def test_an_expired_response_still_hides_a_declared_failure(site, upstream, answers):
    site.client(ttl=BRIEF_S, stale=600).get(upstream.url + "/good")
    time.sleep(2 * BRIEF_S)
    answers["/good"] = 200, "error"
    response = site.client(1, ttl=BRIEF_S, stale=600, failed=is_error).get(upstream.url + "/good")
    assert response.text == "good" and "stale-if-error" in status_of(response)


@pytest.mark.parametrize("headers", [{}, {"Cache-Control": "no-cache"}], ids=["plain", "no-cache"])
def test_a_response_does_not_come_back_after_a_403(site, upstream, answers, headers, monkeypatch):
    keys = []
    take = adoption.take_unjudged
    monkeypatch.setattr(adoption, "take_unjudged", lambda *read: keys.append(read[1].key) or take(*read))
    url = upstream.url + "/good"
    site.client(ttl=BRIEF_S, stale=600).get(url)
    time.sleep(2 * BRIEF_S)
    after = site.client(1, ttl=BRIEF_S, stale=600, failed=is_error)
    answers["/good"] = 403, "forbidden"
    assert after.get(url, headers=headers).status_code == 403
    asking.change(site.nodes[0]._node, Change(Verb.DELETE, [(keys[0], b"")]))  # as if the 403 had expired
    answers["/good"] = 500, "down"
    assert after.get(url).status_code == 500 and len(keys) == 2
