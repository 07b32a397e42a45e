"""Workers that import a module `shop` from a given text, so that a test can deploy changed code."""

import itertools
import textwrap
from concurrent.futures import ThreadPoolExecutor

from rig import DEADLINE_S, Worker, run_python, until
from rig.releases import PRESENT, python

HEAD = """
import asyncio, collections, os, pathlib, peerage
peers = peerage.get_peers()
cache = peerage.cache("c")
sessions = peerage.cache("sessions", copies=False)
runs = collections.Counter()

def row(name="row"):
    return pathlib.Path(os.environ["ROWS"], str(name)).read_text()

def ran(value, name="f"):
    runs[name] += 1
    return value
"""
MAIN = """
import json, logging, os, sys
logging.basicConfig()
sys.path.insert(0, os.environ["CODE"])
import shop
shop.peers.start()
print(json.dumps({"id": 0, "value": os.getpid()}), flush=True)
for line in sys.stdin:
    asked = json.loads(line)
    try:
        said = {"value": eval(asked["do"], vars(shop))}
    except Exception as error:
        said = {"error": type(error).__name__, "text": str(error)}
    print(json.dumps({"id": asked["id"], **said}), flush=True)
"""


class Deploys:
    """Starts and stops the workers of a test's deploys. Calling a worker evaluates an expression in its `shop`."""

    def __init__(self, env, folder):
        self.env, self.folder = env | {"ROWS": str(folder), "PEER_ROLE": "worker"}, folder
        self.workers, self._made, self._numbers = [], [], itertools.count()

    def write(self, text, name="row"):
        (self.folder / str(name)).write_text(text)

    def keep_state(self):
        self.env["PEER_STATE_DIR"] = str(self.folder / "state")

    def start(self, *sources, release=PRESENT, **env):
        """Start one worker for each source text, wait until the fleet has settled, and return the new workers."""
        with ThreadPoolExecutor(len(sources)) as threads:
            new = list(threads.map(lambda source: self._spawn(source, release, env), sources))
        self.workers += new
        self.settle()
        return new

    def guest(self, source, **env):
        made = self._spawn(source, PRESENT, env | {"PEER_ROLE": "guest"})
        until(lambda: made("sum(m.owns and not m.guest for m in peers.members())") == len(self.workers))
        until(lambda: all(self.everywhere(f"{made('peers.address')!r} in [m.address for m in peers.members()]")))
        return made

    def _spawn(self, source, release, env):
        code = self.folder / f"code-{next(self._numbers)}"
        code.mkdir()
        (code / "shop.py").write_text(HEAD + textwrap.dedent(source))
        made = Worker(self.env | env | {"CODE": str(code)}, code / "log", python(release, MAIN))
        self._made.append(made)
        return made

    def settle(self):
        if self.env["ENABLE_PEERS"] == "true":
            state = "[sum(m.owns and not m.joining for m in peers.members()), peers.stats()['rebalancing']]"
            until(lambda: all(worker(state) == [len(self.workers), 0] for worker in self.workers))

    def stop(self, *workers, kills=False):
        """Stop these workers, or all if none is given, and wait until the others have settled."""
        workers = workers or self.workers
        for worker in workers:
            worker.process.kill() if kills else worker.process.stdin.close()
        for worker in workers:
            worker.process.wait(DEADLINE_S)
        self.workers = [worker for worker in self.workers if worker not in workers]
        self.settle()

    def everywhere(self, expression):
        return [worker(expression) for worker in self.workers]

    def take_runs(self, name="f"):
        """Return how often the function has run in all workers since the last call of this method."""
        return sum(self.everywhere(f"runs.pop({name!r}, 0)"))

    def command(self, *words):
        return run_python("-m", "peerage", *words, env=self.env)

    def close(self):
        for worker in self._made:
            worker.end()
