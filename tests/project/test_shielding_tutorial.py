"""Follows the tutorial on shielding with its own files and commands, in two shells."""

import os
import re
import subprocess
import sys
import time
from pathlib import Path

from rig import await_port, until
from rig.manual import ROOT, blocks

PAGE = ROOT / "docs/start/shield-an-upstream.md"


def test_a_reader_observes_shields_watches_an_outage_and_drops_a_url(spawn, peer_env, ports, tmp_path):
    web_port = ports.base + 30
    upstream_port = ports.base + 29

    def sources(language):
        found = [source for _, source in blocks(PAGE, language)]
        return [each.replace("8100", str(upstream_port)).replace("8000", str(web_port)) for each in found]

    def start_upstream(commands):
        process = spawn(["bash", "-c", commands], env=env, cwd=tmp_path)
        await_port(upstream_port)
        return process

    def enter(commands):
        """Type commands into the second terminal, and return what they print."""
        before = terminal.log.read_text()
        print(commands, "echo typed", sep="\n", file=terminal.stdin, flush=True)
        until(lambda: terminal.logged("typed") > before.count("typed"), 90, terminal.log.read_text)
        return terminal.log.read_text().removeprefix(before)

    def await_workers():
        until(lambda: len(re.findall(r" ready .* worker", enter("peerage status"))) == 4, 90, terminal.log.read_text)

    upstream_commands, observe, ask, restart, visit, drop = sources("sh")
    (tmp_path / "app.py").write_text(sources("python")[0])
    (tmp_path / "upstreams.toml").write_text(sources("toml")[0])
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    env = peer_env(ENABLE_PEERS=None, PEER_SECRET=None, PATH=path, GUNICORN_CMD_ARGS=f"--bind 127.0.0.1:{web_port}")
    terminal = spawn(["bash"], env=env, cwd=tmp_path, stdin=subprocess.PIPE, text=True)
    upstream = start_upstream(upstream_commands)

    enter(observe)
    await_workers()
    assert re.search(r"GET +/feeds/\* +3 +2 +0 ", enter(ask))

    enter(restart)
    await_workers()
    first, *others = re.findall("Cache-Status: (.*)", enter(visit))
    assert "fwd=uri-miss; stored" in first and ["hit" in each for each in others] == [True, True]
    assert upstream.logged("GET /feeds/1") == 3 + 1

    upstream.close()
    time.sleep(10)
    during_outage = enter(visit)
    assert during_outage.count('"first"') == during_outage.count("detail=stale-if-error") == 3
    assert "502 BAD GATEWAY" in enter(visit.replace("feeds/1", "feeds/2"))

    start_upstream(upstream_commands.splitlines()[-1])
    assert '"first"' in enter(visit)
    assert '"second"' in enter(drop)
