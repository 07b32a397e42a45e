"""Checks of the deployment files. (tests/project/deploy runs them.)"""

import fnmatch
import http.server
import json
import math
import os
import re
import shutil
import subprocess
import sys
import threading
from pathlib import Path

import pytest

import peerage
from peerage import metrics
from peerage._databases.polling import status
from peerage._monitoring.diagnosis import series, throttle_series
from peerage._node.processes import _unreachable

ROOT = Path(__file__).resolve().parents[2]
DEPLOY = ROOT / "deploy"

@pytest.mark.parametrize("name", ["peerage.service", "peerage-hold.service"])
def test_the_systemd_unit_is_valid(tmp_path, name):
    """systemd checks it. The programs that the unit starts are replaced, because they are not installed
    here."""
    if shutil.which("systemd-analyze") is None:
        pytest.skip("no systemd-analyze")
    unit = tmp_path / name
    text = (DEPLOY / name).read_text()
    unit.write_text(re.sub(r"^ExecStart=.*$", "ExecStart=/bin/true", text, flags=re.MULTILINE))
    done = subprocess.run(
        ["systemd-analyze", "verify", "--man=no", str(unit)],
        text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
    )  # fmt: skip
    about_it = [line for line in done.stdout.splitlines() if "peerage" in line]
    assert done.returncode == 0 and not about_it, done.stdout


@pytest.mark.parametrize("name", ["peerage.service", "peerage-hold.service"])
def test_the_systemd_unit_is_hardened(tmp_path, name):
    text = (DEPLOY / name).read_text()
    for line in ("NoNewPrivileges=yes", "ProtectSystem=strict", "CapabilityBoundingSet=", "DynamicUser=yes"):
        assert f"\n{line}\n" in text


def test_workers_restart_at_different_times_after_a_failure(tmp_path):
    """After a failure, the stop command of the unit waits for a random time. After a normal stop it does not
    wait."""
    text = (DEPLOY / "peerage.service").read_text()
    (command,) = re.findall(r"^ExecStopPost=/bin/sh -c '(.*)'$", text, re.MULTILINE)
    (tmp_path / "sleep").write_text('#!/bin/sh\necho "$1" >>"$LOG"\n')
    (tmp_path / "sleep").chmod(0o755)
    log = tmp_path / "log"
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "LOG": str(log)}
    subprocess.run(["sh", "-c", command], env=environment | {"SERVICE_RESULT": "success"}, check=True)
    assert not log.exists()
    for _ in range(40):
        subprocess.run(["sh", "-c", command], env=environment | {"SERVICE_RESULT": "signal"}, check=True)
    waits = {int(line) for line in log.read_text().split()}
    assert len(waits) >= 3 and max(waits) <= 4


@pytest.fixture(scope="module")
def kubernetes():
    yaml = pytest.importorskip("yaml")
    return list(yaml.safe_load_all((DEPLOY / "kubernetes.yaml").read_text()))


def named(documents, kind, name):
    (found,) = [d for d in documents if d["kind"] == kind and d["metadata"]["name"] == name]
    return found


def selects(selector, labels):
    expressions = selector.get("matchExpressions", ())
    assert all(one["operator"] == "In" for one in expressions)
    return (selector.get("matchLabels", {}).items() <= labels.items()
            and all(labels.get(one["key"]) in one["values"] for one in expressions))


def test_kubernetes_ports_selectors_and_names_agree(kubernetes):
    web = named(kubernetes, "Deployment", "peerage")["spec"]["template"]
    (container,) = web["spec"]["containers"]
    environment = {e["name"]: e for e in container["env"]}
    labels = web["metadata"]["labels"]
    peers = named(kubernetes, "Service", environment["PEERS"]["value"])["spec"]
    assert peers["clusterIP"] == "None" and peers["publishNotReadyAddresses"] is True
    assert peers["selector"].items() <= labels.items()

    workers = int(environment["WEB_CONCURRENCY"]["value"])
    first, count = (int(environment[n]["value"]) for n in ("PEER_PORT", "PEER_PORT_RANGE"))
    assert count == workers + 1
    policy = named(kubernetes, "NetworkPolicy", "peerage")["spec"]
    opened = policy["ingress"][0]
    assert {p["protocol"] for p in opened["ports"]} == {"TCP", "UDP"}
    for port in opened["ports"]:
        assert (port["port"], port["endPort"]) == (first, first + count - 1)
    assert opened["from"] == [{"podSelector": policy["podSelector"]}]
    assert selects(policy["podSelector"], labels)

    address = environment["PEER_ADVERTISE_ADDR"]["valueFrom"]["fieldRef"]["fieldPath"]
    assert address == "status.podIP"
    assert environment["PEER_ZONE"]["valueFrom"]["fieldRef"]["fieldPath"] == "spec.nodeName"
    assert "value" not in environment["PEER_SECRET"]
    assert container["lifecycle"]["preStop"]
    for kind in ("Deployment",):
        for document in kubernetes:
            if document["kind"] == kind:
                spec = document["spec"]
                assert spec["selector"]["matchLabels"] == spec["template"]["metadata"]["labels"]


def test_a_drain_leaves_the_last_pod_and_may_evict_one_of_more(kubernetes):
    budget = named(kubernetes, "PodDisruptionBudget", "peerage")["spec"]
    share = int(budget["minAvailable"].removesuffix("%")) / 100
    assert "maxUnavailable" not in budget
    assert [pods - math.ceil(pods * share) for pods in (1, 2, 3)] == [0, 1, 1]


def test_the_job_reaches_the_fleet_and_gets_no_requests(kubernetes):
    job = pytest.importorskip("yaml").safe_load((DEPLOY / "kubernetes-job.yaml").read_text())["spec"]["template"]
    labels = job["metadata"]["labels"]
    policy = named(kubernetes, "NetworkPolicy", "peerage")["spec"]
    assert selects(policy["podSelector"], labels) and selects(policy["ingress"][0]["from"][0]["podSelector"], labels)
    assert not selects(policy["podSelector"], {"app": "peerage-upstream"})
    for document in kubernetes:
        if selector := document["spec"].get("selector"):
            assert not selects({"matchLabels": selector} if document["kind"] == "Service" else selector, labels)
    web = named(kubernetes, "Deployment", "peerage")["spec"]["template"]
    of_job, of_web = ({e["name"]: e for e in one["spec"]["containers"][0]["env"]} for one in (job, web))
    for name in "ENABLE_PEERS", "PEERS", "PEER_PORT", "PEER_PORT_RANGE", "PEER_ADVERTISE_ADDR", "PEER_SECRET":
        assert of_job[name] == of_web[name]


def test_kubernetes_restarts_no_pod_for_waiting_to_join(kubernetes):
    (container,) = named(kubernetes, "Deployment", "peerage")["spec"]["template"]["spec"]["containers"]
    paths = {kind: container[f"{kind}Probe"]["httpGet"]["path"] for kind in ("startup", "liveness", "readiness")}
    assert paths == {"startup": "/livez", "liveness": "/livez", "readiness": "/readyz"}
    demo = (ROOT / "python/peerage_demo/app.py").read_text()
    assert all(f'Route("{path}"' in demo for path in paths.values())


def test_workflows_are_valid_and_their_scripts_exist():
    yaml = pytest.importorskip("yaml")
    called = set()
    for path in (ROOT / ".github" / "workflows").glob("*.yml"):
        workflow = yaml.safe_load(path.read_text())
        for job in workflow["jobs"].values():
            if "uses" in job:       # it calls another workflow
                called.add(job["uses"])
                continue
            assert job["timeout-minutes"] > 0
            for step in job["steps"]:
                called |= set(re.findall(r"(?:scripts|deploy|\.ci)/[\w./-]+", step.get("run", "")))
    assert {".ci/run", "scripts/demo.sh", "deploy/remote-deploy.sh"} <= called
    for name in called:
        assert (ROOT / name).is_file(), name


def test_every_supported_python_gets_a_wheel():
    text = (ROOT / "pyproject.toml").read_text()
    (oldest,) = re.findall(r'^requires-python = ">=3\.(\d+)"$', text, re.MULTILINE)
    built = [int(minor) for minor in re.findall(r'"cp3(\d+)-\*"', text)]
    assert built == list(range(int(oldest), max(built) + 1))


def test_the_deploy_workflow_passes_every_setting():
    text = (ROOT / ".github" / "workflows" / "deploy.yml").read_text()
    for name in ("ENABLE_PEERS", "PEERS", "PEER_PORT", "PEER_ADVERTISE_ADDR", "PEER_ALLOW_CIDR", "PEER_ENCRYPTION",
                 "HEALTH_PATH"):
        assert f"{name}: ${{{{ vars.{name} }}}}" in text
    assert "PEER_SECRET: ${{ secrets.PEER_SECRET }}" in text
    assert "APP_ENV: ${{ secrets.APP_ENV }}" in text and "--env-file app.env" in text


def test_the_image_is_built_from_files_that_exist():
    text = (DEPLOY / "Dockerfile").read_text()
    assert text.count("\nFROM ") == 2 and "\nUSER 10001" in text and "\nHEALTHCHECK " in text
    for line in re.findall(r"^COPY (?!--from)(.*)$", text, re.MULTILINE):
        for source in line.split()[:-1]:
            assert (ROOT / source).exists(), source
            assert is_sent(source), f"{source} is left out by .dockerignore"
    for built in (".git", ".venv", "build", "native/build/x.o", "python/peerage/_native.so", "tests"):
        assert not is_sent(built), built


def test_workers_get_one_arena_unless_their_own_settings_say_otherwise(kubernetes):
    (container,) = named(kubernetes, "Deployment", "peerage")["spec"]["template"]["spec"]["containers"]
    assert {"name": "MALLOC_ARENA_MAX", "value": "1"} in container["env"]
    assert "\n    MALLOC_ARENA_MAX=1 " in (DEPLOY / "Dockerfile").read_text().rpartition("\nFROM ")[2]
    for unit in ("peerage.service", "peerage-tasks.service"):
        assert "\nEnvironment=MALLOC_ARENA_MAX=1\n" in (DEPLOY / unit).read_text()
    # Compose's own `environment` would override both the image and app.env.
    assert "MALLOC_ARENA_MAX:" not in (DEPLOY / "compose.prod.yaml").read_text()


def test_the_health_check_of_the_image_asks_for_health_path():
    class Shop(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200 if self.path == "/up" else 404)
            self.end_headers()

    (command,) = re.findall(r"^HEALTHCHECK .*\n +CMD (.*)$", (DEPLOY / "Dockerfile").read_text(), re.MULTILINE)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Shop) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        command = command.replace(":8000", f":{server.server_port}")
        for path, healthy in (("/up", True), ("/readyz", False)):
            env = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", "HEALTH_PATH": path}
            done = subprocess.run(["sh", "-c", command], env=env, capture_output=True)
            assert (done.returncode == 0) == healthy, done.stderr
        server.shutdown()


def is_sent(path):
    """Does `docker build` get this file? The last line of .dockerignore that matches decides."""
    sent = True
    for line in (ROOT / ".dockerignore").read_text().splitlines():
        pattern = line.removeprefix("!").replace("**/", "")
        parts = [path, Path(path).name, *map(str, Path(path).parents)]
        if line and not line.startswith("#") and any(fnmatch.fnmatch(part, pattern) for part in parts):
            sent = line.startswith("!")
    return sent


def test_alerts_and_dashboard_use_metrics_that_exist():
    with peerage.Peers() as peers:
        peers.every("1d")(lambda: None)
        text = metrics.text(peers)
    exist = set(re.findall(r"^(peerage_\w+)", text, re.MULTILINE))
    exist |= {f"peerage_{name}" for name in status.METRICS}      # only a polled database has them
    exist |= {_unreachable.METRIC, *(f"peerage_function_{name}{'_total' * metric.is_counter}"      # some exist only during a fault
                                     for name, metric in series.METRICS.items())}
    exist |= {f"peerage_throttle_{name}{'_total' * (kind == 'counter')}" for name, (kind, _) in throttle_series.METRICS.items()}
    for name in ("prometheus-rules.yaml", "grafana-dashboard.json"):
        asked = set(re.findall(r"\bpeerage_\w+", (DEPLOY / name).read_text()))
        assert len(asked) > 10
        assert asked <= exist, (name, asked - exist)


def test_every_alert_has_its_labels_and_texts():
    yaml = pytest.importorskip("yaml")
    (group,) = yaml.safe_load((DEPLOY / "prometheus-rules.yaml").read_text())["groups"]
    names = [rule["alert"] for rule in group["rules"]]
    assert len(names) == len(set(names)) >= 8
    explained = (ROOT / "docs/reference/metrics-and-logs.md").read_text()
    for rule in group["rules"]:
        assert rule["expr"] and rule["labels"]["severity"] in ("critical", "warning", "info")
        assert rule["annotations"]["summary"] and rule["annotations"]["action"]
        assert rule["alert"] in explained


def test_each_fault_raises_its_alert_and_a_healthy_fleet_raises_none():
    if shutil.which("promtool") is None:
        pytest.skip("no promtool (Debian package prometheus)")
    done = subprocess.run(["promtool", "test", "rules", ROOT / "tests/project/deploy/alerts.yaml"],
                          text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.returncode == 0, done.stdout


def test_the_dashboard_has_no_broken_panel():
    dashboard = json.loads((DEPLOY / "grafana-dashboard.json").read_text())
    places = [tuple(panel["gridPos"].values()) for panel in dashboard["panels"]]
    assert len(places) == len(set(places)) >= 8
    for panel in dashboard["panels"]:
        assert panel["targets"] and panel["description"]


def test_the_holder_can_run_as_a_user_of_its_own(tmp_path):
    if not (shutil.which("systemd-analyze") and shutil.which("systemd-sysusers")):
        pytest.skip("no systemd-analyze or systemd-sysusers")
    drop_in = (DEPLOY / "peerage-hold-user.conf").read_text()
    unit = tmp_path / "peerage-hold.service"
    (tmp_path / f"{unit.name}.d").mkdir()
    for path, text in (unit, (DEPLOY / unit.name).read_text()), (tmp_path / f"{unit.name}.d/user.conf", drop_in):
        path.write_text(text.replace("/opt/peerage/venv/bin/peerage", "/bin/true"))
    done = subprocess.run(["systemd-analyze", "verify", "--man=no", unit], text=True, capture_output=True, check=False)
    assert done.returncode == 0 and "peerage" not in done.stderr, done.stderr

    (tmp_path / "etc").mkdir()
    made = subprocess.run(["systemd-sysusers", "--dry-run", "--root", tmp_path, "-"],
                          input=(DEPLOY / "peerage-sysusers.conf").read_text(), text=True, capture_output=True, check=True)
    own, served, trusted = (re.search(rf"{key}([\w-]+)", drop_in)[1]
                            for key in ("\nUser=", "--serve-user ", "PEER_HOLDER_USER="))
    assert (served, trusted) == ("peerage", own)
    assert set(re.findall(r"Creating user '?([\w-]+)", made.stderr)) == {own, served}
