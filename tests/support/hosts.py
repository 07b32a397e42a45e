"""Hosts for workers: network namespaces on one bridge. A host can be cut off, so that it drops all packets
without refusing them. (If a process is stopped instead, its kernel still accepts connections.)
"""

import contextlib
import ctypes
import os
import secrets
import shutil
import subprocess
import tempfile
import time
from pathlib import Path


def why_not():
    """The reason why this machine can't make network namespaces, or "" if it can."""
    if os.geteuid() != 0:
        return "network namespaces need root"
    for tool in ("ip", "nft"):
        if shutil.which(tool) is None:
            return f"{tool} is not installed"
    done = subprocess.run(["unshare", "--net", "ip", "link", "add", "bridge0", "type", "bridge"],
                          capture_output=True, text=True)  # fmt: skip
    if done.returncode:
        return f"network namespaces can't be made here: {done.stderr.strip()}"
    done = subprocess.run(["unshare", "--net", "nft", "add table inet t"],
                          capture_output=True, text=True)  # fmt: skip
    return f"nft does not work here: {done.stderr.strip()}" if done.returncode else ""


def run(*command):
    subprocess.run(command, check=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


HUB = "10.77.0.254"
# Before a command: it gets an empty folder for peerage's sockets and locks, as in a container.
OWN_TMP = ["unshare", "--mount", "sh", "-c", 'mkdir -p -m 700 "$0" && mount -t tmpfs -o mode=700 own "$0" && exec "$@"',
           f"/tmp/peerage-{os.geteuid()}"]


class Hosts:
    """`count` hosts, which have numbers from 0 on."""

    def __init__(self, count):
        name = "pg" + secrets.token_hex(2)
        self.hub = name + "h"
        self.names = [f"{name}{i}" for i in range(count)]
        self.wires, self.folder = [], tempfile.TemporaryDirectory(prefix="peerage-wires-")
        try:
            self._make()
        except BaseException:
            self.close()
            raise

    def _make(self):
        run("ip", "netns", "add", self.hub)
        run("ip", "-n", self.hub, "link", "add", "bridge0", "type", "bridge")
        run("ip", "-n", self.hub, "link", "set", "bridge0", "up")
        run("ip", "-n", self.hub, "link", "set", "lo", "up")
        run("ip", "-n", self.hub, "addr", "add", f"{HUB}/24", "dev", "bridge0")
        for i, name in enumerate(self.names):
            run("ip", "netns", "add", name)
            run("ip", "-n", name, "link", "set", "lo", "up")
            run("ip", "-n", name, "link", "add", "wire", "type", "veth",
                "peer", "name", f"to{i}", "netns", self.hub)  # fmt: skip
            run("ip", "-n", self.hub, "link", "set", f"to{i}", "master", "bridge0", "up")
            run("ip", "-n", name, "addr", "add", f"{self.address(i)}/24", "dev", "wire")
            run("ip", "-n", name, "link", "set", "wire", "up")

    @staticmethod
    def address(i):
        return f"10.77.0.{i + 1}"

    @property
    def peers(self):
        """The addresses of all, as `PEERS` takes them."""
        return ",".join(self.address(i) for i in range(len(self.names)))

    def command(self, i, *command):
        return ["ip", "netns", "exec", self.names[i], *command]

    def container(self, i, *command):
        return self.command(i, *OWN_TMP, *command)

    def enter_hub(self):
        """Move this process there, where all hosts reach it at HUB. Its other threads stay where they are."""
        with open(f"/run/netns/{self.hub}") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0):
                raise OSError(ctypes.get_errno(), "setns")

    def cut(self, i, ways=("input", "output"), from_hub=True):
        """Drop all packets to and from host i, or those of one way, or those of other hosts only."""
        rules = ["add table inet hole"]
        for way in ways:
            rules.append(f"add chain inet hole {way} {{ type filter hook {way} priority 0; policy drop; }}")
            if not from_hub:
                side = "saddr" if way == "input" else "daddr"
                rules.append(f"add rule inet hole {way} ip {side} {HUB} accept")
        run(*self.command(i, "nft", "; ".join(rules)))

    def filter(self, i, *rules):
        """Give host i rules of nftables until mend(). Each is `input ...` or `output ...`."""
        chains = [f"add chain inet hole {way} {{ type filter hook {way} priority 0; }}" for way in ("input", "output")]
        rules = [f"add rule inet hole {rule}" for rule in rules]
        run(*self.command(i, "nft", "; ".join(["add table inet hole", *chains, *rules])))

    def mend(self, i):
        run(*self.command(i, "nft", "delete table inet hole"))

    def move_away(self, i, round_trip_ms, loss_percent=0, bytes_per_second=None):
        """Delay and lose packets to and from host i, and let only so many bytes through. (It uses a wire of vde
        between two taps, because not every kernel has netem.)"""
        for tap, bridge in (f"near{i}", f"aside{i}"), (f"far{i}", "bridge0"):
            if bridge != "bridge0":
                run("ip", "-n", self.hub, "link", "add", bridge, "type", "bridge")
                run("ip", "-n", self.hub, "link", "set", bridge, "up")
            run("ip", "-n", self.hub, "tuntap", "add", "dev", tap, "mode", "tap")
            run("ip", "-n", self.hub, "link", "set", tap, "master", bridge, "up")
        run("ip", "-n", self.hub, "link", "set", f"to{i}", "master", f"aside{i}")
        switch = Path(self.folder.name) / f"switch{i}"
        self._wire("vde_switch", "--hub", "--tap", f"near{i}", "--sock", str(switch))
        while not (switch / "ctl").exists():
            time.sleep(0.01)
        self._wire("wirefilter", "-v", f"{switch}:tap://far{i}", "-d", str(round_trip_ms / 2),
                   "-l", str(loss_percent),
                   *(["-b", str(bytes_per_second)] if bytes_per_second else []))  # fmt: skip

    def _wire(self, *command):
        """Start a program of vde. It ends when its standard input is closed."""
        self.wires.append(subprocess.Popen(
            ["ip", "netns", "exec", self.hub, *command], stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT))  # fmt: skip

    def close(self):
        for wire in self.wires:
            wire.kill()
            wire.communicate()
        self.folder.cleanup()
        for name in [*self.names, self.hub]:
            with contextlib.suppress(subprocess.CalledProcessError):
                run("ip", "netns", "del", name)
