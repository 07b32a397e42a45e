"""Servers that tests share: Redis, Valkey if it is there, PostgreSQL and MariaDB."""

import shutil

import pytest
from rig import Ports
from rig.arbiters import SERVERS
from rig.mariadb import MariaDB
from rig.postgres import Postgres
from rig.redis_cluster import RedisCluster
from rig.redis_server import RedisServer


@pytest.fixture(scope="session")
def server_ports():
    reserved = Ports()
    yield iter(range(reserved.base, reserved.base + reserved.count))
    reserved.close()


@pytest.fixture(scope="session")
def make_server(server_ports, tmp_path_factory):
    """make_server(kind) -> a server with `url`. It is ended after the tests."""
    made = []

    def make(kind):
        port = next(server_ports)
        if kind == "postgresql":
            made.append(Postgres(port))
        elif kind == "mariadb":
            made.append(MariaDB(port, tmp_path_factory.mktemp(kind)))
        elif kind == "mariadb with users":
            made.append(MariaDB(port, tmp_path_factory.mktemp("users"), has_users=True))
        elif kind == "cluster":
            made.append(own := Ports())
            made.append(RedisCluster(own.base, tmp_path_factory.mktemp(kind)))
        else:
            program = shutil.which(f"{kind}-server")
            made.append(RedisServer(port, tmp_path_factory.mktemp(kind), program=program))
        return made[-1]

    yield make
    for server in made:
        server.close()


@pytest.fixture(scope="session")
def servers(make_server):
    """servers(kind) -> the one that the tests share."""
    shared = {}

    def get(kind):
        if kind not in shared:
            shared[kind] = make_server(kind)
        return shared[kind]

    return get


@pytest.fixture(params=SERVERS)
def server(request, servers):
    return servers(request.param)
