"""Tests the alerts for models that fail, hang and stall amid healthy traffic, with a real SDK over TLS on two hosts."""

import contextlib
import json
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest
from rig import DEADLINE_S, hosts, until

pytest.importorskip("openai")

PROGRAM = str(Path(__file__).with_name("models_site.py"))
RULES = Path(__file__).parents[2] / "deploy/prometheus-rules.yaml"
STATES = {"model fails": "fails with HTTP 500", "model hangs": "no answer", "streams of model stalls": "no answer"}
ALERTS = {"model fails": "Fails", "model hangs": "Hangs", "streams of model stalls": "Hangs"}
SHOWN_S = 10
HEALTHY_SCRAPES = 5
ALERTED_S = 70  # a hang alerts once it has lasted a minute, for four scrapes


def rule_test(folder):
    """Return a test for promtool with all scrapes of both hosts, as if they had been 15 s apart."""
    by_host = [[json.loads(line) for line in path.read_text().splitlines()] for path in folder.glob("metrics-*")]
    count = min(map(len, by_host))
    series = {}
    for host, scrapes in enumerate(by_host):
        for at, text in enumerate(scrapes[-count:]):
            for line in text.splitlines():
                if line.startswith("peerage_function_"):
                    name, _, value = line.replace("{", f'{{job="web",instance="{host}",', 1).rpartition(" ")
                    series.setdefault(name, ["_"] * count)[at] = value
    fired = [
        {"labels": f'{{alertname="PeerageUpstream{name}", kind="{kind}"}}', "value": 1} for kind, name in ALERTS.items()
    ]
    query = 'count by (alertname, kind) (ALERTS{alertstate="firing"})'
    test = {
        "interval": "15s",
        "input_series": [{"series": name, "values": " ".join(values)} for name, values in series.items()],
        "promql_expr_test": [{"expr": query, "eval_time": f"{15 * (count - 1)}s", "exp_samples": fired}],
    }
    return {"rule_files": [str(RULES)], "evaluation_interval": "15s", "tests": [test]}


@pytest.mark.alone
@pytest.mark.timeout(240)
@pytest.mark.parametrize("route", [[], ["proxy"]], ids=["direct", "through a proxy"])
def test_each_fault_is_named_and_raises_its_alert(spawn, peer_env, stack, tmp_path, route):
    if reason := hosts.why_not():
        pytest.skip(reason)
    net = stack.enter_context(contextlib.closing(hosts.Hosts(2)))
    origin = net.address(0)
    making = f"openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=origin -addext subjectAltName=IP:{origin} -keyout -"
    (tmp_path / "origin.pem").write_bytes(subprocess.run(making.split(), check=True, capture_output=True).stdout)

    def env_of(host, **changes):
        address = net.address(host)
        return peer_env(PEERS=net.peers, PEER_LISTEN=address, PEER_ADVERTISE_ADDR=address, **changes)

    def output_of(*words):
        command = net.container(1, sys.executable, "-m", "peerage", *words)
        done = subprocess.run(command, env=env_of(1), capture_output=True, text=True, timeout=DEADLINE_S, check=False)
        return " ".join(done.stdout.split())

    def count_scrapes():
        return sorted(len(path.read_text().splitlines()) for path in tmp_path.glob("metrics-*"))

    spawn(net.command(0, sys.executable, PROGRAM, "origin", origin, str(tmp_path)))
    for host in range(2):
        command = net.container(host, sys.executable, PROGRAM, "worker", origin, str(tmp_path), *route)
        spawn(command, env=env_of(host, PEER_ROLE="worker"))
    until(lambda: len(count_scrapes()) == 2 and count_scrapes()[0] >= HEALTHY_SCRAPES)
    until(lambda: json.loads(output_of("top", "--json"))["verdict"] == ["well", "All 2 workers are well"])
    assert (tmp_path / "tunnelled").exists() == bool(route)

    (tmp_path / "broken").touch()
    began = time.monotonic()
    time.sleep(SHOWN_S - 1)
    top = json.loads(output_of("top", "--json"))
    states = {problem["part"]: problem["state"] for problem in top["problems"] if problem["level"] == "bad"}
    assert {kind: state[: len(STATES.get(kind, ""))] for kind, state in states.items()} == STATES, top["problems"]
    for text in top["verdict"][1], top["upstreams"][0]["says"], output_of("doctor"):
        assert all(kind in text for kind in STATES) and "HTTP 500" in text and "model well" not in text, text

    if shutil.which("promtool") is None:
        pytest.skip("no promtool (Debian package prometheus)")
    time.sleep(max(began + ALERTED_S - time.monotonic(), 0))
    (tmp_path / "test.yaml").write_text(json.dumps(rule_test(tmp_path)))
    done = subprocess.run(
        ["promtool", "test", "rules", tmp_path / "test.yaml"], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
