"""Nodes with the peer layer on."""

import os
import time

import peerage

runs = []


def product(pk):
    runs.append(pk)
    return pk


def start(count, **settings):
    nodes = [peerage.Peers.from_env(os.environ | {"ENABLE_PEERS": "true", "PEER_ROLE": "worker"} | settings).start()
             for _ in range(count)]
    while any(sum(member.owns for member in node.members()) != count or node.stats()["rebalancing"] for node in nodes):
        time.sleep(0.05)
    return nodes


def case_six_versions_side_by_side():
    nodes = start(2)
    functions = [node.cache("api", version=number, ttl="1h").cached(product) for node in nodes for number in range(6)]
    found = [[function(pk) for pk in range(5)] for function in functions * 2]
    for node in nodes:
        node.close(0)
    return found
