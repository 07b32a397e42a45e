"""Commands of a worker for the tests of throttles."""

import contextlib
import os
import threading
import time

import peer_worker

import peerage

peers = peer_worker.peers
held = contextlib.ExitStack()
stopping = threading.Event()
threads = []
blocks = []
turns = []


def hold(name, wait=0, **limits):
    """Enter a throttle and stay inside. Return "entered", or the reason of the refusal."""
    try:
        held.enter_context(peers.throttle(name, wait=wait, **limits))
    except peerage.ThrottledError as error:
        return error.reason
    return "entered"


def spend(name, cost, real=None, **limits):
    """Enter a turn. Leave it with the real cost, or without one, stay inside. Return what `hold` returns."""
    try:
        with contextlib.ExitStack() as block:
            turn = block.enter_context(peers.throttle(name, **{"wait": 0, **limits}).turn(cost))
            if real is None:
                held.enter_context(block.pop_all())
                turns.append(turn)
            else:
                turn.cost = real
    except peerage.ThrottledError as error:
        return error.reason
    return "entered"


def settle(real):
    turns.pop().cost = real
    held.close()


def fail(name, **limits):
    with contextlib.suppress(KeyError), peers.throttle(name, **limits):
        raise KeyError


def leave_in_child(name, **limits):
    """Fork. The child leaves the inherited blocks, and tries to enter. Return whether it could."""
    if not (pid := os.fork()):
        held.close()
        os._exit(2 + (hold(name, **limits) == "entered"))
    return {2: False, 3: True}[os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])]


def crowd(name, **limits):
    """Let two threads run one block after the other, until `disperse`."""
    throttle = peers.throttle(name, wait=None, **limits)

    def work():
        while not stopping.is_set():
            with throttle:
                began = time.monotonic()
                time.sleep(0.02)
                blocks.append((began, time.monotonic()))

    for _ in range(2):
        threads.append(threading.Thread(target=work, daemon=True))
        threads[-1].start()


def disperse():
    """Close the node while the last callers still wait or run, and return all blocks."""
    stopping.set()
    peers.close()
    for thread in threads:
        thread.join()
    return blocks


def main():
    commands = {command.__name__: command for command in (hold, spend, settle, fail, leave_in_child, crowd, disperse)}
    commands["release"] = held.close
    commands["blocks"] = blocks.copy
    commands["shut_down"] = peers.close
    commands["throttle"] = lambda name, method, *arguments: getattr(peers.throttle(name), method)(*arguments)
    peer_worker.main(commands)
