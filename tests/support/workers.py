"""Worker processes for tests. They get their commands as lines of JSON (see peer_worker.py)."""

import concurrent.futures
import contextlib
import json
import os
import signal
import subprocess
import sys
import threading
from pathlib import Path

from rig.processes import DEADLINE_S, Process, until

# Collecting garbage during the imports would take a tenth of a worker's start.
COMMAND = [sys.executable, "-c", "import gc; gc.disable(); import peer_worker; gc.enable(); peer_worker.main()"]


class Failed(Exception):
    """A command raised an error in the worker. `said` describes it."""

    def __init__(self, said):
        super().__init__(f"{said['error']}: {said['text']}")
        self.said = said


class Worker:
    def __init__(self, env, log, command=COMMAND, path=""):
        self.log = log
        self.process = Process(command, env, log, path, text=True, bufsize=1, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.lock = threading.Lock()
        self.asked = {0: concurrent.futures.Future()}
        self.last = 0
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()
        self.pid = self.asked[0].result(60)

    def read(self):
        for line in self.process.stdout:
            said = json.loads(line)
            future = self.asked[said.pop("id")]
            if "error" in said:
                future.set_exception(Failed(said))
            else:
                future.set_result(said["value"])
        for future in self.asked.values():
            if not future.done():
                ended = f"the worker ended ({self.process.wait()}): {self.log.read_text()[-4000:]}"
                future.set_exception(EOFError(ended))

    def ask(self, do, *args, **kwargs):
        """Start a command. Returns a future of its result."""
        future = concurrent.futures.Future()
        with self.lock:
            self.last += 1
            self.asked[self.last] = future
            line = json.dumps({"id": self.last, "do": do, "args": args, "kwargs": kwargs})
            self.process.stdin.write(line + "\n")
        return future

    def __call__(self, do, *args, **kwargs):
        return self.ask(do, *args, **kwargs).result(DEADLINE_S)

    def end(self):
        self.process.close()
        self.reader.join(10)
        self.process.stdout.close()
        try:
            self.process.stdin.close()
        except BrokenPipeError:
            pass    # the worker did not read everything


def stop(worker):
    """Stop the process, and wait until all its threads stand still."""
    os.kill(worker.pid, signal.SIGSTOP)
    tasks = Path(f"/proc/{worker.pid}/task")

    def stands_still():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):    # a thread has just ended
            return all(stat.read_text().rpartition(")")[2].split()[0] == "T" for stat in tasks.glob("*/stat"))

    until(stands_still, what="it was not stopped")


@contextlib.contextmanager
def gil_held(worker):
    """During the block, no Python code of the worker runs. Its native threads go on."""
    path = worker.log.with_suffix(".fifo")
    os.mkfifo(path)
    holding = worker.ask("hold_gil", str(path))
    with open(path, "rb", buffering=0) as fifo:
        fifo.read(1)
        yield
    holding.result(DEADLINE_S)
    path.unlink()


@contextlib.contextmanager
def loads_held(*workers):
    """During the block, the cached functions of these workers begin, but don't return."""
    for worker in workers:
        worker("shut_gate")
    yield
    for worker in workers:
        worker("open_gate")


def until_waiting(nodes, count):
    """Wait until `count` callers have joined a running load, at these workers or Peers together."""
    def waiting():
        return sum((node("stats") if callable(node) else node.stats())["loads_joined"] for node in nodes)

    until(lambda: waiting() >= count, what="too few callers wait for the load")


def started(workers, command="astart"):
    """Start their nodes at the same time."""
    for starting in [worker.ask(command) for worker in workers]:
        starting.result(DEADLINE_S)
    return workers


def joined(workers, seconds=DEADLINE_S):
    """Wait until all workers have joined and see each other."""

    def see():
        for worker in workers:
            members = worker("members")
            owning = [m for m in members if m["owns"] and not m["joining"]]
            if len(owning) != len(workers):
                return False
        return True

    until(see, seconds, "the workers did not find each other")
    for worker in workers:
        worker.address = next(m["address"] for m in worker("members") if m["self"])
    return workers


def settled(workers):
    """Wait until they have joined, and no keys move between them."""
    joined(workers)
    until(lambda: not any(worker("stats")["rebalancing"] for worker in workers), what="the workers did not settle")
    return workers


def unix_path(address):
    """The Unix socket of the node with this address."""
    return Path(f"/tmp/peerage-{os.geteuid()}/{os.stat('/proc/self/ns/net').st_ino}-{address}")


def a_key_of(worker, prefix="key"):
    """A key that this worker owns."""
    mine = next(m["address"] for m in worker("members") if m["self"])
    for i in range(1000):
        if worker("owner", f"{prefix}-{i}") == mine:
            return f"{prefix}-{i}"
    raise AssertionError("owns none of 1000 channels")


def a_name_of(first, other):
    """An owned name that stays with the first of these two Peers: a node gives up those for which another ranks first."""
    addresses = [first.address, other.address]
    return next(name for name in map(str, range(99)) if first._node.native.ranks([name.encode()], addresses) == [0])
