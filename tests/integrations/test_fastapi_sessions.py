"""The application docs/examples/fastapi_sessions.py runs on three workers."""

import json
from http.cookies import SimpleCookie

import pytest
from rig import until

pytest.importorskip("fastapi")

COOKIE = "__Host-session"
OWNERS = """
@app.get("/owners")
def owners() -> int:
    return sum(member.owns for member in peerage.get_peers().members())
"""


def with_cookie(session_id):
    return {"Cookie": f"{COOKIE}={session_id}"}


def log_in(worker, password="example", old_id=""):
    body = json.dumps({"name": "ann", "password": password}).encode()
    return worker.get("/login", body=body, headers={"Content-Type": "application/json", **with_cookie(old_id)})


def cookie_of(answer):
    assert answer.status == 204
    cookie = SimpleCookie(answer.headers["Set-Cookie"])[COOKIE]
    assert (cookie["secure"], cookie["httponly"], cookie["samesite"]) == (True, True, "lax")
    assert (cookie["path"], cookie["domain"]) == ("/", "")  # or browsers refuse a cookie with this prefix
    return cookie


def test_logins_and_logouts_hold_on_every_worker(serve, root, tmp_path):
    (tmp_path / "app.py").write_text((root / "docs/examples/fastapi_sessions.py").read_text() + OWNERS)
    workers = []
    for _ in range(3):  # each has its own port, so the test chooses which worker answers
        workers.append(serve("uvicorn app:app --port {port}"))
        workers[-1].await_log("Uvicorn running")
    until(lambda: all(worker.get("/owners").text == "3" for worker in workers))  # one that still joins is no replica

    def statuses(session_id):
        return {worker.get("/me", headers=with_cookie(session_id)).status for worker in workers}

    assert workers[0].get("/me").status == 401
    refused = log_in(workers[0], password="wrong")
    assert refused.status == 401 and "Set-Cookie" not in refused.headers

    first = cookie_of(log_in(workers[0], old_id="planted")).value
    assert json.loads(workers[1].get("/me", headers=with_cookie(first)).text) == {"user": "ann"}
    assert statuses(first) == {200}
    assert statuses("planted") == statuses("") == statuses("é" * 3000) == {401}

    second = cookie_of(log_in(workers[1], old_id=first)).value
    assert (statuses(first), statuses(second)) == ({401}, {200})

    other_browser = cookie_of(log_in(workers[0])).value
    assert cookie_of(workers[2].get("/logout", body=b"", headers=with_cookie(second)))["max-age"] == "0"
    assert (statuses(second), statuses(other_browser)) == ({401}, {200})

    workers.pop(0).kill()
    assert (statuses(second), statuses(other_browser)) == ({401}, {200})
