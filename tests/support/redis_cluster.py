"""A Redis Cluster of three shards. It takes twelve ports."""

import contextlib
import itertools

from rig import until
from rig.redis_server import RedisServer

SLOTS = [(0, 5460), (5461, 10922), (10923, 16383)]


class RedisCluster:
    def __init__(self, port, folder, *arguments):
        self.nodes, self._port, self._folder, self._arguments = [], port, folder, arguments
        with contextlib.ExitStack() as on_error:
            on_error.callback(self.close)
            for first, last in SLOTS:
                self._add()("CLUSTER", "ADDSLOTSRANGE", first, last)
            until(
                lambda: all(
                    b"cluster_state:ok" in node("CLUSTER", "INFO") and len(node("CLUSTER", "SLOTS")) == 3
                    for node in self.nodes
                )
            )
            on_error.pop_all()
        self.url = self.nodes[0].url

    def _add(self):
        port = self._port + 2 * len(self.nodes)
        node = RedisServer(
            port,
            self._folder,
            "--cluster-enabled",
            "yes",
            "--cluster-port",
            str(port + 1),
            "--cluster-config-file",
            f"{port}.conf",
            "--dbfilename",
            f"{port}.rdb",
            "--repl-diskless-sync-delay",
            "0",
            *self._arguments,
        )
        self.nodes.append(node)
        node("CLUSTER", "SET-CONFIG-EPOCH", len(self.nodes))
        for other in self.nodes[:-1]:
            node("CLUSTER", "MEET", "127.0.0.1", other.port, other.port + 1)
        return node

    def add_replica(self, primary):
        replica, name = self._add(), primary("CLUSTER", "MYID")
        until(
            lambda: all(
                node("CLUSTER", "MYID") in other("CLUSTER", "NODES")
                for node, other in itertools.permutations(self.nodes, 2)
            )
        )
        replica("CLUSTER", "REPLICATE", name)
        until(lambda: b"master_link_status:up" in replica("INFO"))
        return replica

    def close(self):
        for node in self.nodes:
            node.kill()
