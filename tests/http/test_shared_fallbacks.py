"""Clients with different options share their stored responses, and no client takes away another's stale fallback."""

import pytest
from rig.shielded import Site

import peerage.testing


@pytest.mark.moves_clock
@pytest.mark.parametrize("asked", [{}, {"Cache-Control": "no-cache"}])
@pytest.mark.parametrize("etags", [0, 1, 9])
@pytest.mark.parametrize("other", [{"ttl": 60}, {"ttl": 60, "stale": 60}, {}])
def test_another_clients_options_end_no_stale_fallback(peers, stack, other, etags, asked):
    def answer(visit):
        return statuses[-1], {"ETag": f'"{visit.number}"'} if visit.number <= etags else {}, ""

    statuses = [200]
    site = stack.enter_context(Site("requests", [peers]))
    url = site.upstream(answer).url
    patient, strict = site.client(ttl=60, stale="1d"), site.client(**other)
    patient.get(url)
    for _ in range(3):
        peerage.testing.advance("2h")
        strict.get(url, headers=asked)
    peerage.testing.advance("2h")
    statuses.append(503)
    assert [client.get(url).status_code for client in (strict, patient)] == [503, 200]
