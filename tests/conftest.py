"""Fixtures. Every test gets its own secret, label and ports, and the environment for its nodes. Its processes
are ended after the test.

PEER_ variables of the shell are ignored, so that the tests never join a fleet of the developer.
"""

import compileall
import contextlib
import fcntl
import gc
import os
import secrets
import signal
import subprocess
import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).parent / "support"))
import parts  # noqa: E402
from chromium import open_page  # noqa: E402, F401
from environment import PATIENT_S, clean_environment  # noqa: E402
from ports import Ports  # noqa: E402

# If a shell runs the tests in the background, SIGINT is ignored. Tests of Ctrl-C need the usual handler.
if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

ROOT = Path(__file__).resolve().parent.parent


def pytest_addoption(parser):
    parser.addoption("--part", choices=("plain", "rest"), help="only the tests of plain scripts/test.sh, or the others")


def pytest_ignore_collect(collection_path, config):
    if config.getoption("part") == "plain" and collection_path.match("test_*.py"):
        return None if parts.may_have_plain_tests(collection_path) else True
    return None


def pytest_sessionstart():
    """With PYTHONDONTWRITEBYTECODE, each of the tests' processes would compile the package anew."""
    if "PYTEST_XDIST_WORKER" not in os.environ:
        for folder in "python", "tests/support":
            compileall.compile_dir(ROOT / folder, quiet=2)


def pytest_collection_finish():
    """A full garbage collection over all imported frameworks would stall whichever test runs then."""
    gc.collect()
    gc.freeze()


def is_alone(item):
    return item is not None and item.get_closest_marker("alone") is not None


def pytest_collection_modifyitems(config, items):
    """Tests marked `alone` come first. So one process gets them all, and the others wait only once."""
    if part := config.getoption("part"):
        divided = {"plain": [], "rest": []}
        for item in items:
            divided["plain" if parts.is_plain(item) else "rest"].append(item)
        items[:] = divided.pop(part)
        config.hook.pytest_deselected(items=divided.popitem()[1])
    items.sort(key=lambda item: not is_alone(item))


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
    apart = subprocess.run([sys.executable, "-m", "pytest", "-q", "-n0", "-p", "no:cacheprovider", pyfuncitem.nodeid],
                           cwd=ROOT, env=env | {"PEERAGE_TEST_APART": "1"}, capture_output=True, text=True)  # fmt: skip
    assert apart.returncode == 0, apart.stdout
    return True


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
def peer_env(secret, label, base_port, unix_sockets):
    """peer_env(**changes) -> the environment for a node of this test. A change to None removes the
    variable."""

    def make(**changes):
        environment = clean_environment() | {
            "ENABLE_PEERS": "true",
            "PEER_SECRET": secret,
            "PEER_LABEL": label,
            "PEER_PORT": str(base_port),
            "PEER_PORT_RANGE": "16",
            "PEER_LISTEN": "127.0.0.1",
            "PEER_ADVERTISE_ADDR": "127.0.0.1",
            "PEER_UNIX_SOCKETS": unix_sockets,
            "PEER_TIMEOUT": str(PATIENT_S),
        }
        for name, value in changes.items():
            if value is None:
                environment.pop(name, None)
            else:
                environment[name] = str(value)
        return environment

    return make


@pytest.fixture
def spawn(tmp_path):
    """spawn(arguments, env=..., **popen) -> Popen. Its output goes to the file `process.log`. After the test
    it is killed, with its children."""
    started = []

    def start(arguments, **options):
        log = tmp_path / f"process-{len(started)}.log"
        with open(log, "wb") as out:
            process = subprocess.Popen(
                [str(argument) for argument in arguments],
                stdin=options.pop("stdin", subprocess.DEVNULL),
                stdout=options.pop("stdout", out),
                stderr=options.pop("stderr", subprocess.STDOUT),
                start_new_session=True,
                **options,
            )
        process.log = log
        started.append(process)
        return process

    yield start
    for process in started:
        try:
            os.killpg(process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass
        process.wait()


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
def worker(peer_env, tmp_path):
    """worker(**changes to the environment) -> Worker: a process with a node that is not started yet."""
    from workers import Worker

    made = []

    def make(**changes):
        made.append(Worker(peer_env(**{"PEER_ROLE": "worker", **changes}), tmp_path / f"worker-{len(made)}.log"))
        return made[-1]

    yield make
    for one in made:
        one.end()


@pytest.fixture
def fleet(worker):
    """fleet(count, **changes) -> workers that have started and see each other."""
    from workers import joined, until

    def make(count, **changes):
        workers = [worker(**changes) for _ in range(count)]
        for started in [one.ask("astart") for one in workers]:
            started.result(60)
        joined(workers)
        until(lambda: not any(one("stats")["rebalancing"] for one in workers), what="the workers did not settle")
        return workers

    return make
