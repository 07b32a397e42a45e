"""Workers with the application of owned_app.py, each with a port of its own."""

import json
import signal
import time

import httpx
from rig import Server, changed, until


class Door:
    """One worker, through which clients come in."""

    def __init__(self, spawn, env, port):
        self.port, self.tcp_port = port, port + 1
        self.process = spawn("uvicorn owned_app:app --port {port} --log-level warning", Server, port=port,
                             env=changed(env, OWNED_TCP_PORT=self.tcp_port))

    def get(self, path="", **options):
        return httpx.get(f"http://127.0.0.1:{self.port}/{path}", **({"timeout": 20} | options))

    def ask(self, path=""):
        answer = self.get(path)
        assert answer.status_code == 200, (answer.status_code, answer.text)
        return answer.json()

    def is_up(self):
        try:
            return self.ask()
        except httpx.TransportError:
            assert self.process.poll() is None, self.process.log.read_text()
            return None

    def end(self, number=signal.SIGKILL):
        self.process.send_signal(number)
        return time.monotonic()


class Site:
    def __init__(self, spawn, peer_env, ports, folder, doors, names, **env):
        self.log, self.names = folder / "owned.log", names
        self.spawn, self.ports = spawn, iter(range(ports.base + 16, ports.base + ports.count, 2))
        self.env = peer_env(OWNED_LOG=self.log, OWNED_NAMES=names, **env)
        self.doors = [self.add() for _ in range(doors)]
        for door in self.doors:
            until(door.is_up, what="a worker did not start")
        self.settle()

    def add(self):
        return Door(self.spawn, self.env, next(self.ports))

    def settle(self):
        """Wait until every worker has its share. The first one may have begun with all rooms."""
        doors = {door.process.pid for door in self.doors}
        until(lambda: len(now := self.running()) == self.names and {*now.values()} == doors, what="rooms are missing")
        before = None
        while before != (before := self.running()) or len(before) < self.names:
            time.sleep(0.5)

    def lines(self, what=None, room=None):
        text = self.log.read_text() if self.log.exists() else ""
        found = [json.loads(line) for line in text.split("\n")[:-1]]        # the last line may not be complete yet
        return [line for line in found if what in (None, line["what"]) and room in (None, line["room"])]

    def running(self):
        """Each room and the process where it has begun last, unless it has ended there."""
        last = {}
        for line in self.lines():
            if line["what"] == "begin":
                last[line["room"]] = line["pid"]
            elif line["what"] == "end" and last.get(line["room"]) == line["pid"]:
                del last[line["room"]]
        return last

    def check_one_each(self, killed=()):
        """No room has begun while it ran somewhere. The killed processes could not say that they end."""
        runs = {}
        for line in self.lines():
            if line["what"] == "begin":
                assert runs.get(line["room"]) in (None, *killed), f"{line} began while it ran elsewhere"
                runs[line["room"]] = line["pid"]
            elif line["what"] == "end":
                runs[line["room"]] = None

    def elsewhere(self, door, room=None):
        """A room that runs at another worker than this one."""
        pids = self.running()
        return next(name for name, pid in pids.items() if pid != door.process.pid)

    def moved(self, pid, seconds=60):
        """Wait until nothing is at that process. Returns when the last room has begun elsewhere."""
        until(lambda: len(now := self.running()) == self.names and pid not in now.values(), seconds, "rooms are missing")
        return max(line["at"] for line in self.lines("begin"))
