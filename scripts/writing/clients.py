"""Clients that call the workers at random, and record what they see."""

from __future__ import annotations

import concurrent.futures
import contextlib
import random
import threading
from collections.abc import Iterator
from typing import Any, NamedTuple

from rig import Failed, Worker

from .history import VALUE_STEP, CallResult, History, RecordedCall, now_ms

CALLS_PER_SECOND = 40
CALL_S_MAX = 60
TAG = "tag"
MIXES = {
    "session": "set set delete delete add add touch get get get".split(),
    "count": "incr incr incr incr incr set delete get get get".split(),
    "loaded": "load load load load set delete delete add get get".split(),
    "expiring": "set set touch touch add delete get get get get".split(),
}


class CheckedKey(NamedTuple):
    """A key whose history is checked. `use` names its mix of calls in MIXES."""

    cache: str
    use: str
    number: int

    @property
    def name(self) -> str:
        return f"{self.cache}.{self.use}{self.number}"

    @property
    def tags(self) -> list[str]:
        return [TAG] if self.number < 4 and self.use in ("session", "expiring") else []


KEYS = [CheckedKey(cache, use, number) for cache in ("pages", "sessions") for use in MIXES for number in range(12)]


def _send(worker: Worker, key: CheckedKey, call: RecordedCall) -> concurrent.futures.Future[Any]:
    if call.verb == "load":
        return worker.ask("load", key.cache, key.name, call.value)
    if call.verb == "mark":
        return worker.ask("call", key.cache, "invalidate_tag" if key.tags else "clear", *key.tags)
    options: dict[str, Any] = {"ttl": call.ttl_ms / 1000} if call.ttl_ms else {}
    if call.verb in ("set", "add"):
        options.update(value=call.value, tags=key.tags)
    elif call.value:
        options["initial"] = call.value - 1
    return worker.ask("call", key.cache, call.verb, key.name, **options)


def _record(call: RecordedCall, answer: Any) -> None:
    call.end_ms, call.result = now_ms(), CallResult(bool(answer))
    if call.verb in ("get", "incr"):
        call.value = answer or 0
    elif call.verb == "load":
        value, began = answer
        if began:
            call.end_ms = int(began * 1000)
        else:
            call.verb, call.value = "get", value
    elif call.verb in ("set", "delete", "mark"):
        acknowledged, unreached, existed = answer
        call.result = CallResult(existed)
        call.confirmed = len(set(acknowledged) - {"redis"}) >= 2 and set(unreached) <= {"redis"}


class Clients:
    def __init__(self, history: History, seed: int) -> None:
        self.history, self.random = history, random.Random(seed)
        self.busy = set(KEYS)  # the others are only read, so that no new write hides a lost one
        self.blind: set[int] = set()  # these nodes only write
        self.made = 0
        self.errors: list[str] = []
        self._serving: dict[int, Worker] = {}
        self._open: list[tuple[RecordedCall, threading.Event]] = []
        self._lock = threading.RLock()

    def admit(self, node: int, worker: Worker) -> None:
        with self._lock:
            self._serving[node] = worker

    def avoid(self, node: int) -> None:
        with self._lock:
            del self._serving[node]

    def call(self, node: int, key: CheckedKey, verb: str) -> RecordedCall:
        """Begin a call on a worker, and return its record, which has the result after `wait`."""
        self.made += 1
        call, ended = RecordedCall(verb, CallResult.UNKNOWN, node, now_ms()), threading.Event()
        if verb == "load":
            call.value = -self.made
        elif verb in ("set", "add") or (verb == "incr" and self.random.random() < 0.5):
            call.value = call.offered = self.made * VALUE_STEP
        if key.use == "expiring" and verb in ("set", "add", "touch") and self.random.random() < 0.5:
            call.ttl_ms = self.random.randrange(1000, 5000)
        for other in KEYS if verb == "mark" else [key]:
            if other.cache == key.cache and (other.tags or not key.tags):
                self.history.calls[other.name].append(call)
        self._open.append((call, ended))
        _send(self._serving[node], key, call).add_done_callback(lambda answer: self._end(call, answer, ended))
        return call

    def _end(self, call: RecordedCall, answer: concurrent.futures.Future[Any], ended: threading.Event) -> None:
        error = answer.exception()
        if error is None:
            _record(call, answer.result())
        elif isinstance(error, Failed) and error.said["error"] == "KeyError":
            _record(call, None)
        elif isinstance(error, Failed):  # the call raised; a killed worker causes another error
            self.errors.append(f"{call.verb} on n{call.node} at {call.begin_ms}: {error}")
        ended.set()

    def wait(self) -> None:
        """Wait until all calls that have begun have ended."""
        for call, ended in list(self._open):
            if not ended.wait(CALL_S_MAX):
                raise TimeoutError(f"a call never returned: {call}")

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """Wait for the random calls that are under way, and begin no new one during the block."""
        with self._lock:
            self.wait()
            yield

    @contextlib.contextmanager
    def working(self) -> Iterator[None]:
        over = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            work = thread.submit(self._work, over)
            try:
                yield
            finally:
                over.set()
        work.result()
        self.wait()
        for call, _ in self._open:
            call.end_ms = call.end_ms or now_ms()
        self._open.clear()

    def _work(self, over: threading.Event) -> None:
        while not over.wait(self.random.expovariate(CALLS_PER_SECOND / 2)):
            key = self.random.choice(KEYS)
            with self._lock:
                for _ in range(self.random.randint(1, 3) if self._serving else 0):  # these calls race
                    node, verb = self.random.choice(list(self._serving)), self._verb(key)
                    if node not in self.blind or verb not in ("get", "load"):
                        self.call(node, key, verb)

    def _verb(self, key: CheckedKey) -> str:
        if key not in self.busy:
            return "get"
        return "mark" if self.random.random() < (0.006 if key.tags else 0.001) else self.random.choice(MIXES[key.use])
