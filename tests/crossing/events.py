"""What can happen to the shop during a rush. Each value of the dimension `event` is a context manager here."""

import contextlib
import signal
import threading
from collections.abc import Iterator

from rig import DEADLINE_S, PATIENT_S
from rig.workers import stop

from crossing.fleet import Fleet

LATE_MS = 150
FROZEN_S = 2 * PATIENT_S  # the others give up on a worker after PATIENT_S


@contextlib.contextmanager
def none(_fleet: Fleet) -> Iterator[None]:
    yield


@contextlib.contextmanager
def late_messages(fleet: Fleet) -> Iterator[None]:
    fleet.processes[0]("hear_late", LATE_MS)
    yield
    fleet.processes[0]("hear_late", 0)


@contextlib.contextmanager
def lost_connection(fleet: Fleet) -> Iterator[None]:
    fleet.database.end_connections()
    yield


@contextlib.contextmanager
def frozen_worker(fleet: Fleet) -> Iterator[None]:
    worker = fleet.processes[-1]
    stop(worker)
    thaw = threading.Timer(FROZEN_S, worker.process.send_signal, [signal.SIGCONT])
    thaw.start()
    yield
    thaw.join()
    fleet.settle()


@contextlib.contextmanager
def restart(fleet: Fleet) -> Iterator[None]:
    """Shut the first process down gracefully. Its successor joins the fleet by the requests of the rush."""
    old = fleet.processes[0].process
    old.stdin.close()
    fleet.processes[0] = fleet.new_process(fleet.roles[0])
    assert old.wait(DEADLINE_S) == 0, old.log.read_text()
    yield
