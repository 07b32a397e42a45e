"""docs/start/cache-a-site.md, followed word for word in two terminals.

The paragraph before a block tells the test, as it tells the reader, which file or terminal the block is for. A block of
text is what the commands before it must print. The surroundings differ from a reader's in two ways: the ports are free
ones, and `venv` and `pip` install nothing, because test_first_screen.py already compiles the engine.
"""

import importlib.metadata
import os
import re
import signal
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest
from rig import PATIENT_S, await_port, until
from rig.manual import BLOCK, ROOT, TUTORIAL

pytestmark = pytest.mark.timeout(600)

PROMPT = "<prompt>\n"
# What differs from run to run: process ids, addresses, durations, sizes, and counts of entries and sampled runs.
# So does the break-even hit rate, which is a ratio of two durations.
VARYING = re.compile(
    r"(?<=worker )\d+|[\d.]+:\d+|\b[\d.]+ (?:ms|s|min|KiB)\b|\d+(?= entries| runs\.)|(?<=at )\d(?= % hits)"
)


class Step(NamedTuple):
    instruction: str  # the paragraphs between the block before and this one
    language: str
    source: str
    promised: str  # the output that the page shows after the block


def steps():
    parts = BLOCK.split(TUTORIAL.read_text())
    found = [
        Step(" ".join(text.split()), language, source, "")
        for text, language, source in zip(parts[::3], parts[1::3], parts[2::3], strict=False)
    ]
    for step, following in zip(found, [*found[1:], None], strict=True):
        if step.language != "text":
            yield step._replace(promised=following.source) if following and following.language == "text" else step


def comparable(output):
    return [" ".join(VARYING.sub("*", line).split()) for line in output.splitlines()]


class Terminal:
    """A bash that keeps its folder and variables. A command that fails adds a line to the output."""

    def __init__(self, spawn, folder, env):
        self.bash = spawn(["bash"], env=env, cwd=folder, stdin=subprocess.PIPE, text=True)
        self.seen = 0
        self.run("""trap : INT; trap 'echo "failed: $BASH_COMMAND"' ERR""")

    def type(self, commands):
        self.seen = len(self.bash.log.read_text())
        self.bash.stdin.write(f"{{ {commands}\n}} < /dev/null; echo '{PROMPT.strip()}'\n")
        self.bash.stdin.flush()

    def output(self):
        return self.bash.log.read_text()[self.seen :]

    def finish(self):
        until(lambda: self.output().endswith(PROMPT), 120, self.output)
        return self.output().removesuffix(PROMPT)

    def run(self, commands):
        self.type(commands)
        return self.finish()

    def press_ctrl_c(self):
        os.killpg(self.bash.pid, signal.SIGINT)
        said = self.finish()
        assert not re.search("Traceback|failed:", said), said


def edit(file, diff):
    lines = [line or " " for line in diff.splitlines()]
    old, new = ("\n" + "".join(f"{line[1:]}\n" for line in lines if line[0] in kept) for kept in (" -", " +"))
    text = file.read_text()
    assert text.count(old) == 1, f"the place of this edit is not clear:\n{diff}"
    file.write_text(text.replace(old, new))


@pytest.fixture
def web_port(ports):
    return ports.base + ports.count - 1


@pytest.fixture
def terminals(tmp_path, spawn, ports, web_port):
    programs = tmp_path / "bin"
    programs.mkdir()
    path = f"{programs}:{Path(sys.executable).parent}:/usr/bin:/bin"
    scripts = {
        "python3": f'[ "$1 $2" = "-m venv" ] && mkdir -p "$3/bin" && echo "PATH={path}" > "$3/bin/activate"',
        "pip": 'echo "$@" > "$HOME/pip"',
    }
    for name, script in scripts.items():
        (programs / name).write_text(f"#!/bin/sh\n{script}\n")
        (programs / name).chmod(0o755)
    (tmp_path / "peerage").symlink_to(ROOT)
    (tmp_path / ".curlrc").write_text(f"connect-to = localhost:8000:127.0.0.1:{web_port}\nno-progress-meter\n")
    env = {
        "HOME": str(tmp_path),
        "PATH": f"{programs}:/usr/bin:/bin",
        "GUNICORN_CMD_ARGS": f"--bind 127.0.0.1:{web_port}",
        "PEER_LISTEN": "127.0.0.1",
        "PEER_PORT": str(ports.base),
        "PEER_TIMEOUT": str(PATIENT_S),
    }
    return {number: Terminal(spawn, tmp_path, env) for number in "12"}


def look_at_the_dashboard(open_page, web_port, instruction):
    (path,) = re.findall(r"<http://localhost:8000(\S+)>", instruction)
    with open_page() as page:
        page.goto(f"http://127.0.0.1:{web_port}{path}")
        page.get_by_text("has not repeated").first.wait_for()
        shown = page.inner_text("body")
    for label in re.findall(r"\*\*(.+?)\*\*", instruction):
        assert label.lower() in shown.lower()
    table = " ".join(shown.lower().split("memory and misses")[1].split())
    assert re.search(r"shop\.offers [^%]* 0(\.0)? ?%", table), table
    assert re.search(r"shop\.cheapest [^%]* 9\d(\.\d)? ?%", table), table


def await_four_workers(terminal):
    """Wait until all workers have joined. A reader takes longer to type the next command than they need."""
    until(lambda: terminal.run("(. ./shop.env; peerage status)").count(" ready ") == 4, 120, terminal.output, pause_s=2)


def type_in(step, terminals, web_port):
    server = terminals["1"]
    if "Ctrl-C" in step.instruction:
        server.press_ctrl_c()
    if awaited := re.search("has logged `(.+)` four times", step.instruction):
        until(lambda: server.output().count(awaited[1]) == 4, what=server.output)
        await_four_workers(terminals["2"])
    terminal = terminals[re.findall(r"[Tt]erminal (\d)", step.instruction)[-1]]
    if step.source.splitlines()[-1].startswith("gunicorn"):
        terminal.type(step.source)
        until(lambda: "Booting worker" in terminal.output(), what=terminal.output)
        await_port(web_port)
        if "-w 4" in step.source:
            await_four_workers(terminals["2"])
        return
    promised = comparable(step.promised)
    if "repeat the last command" in step.instruction:
        until(lambda: comparable(terminal.run(step.source)) == promised, what=terminal.output, pause_s=1)
    elif "another order" in step.instruction:
        assert sorted(comparable(terminal.run(step.source))) == sorted(promised)
    else:
        assert comparable(terminal.run(step.source)) == promised, terminal.output()


def test_the_tutorial_prints_what_it_promises(terminals, tmp_path, web_port, open_page):
    file = None
    for step in steps():
        if "in a browser" in step.instruction:
            look_at_the_dashboard(open_page, web_port, step.instruction)
        if step.language == "sh":
            type_in(step, terminals, web_port)
            continue
        if step.instruction:  # a diff without one continues the edits of the same file
            file = tmp_path / "shop" / re.findall(r"`(\w+\.py)`", step.instruction)[-1]
        if step.language == "python":
            file.write_text(step.source)
        else:
            edit(file, step.source)
    terminals["1"].press_ctrl_c()

    verb, clone, *packages = (tmp_path / "pip").read_text().split()
    assert (verb, (tmp_path / "shop" / clone).resolve()) == ("install", ROOT)
    assert all(map(importlib.metadata.version, packages))
