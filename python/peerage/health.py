"""The state of the peer layer, for a worker's readiness endpoint.

A worker without peers, or without its Redis, still answers requests: it loads for itself. So it stays ready.
If a load balancer removed such workers, a lost network link would become an outage. A worker is always
ready, except before its start and while it closes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .peers import Peers

REDIS = ("unused", "connecting", "there", "away", "unsupported", "unsupported")      # by redis_state
REDIS_NOTES = {
    3: "Redis does not answer: this worker goes on without it",
    4: "Redis is not used: it is a Redis Cluster, which peerage does not support",
    5: "Redis is not used: it is a Sentinel, which needs redis+sentinel://host:port/service",
}


def health(peers: Peers) -> dict[str, Any]:
    """A dict for JSON: `ready`, `state`, `settled` (this worker has finished joining), `members` (live ones,
    with itself), `joining` (members that own nothing yet, as far as this worker has heard), `alone`, `redis`,
    and `notes` for people. It starts the node if need be, and does not wait for it."""
    if peers.enabled and peers.state == "new":
        peers._node.start_soon()        # a worker that is not ready may get no request that would
    stats = peers.stats()
    state = stats["state"]
    redis = REDIS[int(stats["redis_state"])]
    live = [m for m in peers.members() if not m.observer]
    members = len(live)
    alone = peers.enabled and members <= 1
    notes = []
    if not peers.enabled:
        notes.append("the peer layer is off: this worker works alone")
    elif state == "conflict":
        notes.append("another node has this node's address: this worker works alone")
    elif alone:
        notes.append("no peer is known: this worker loads every key itself")
    if note := REDIS_NOTES.get(int(stats["redis_state"])):
        notes.append(note)
    return {
        "ready": not peers.enabled or state not in ("new", "draining", "closed"),
        "state": state,
        "settled": state not in ("new", "discovering", "joining"),
        "members": members,
        "joining": sum(m.joining for m in live),
        "warming": sum(m.joining for m in live),        # its name in 12028b4
        "alone": alone,
        "redis": redis,
        "notes": notes,
    }
