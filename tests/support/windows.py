"""Helpers for the tests of windows, whose workers run window_worker.py."""

from pathlib import Path

from rig.processes import descriptors_of, until

PROGRAM = "import window_worker; window_worker.main()"


def windows_of(pid):
    """Return the permissions of a process's mappings of windows, and the paths of its descriptors of windows."""
    maps = Path(f"/proc/{pid}/maps").read_text().splitlines()
    return sorted(line.split()[1] for line in maps if "peerage-window" in line), descriptors_of(pid, "peerage-window")


def key_of(owner, backup):
    """Return a key of the cache "sessions" that has these two workers as its replicas."""
    keys = [f"ann{number}" for number in range(1000)]
    wanted = [owner.address, backup.address]
    return next(key for key in keys if owner("owners", [key]) == [wanted])


def until_in_window(reader, key, value):
    """Read the key until it comes from a window. On a busy machine, a lease may end between two reads."""

    def is_window_hit():
        found, window_hits, requests = reader("read", "get", key)
        assert found == value
        return (window_hits, requests) == (1, 0)

    until(is_window_hit, what="no read came from a window")


def assert_asks(reader, key, value):
    """Check that repeated reads find the value, each by a request."""
    assert [reader("read", "get", key) for _ in range(5)] == [[value, 0, 1]] * 5
