"""Runs an example in two processes that share one cache, and counts how often its function runs.

Tries an installed wheel: in the clean roots of scripts/wheel.sh, and for each wheel of cibuildwheel.
"""

import os
import random
import secrets
import subprocess
import sys
import tempfile
import time
from pathlib import Path

EXAMPLE = """
import time, peerage

cache = peerage.cache(ttl="10m")

@cache.cached
def report(user_id):
    time.sleep(1)
    return {"user": user_id}

report(7)
"""


def work(runs: str) -> None:
    """A worker. The example's function sleeps for a second; that is how its runs are counted."""

    def sleep(seconds: float, sleep=time.sleep) -> None:
        if sys._getframe(1).f_code.co_filename == "example":
            with open(runs, "a") as file:
                file.write("x")
        sleep(seconds)

    time.sleep = sleep
    exec(compile(EXAMPLE, "example", "exec"), {"__name__": "example"})
    print("done", flush=True)
    sys.stdin.read()        # stays a member until all are done


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        runs = Path(folder, "runs")
        env = os.environ | {
            "ENABLE_PEERS": "true", "PEER_SECRET": secrets.token_hex(32), "PEER_TIMEOUT": "2",      # a busy machine
            "XDG_STATE_HOME": folder, "HOME": folder,
            "PEER_LISTEN": "127.0.0.1", "PEER_PORT": str(random.randrange(24576, 32000)),
        }
        workers = []
        for _ in range(2):
            worker = subprocess.Popen(
                [sys.executable, __file__, "--work", runs], env=env, text=True,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            workers.append(worker)
            if worker.stdout.readline() != "done\n":
                sys.exit("two_workers.py: a worker failed")
        for worker in workers:
            worker.communicate()
        if runs.read_text() != "x":
            sys.exit(f"two_workers.py: the function ran {len(runs.read_text())} times, not once")
    print("Two workers, one cache: the function ran once")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--work"]:
        work(*sys.argv[2:])
    else:
        main()
