"""Servers that share /tmp, but can't see each other's processes."""

import os
import shlex
import signal
import subprocess

import pytest
from restarting.web_servers import KINDS, serving
from rig import until

KEYS = 200
BINDING = ["unshare", "--mount", "sh", "-c", 'mkdir -p -m 700 "$1" && mount --bind "$0" "$1" && shift && exec "$@"']
NAMESPACES = {"pid": "--pid --kill-child --mount-proc", "time": "--time --boottime 3600"}


@pytest.fixture
def gunicorn(tmp_path):
    """gunicorn(namespaces) -> a command. Its folder in /tmp is `tmp_path`, so that it meets no other test's files."""
    tmp_path.chmod(0o700)

    def command(namespaces=""):
        words = [*BINDING, str(tmp_path), f"/tmp/peerage-{os.geteuid()}", "unshare", *namespaces.split()]
        if subprocess.run([*words, "true"], capture_output=True, check=False).returncode:
            pytest.skip("no such namespace can be made")
        return f"{shlex.join(words)} {KINDS['gunicorn'].command}"

    return command


@pytest.mark.parametrize("namespaces", NAMESPACES.values(), ids=NAMESPACES)
def test_a_server_removes_only_the_journals_of_ended_masters(gunicorn, tmp_path, namespaces):
    def journals():
        return set(tmp_path.glob("snapshots/*.journals/live/*.whole"))

    with serving(gunicorn()) as server:
        server.fill(KEYS)
        own = until(journals)
        with serving(gunicorn(namespaces)) as neighbour:
            neighbour.fill(KEYS)
            both = until(lambda: journals() - own) | own
            workers = server.workers()
            for number in signal.SIGSTOP, signal.SIGKILL:
                for pid in workers:
                    os.kill(pid, number)
            assert server.check(KEYS) == (0, 0)
            assert journals() == both

        def has_cleaned_up():
            server.reload()
            return journals() == own and len(list(tmp_path.glob("masters/*"))) == 1

        until(has_cleaned_up)
