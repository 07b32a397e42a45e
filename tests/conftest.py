"""Fixtures. Every test gets its own secret, label and ports, and the environment for its nodes. Its processes
are ended after the test.

PEER_ variables of the shell are ignored, so that the tests never join a fleet of the developer.
"""

import compileall
import contextlib
import fcntl
import gc
import itertools
import os
import secrets
import signal
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

import parts
import pytest
from chromium import open_page  # noqa: F401
from rig import PATIENT_S, Ports, Process, Server, Worker, new_fleet, recordings, releases, settled, started
from rig.environment import IS_FREE_THREADED
from rig.recordings import other_time, recorded  # noqa: F401
from rig.redis_server import PROGRAM, RedisServer
from rig.workers import COMMAND

# If a shell runs the tests in the background, SIGINT is ignored. Tests of Ctrl-C need the usual handler.
if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

ROOT = Path(__file__).resolve().parent.parent

# Each HTTP client would spend a tenth of a second on reading the system's certificates, which no test needs.
# This file has a single certificate, whose key was thrown away.
os.environ["SSL_CERT_FILE"] = str(ROOT / "tests/support/authority.pem")


def pytest_addoption(parser):
    parser.addoption("--part", choices=parts.CHOICES, help="only the tests of this part (tests/support/parts.py)")
    parser.addoption("--recordings", choices=recordings.MODES,
                     help="only the tests of recorded releases, in this mode (tests/support/recordings.py)")


def pytest_configure(config):
    if config.getoption("part") in (*parts.GATE, "gate"):
        os.environ[releases.IN_GATE] = "1"


def pytest_ignore_collect(collection_path, config):
    chosen = parts.CHOICES.get(config.getoption("part"))
    if chosen and collection_path.match("test_*.py"):
        return None if any(parts.may_have_tests_of(part, collection_path) for part in chosen) else True
    if chosen and (collection_path / "conftest.py").is_file():  # it may import what only other parts install
        if all(pytest_ignore_collect(file, config) for file in collection_path.rglob("test_*.py")):
            return True
    return None


def pytest_sessionstart():
    """With PYTHONDONTWRITEBYTECODE, each of the tests' processes would compile the package anew."""
    if "PYTEST_XDIST_WORKER" not in os.environ:
        for folder in "python", "tests/support":
            compileall.compile_dir(ROOT / folder, quiet=2)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Imports make little garbage, and looking for it takes a quarter of their time."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.enable()


def pytest_collection_finish():
    """A full garbage collection over all imported frameworks would stall whichever test runs then."""
    gc.collect()
    gc.freeze()


def is_alone(item):
    return item is not None and item.get_closest_marker("alone") is not None


def select(config, items, is_wanted):
    config.hook.pytest_deselected(items=[item for item in items if not is_wanted(item)])
    items[:] = filter(is_wanted, items)


def pytest_collection_modifyitems(config, items):
    """Tests marked `alone` come first. So one process gets them all, and the others wait only once."""
    if chosen := parts.CHOICES.get(config.getoption("part")):
        select(config, items, lambda item: parts.part_of(item) in chosen)
    if config.getoption("recordings"):
        select(config, items, recordings.is_used_by)
    items.sort(key=lambda item: not is_alone(item))


def pytest_runtest_setup(item):
    if IS_FREE_THREADED and item.get_closest_marker("gevent"):
        pytest.skip("gevent has no free-threaded build")


@contextlib.contextmanager
def machine(alone):
    """With pytest -n, several processes run tests at once. A test marked `alone` runs while no other does.
    While it waits, it holds the second lock, so that no other test starts."""
    folder = ROOT / "build"
    folder.mkdir(exist_ok=True)
    with open(folder / "tests.lock", "w") as lock, open(folder / "waiting.lock", "w") as waiting:
        fcntl.flock(waiting, fcntl.LOCK_EX)
        fcntl.flock(lock, fcntl.LOCK_EX if alone else fcntl.LOCK_SH)
        fcntl.flock(waiting, fcntl.LOCK_UN)
        yield


entered = contextlib.ExitStack()
stays = False


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    """Wait before the test, outside of its timeout. No other test runs between two tests marked `alone`."""
    global stays
    if "PYTEST_XDIST_WORKER" not in os.environ:
        return (yield)
    if not stays:
        entered.enter_context(machine(is_alone(item)))
    stays = is_alone(item) and is_alone(nextitem)
    try:
        return (yield)
    finally:
        if not stays:
            entered.close()


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    if pyfuncitem.get_closest_marker("moves_clock") is None or "PEERAGE_TEST_APART" in os.environ:
        return None
    env = {name: value for name, value in os.environ.items() if name != "PYTEST_XDIST_WORKER"}
    # Without a folder of its own, that pytest would remove the folders of earlier runs, which can take minutes.
    with tempfile.TemporaryDirectory() as folder:
        apart = subprocess.run(
            [sys.executable, "-m", "pytest", "-q", "-n0", "-p", "no:cacheprovider", f"--basetemp={folder}",
             pyfuncitem.nodeid],
            cwd=ROOT, env=env | {"PEERAGE_TEST_APART": "1"}, capture_output=True, text=True)  # fmt: skip
    assert apart.returncode == 0, apart.stdout
    return True


def clock_lead_s():
    native = sys.modules.get("peerage._native")
    return native.wall_ms() / 1000 - time.time() if native else 0


@pytest.fixture(autouse=True)
def keeps_the_clock(request):
    """A node whose clock was moved can't join the workers of any later test, so the test that moved it fails."""
    before = clock_lead_s()
    yield
    if request.node.get_closest_marker("moves_clock") is None:
        assert clock_lead_s() < before + 5, "a test that calls advance() needs the marker moves_clock"


@pytest.fixture(autouse=True)
def forgets_the_databases():
    """The engines and schemas of earlier tests would count as the databases of other tenants."""
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    if connections is not None and "settings" in vars(connections):
        for connection in connections.all(initialized_only=True):
            vars(connection).pop("schema_name", None)
    if chosen := sys.modules.get("peerage._databases.keys.chosen_databases"):
        chosen.known.forget()


@pytest.fixture(autouse=True)
def collects_open_transactions():
    """A transaction that an earlier test has dropped stays open until it is collected, and would bypass the cache."""
    if getattr(sys.modules.get("peerage._cache.isolation.databases"), "detours", None):
        gc.collect()


@pytest.fixture(autouse=True)
def reopens_the_default_peers():
    """The end of a lifespan closes every node of its process, also the one that later tests use by default."""
    yield
    default = sys.modules.get("peerage._peers.default")
    if default and default._made and default.get_peers()._node._closed:
        default.configure(**dict.fromkeys(default.get_peers()._node.given))


@pytest.fixture
def caplog(caplog):
    """pytest's caplog, without what other libraries log in threads that earlier tests have left running."""
    older = set(threading.enumerate()) - {threading.current_thread()}

    def is_of_this_test(record):
        return record.name.startswith("peerage") or threading.current_thread() not in older

    caplog.handler.addFilter(is_of_this_test)
    yield caplog
    caplog.handler.removeFilter(is_of_this_test)


@pytest.fixture(scope="session")
def root():
    return ROOT


@pytest.fixture
def secret():
    return secrets.token_hex(32)


@pytest.fixture
def label():
    return "test-" + secrets.token_hex(8)


@pytest.fixture
def ports():
    reserved = Ports()
    yield reserved
    reserved.close()


@pytest.fixture
def base_port(ports):
    return ports.base


@pytest.fixture
def peers():
    """A Peers object without the peer layer."""
    import peerage

    made = peerage.Peers()
    yield made
    made.close()


@pytest.fixture
def cache(peers):
    return peers.cache("c", ttl=60)


def pytest_generate_tests(metafunc):
    """A test marked `both_ways` runs twice: over Unix sockets, as on one host, and over TCP, as between
    hosts."""
    if metafunc.definition.get_closest_marker("both_ways") and "unix_sockets" in metafunc.fixturenames:
        metafunc.parametrize("unix_sockets", ["true", "false"], ids=["unix", "tcp"], indirect=True)


@pytest.fixture
def unix_sockets(request):
    return getattr(request, "param", "true")


@pytest.fixture
def peer_env(request, secret, label, base_port, unix_sockets):
    """peer_env(**changes) -> the environment for a node of this test. A change to None removes the
    variable."""
    env = {"PEER_SECRET": secret, "PEER_LABEL": label, "PEER_PORT_RANGE": 16, "PEER_UNIX_SOCKETS": unix_sockets,
           "PEER_TIMEOUT": PATIENT_S} | recordings.environment_of(request)
    return lambda **changes: new_fleet(base_port, **env | changes)


@pytest.fixture
def stack():
    with contextlib.ExitStack() as made:
        yield made


@pytest.fixture
def spawn(request, tmp_path):
    """spawn(command, env=..., **popen) -> Process. Its output goes to the file `process.log`. After the test
    it is killed, with its children."""
    numbers = itertools.count()

    def start(command, kind=Process, **options):
        log = tmp_path / f"process-{next(numbers)}.log"
        options = {"stderr": subprocess.STDOUT, "start_new_session": True} | options
        process = kind(command, log=log, path=request.path.parent, **options)
        request.addfinalizer(process.close)
        return process

    return start


@pytest.fixture
def serve(peer_env, spawn, ports, tmp_path):
    """serve(command, **changes to the environment) -> Server. It runs in tmp_path, on the next port for the web."""
    free = itertools.count(ports.base + 30, -1)

    def start(command, port=None, **changes):
        port = port or next(free)
        return spawn(command, Server, port=port, env=peer_env(WEB_LISTEN=f"127.0.0.1:{port}", **changes), cwd=tmp_path)

    return start


@pytest.fixture
def gunicorn(serve):
    """gunicorn(application, worker class, workers, *options, **changes) -> a Server with the configuration of deploy/."""

    def start(application, kind, workers, *options, **changes):
        return serve(["gunicorn", "-c", ROOT / "deploy/gunicorn.conf.py", *options],
                     APPLICATION=application, WORKER_CLASS=kind, WEB_CONCURRENCY=workers, **changes)

    return start


@pytest.fixture
def redis(request, ports, tmp_path):
    if PROGRAM is None:
        pytest.skip("no redis-server")
    env = recordings.environment_of(request)
    with contextlib.closing(RedisServer(ports.base + ports.count - 1, tmp_path, env=env)) as server:
        yield server


@pytest.fixture(scope="session")
def native_build():
    """native_build(variant) runs `make build-<variant>` once, and returns the folder with the native
    tests."""
    done = {}

    def build(variant):
        if variant not in done:
            # with pytest -n, several processes may need the same build
            folder = ROOT / "native" / "build"
            folder.mkdir(exist_ok=True)
            lock = open(folder / f"{variant}.lock", "w")
            fcntl.flock(lock, fcntl.LOCK_EX)
            made = subprocess.run(
                ["make", "-C", str(ROOT / "native"), f"-j{os.cpu_count() or 1}", f"build-{variant}"],
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )
            lock.close()
            done[variant] = made
        made = done[variant]
        assert made.returncode == 0, made.stdout[-8000:]
        return ROOT / "native" / "build" / variant

    return build


@pytest.fixture
def launch(request, ports, tmp_path):
    """launch(env, command) -> Worker. It is ended after the test, while the test still has its ports."""
    numbers = itertools.count()

    def make(env, command=COMMAND):
        made = Worker(env, tmp_path / f"worker-{next(numbers)}.log", command, request.path.parent)
        request.addfinalizer(made.end)
        return made

    return make


@pytest.fixture
def worker(peer_env, launch):
    """worker(**changes to the environment) -> Worker: a process with a node that is not started yet."""
    return lambda command=COMMAND, **changes: launch(peer_env(**{"PEER_ROLE": "worker", **changes}), command)


@pytest.fixture
def fleet(worker):
    """fleet(count, **changes) -> workers that have started and see each other."""
    return lambda count, **changes: settled(started([worker(**changes) for _ in range(count)]))
