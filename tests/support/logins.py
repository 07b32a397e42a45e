"""Logs users in and out through workers of window_worker.py, one call at a time, and checks what every worker reads."""

import random


class Logins:
    """Knows each user's session, because no two calls overlap. `wrong` lists the answers that were not that session.

    The sessions have a cache of their own, "logins", because other clients clear "sessions" at random.
    """

    def __init__(self, seed, count=12):
        self.random = random.Random(seed)
        self.sessions = dict.fromkeys(f"visitor{number}" for number in range(count))
        self.wrong = []
        self._made = 0

    def churn(self, workers, turns, verbs=("set", "delete", "delete", "add", "add", "load")):
        """Make so many writes. Every worker reads the key before and after each, and all keys in the end."""
        for _ in range(turns):
            user = self.random.choice(list(self.sessions))
            self._read(workers, user)
            writer, verb = self.random.choice(workers), self.random.choice(verbs)
            self._write(writer, verb, user)
            self._read(workers, user)
            if verb == "load":  # a fault may lose a result, but no value that was set
                self._write(writer, "set", user)
        self.read_all(workers)

    def read_all(self, workers):
        wanted = {user: session for user, session in self.sessions.items() if session}
        for worker in workers:
            self._expect(wanted, worker("call", "logins", "get_many", list(self.sessions)), worker, "get_many")

    def _read(self, workers, user):
        for worker in self.random.sample(workers, len(workers)):
            command, method = self.random.choice([("call", "get"), ("acall", "aget")])
            found = worker(command, "logins", method, user)
            self._expect(self.sessions[user], found, worker, f"get of {user}")

    def _write(self, worker, verb, user):
        self._made += 1
        old, new = self.sessions[user], self._made
        if verb == "delete":
            worker("call", "logins", "delete", user)
        elif verb == "load":
            self._expect(old or new, worker("load", "logins", user, new)[0], worker, f"load of {user}")
        elif verb == "add":
            self._expect(not old, worker("call", "logins", "add", user, new), worker, f"add of {user}")
        else:
            worker("call", "logins", "set", user, new)
        self.sessions[user] = {"delete": None, "set": new}.get(verb, old or new)

    def _expect(self, wanted, found, worker, what):
        if found != wanted:
            self.wrong.append(f"{what} in process {worker.pid} gave {found}, not {wanted}")
