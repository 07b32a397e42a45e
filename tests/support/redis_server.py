"""Starts a redis-server (or valkey-server) for a test, and sends it commands."""

import os
import shutil
import signal
import socket

from rig import Process, await_port

PROGRAM = shutil.which("redis-server") or shutil.which("valkey-server")
ANSWER_S = 60       # some tests fill Redis by a script, which takes seconds on a busy machine


class RedisServer:
    def __init__(self, port, folder, *arguments, program=PROGRAM, env=None):
        self.port, self.folder, self.arguments, self.program = port, folder, arguments, program
        self.process, self.env = None, env or {}
        self.start()

    @property
    def url(self):
        return f"redis://127.0.0.1:{self.port}/0"

    def start(self):
        self.process = Process(
            [self.program, "--port", self.port, "--bind", "127.0.0.1", "--save", "", "--dir", self.folder, *self.arguments],
            os.environ | self.env, self.folder / "redis.log")
        await_port(self.port)

    def kill(self):
        self.process.close()

    close = kill

    def stop(self):
        self.process.send_signal(signal.SIGSTOP)

    def go_on(self):
        self.process.send_signal(signal.SIGCONT)

    def __call__(self, *words, password=None):
        """Run a command. Returns its answer, or raises its error."""
        with socket.create_connection(("127.0.0.1", self.port), ANSWER_S) as connection:
            with connection.makefile("rwb") as stream:
                if password:
                    self._ask(stream, "AUTH", password)
                return self._ask(stream, *words)

    def _ask(self, stream, *words):
        parts = [w if isinstance(w, bytes) else str(w).encode() for w in words]
        stream.write(b"*%d\r\n" % len(parts))
        for part in parts:
            stream.write(b"$%d\r\n%s\r\n" % (len(part), part))
        stream.flush()
        return self._read(stream)

    def _read(self, stream):
        line = stream.readline()[:-2]
        if not line:
            raise ConnectionResetError("Redis has closed the connection")
        kind, rest = line[:1], line[1:]
        if kind == b"-":
            raise RuntimeError(rest.decode())
        if kind == b":":
            return int(rest)
        if kind == b"$":
            return None if rest == b"-1" else stream.read(int(rest) + 2)[:-2]
        if kind == b"*":
            return [self._read(stream) for _ in range(int(rest))]
        return rest.decode()

    def keys(self, pattern="*"):
        return sorted(self("KEYS", pattern))

    def values(self):
        return {key: self("GET", key) for key in self.keys("*:value:*")}
