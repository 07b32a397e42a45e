"""Four workers of gunicorn that have joined each other, for tests/integrations."""

import contextlib
import http.client
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import peerage

SUPPORT = Path(__file__).parent
sys.path.append(str(SUPPORT.parents[1] / "scripts"))    # for applications that the rig did not start
from rig import Server, fetch, until  # noqa: E402


def members():
    """For the applications: how many workers this one knows, with itself, once all have joined."""
    found = peerage.get_peers().members()
    return 0 if any(member.joining for member in found) else len(found)


class Line:
    """A connection that stays open, so one worker answers all its requests."""

    def __init__(self, port):
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=20)
        self.pid = self.get("/pid")[1]

    def get(self, path):
        self.connection.request("GET", path)
        answer = self.connection.getresponse()
        assert not answer.will_close, "this class of workers keeps no connection"
        return answer.status, answer.read().decode()

    def close(self):
        self.connection.close()


class Site:
    """A web application with four workers. `kind` is their class for gunicorn."""

    def __init__(self, spawn, ports, env, application, kind="sync"):
        self.port = ports.base + ports.count - 1
        spawn(f"gunicorn -w 4 -k {kind} -b 127.0.0.1:{self.port} --keep-alive 600 "
              f"-c python:peerage.integrations.gunicorn {application}", Server, port=self.port, env=env)
        until(lambda: self.count_joined() >= 12, what="the workers did not meet")

    def count_joined(self):
        """Of several answers, from whatever worker, those that know all four."""
        try:
            return sum(self.get("/members") == (200, "4") for _ in range(12))
        except OSError:
            return 0

    def get(self, path):
        """The status and the body. Each request has a connection of its own, so any worker may answer."""
        answer = fetch(self.port, path)
        return answer.status, answer.text

    @contextlib.contextmanager
    def each_worker(self):
        """A Line to each of the four workers, when each knows all. The application must answer `/pid`."""
        lines = {}

        def reach_all():
            for line in threads.map(Line, [self.port] * 8):
                if lines.setdefault(line.pid, line) is not line:
                    line.close()
            return len(lines) == 4

        try:
            with ThreadPoolExecutor(8) as threads:
                until(reach_all, what="a worker accepts no connection")
            until(lambda: all(line.get("/members") == (200, "4") for line in lines.values()))
            yield list(lines.values())
        finally:
            for line in lines.values():
                line.close()

    def get_at_once(self, path, times):
        with ThreadPoolExecutor(8) as threads:
            return list(threads.map(self.get, [path] * times))
