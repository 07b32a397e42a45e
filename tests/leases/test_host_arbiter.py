"""The host arbiter across restarts and users."""

import os

import pytest
from test_leases import run

import peerage
from peerage.leases import host


@pytest.fixture
def migrates(monkeypatch, tmp_path, label):
    def attempt(tmp, **settings):
        monkeypatch.setattr(host, "FOLDER", tmp_path / tmp)
        with peerage.Peers(label=label, **settings) as peers, peers.lease("migrate").hold(done="42\r\n") as held:
            return bool(held)

    monkeypatch.setattr(host, "SETTLES_S", 0.0)
    return attempt


def test_what_is_done_outlives_tmp_in_the_state_directory(migrates, tmp_path):
    state = str(tmp_path / "state")
    assert migrates("first", state_dir=state) and not migrates("second", state_dir=state) and migrates("third")


def test_what_was_done_without_a_state_directory_is_copied_there(migrates, tmp_path):
    state = str(tmp_path / "state")
    assert migrates("first") and not migrates("first", state_dir=state) and not migrates("second", state_dir=state)


def test_a_state_directory_that_can_not_be_written_gives_one_warning(migrates, tmp_path, caplog):
    (tmp_path / "file").touch()
    assert migrates("first", state_dir=str(tmp_path / "file/state")) and not migrates("first")
    assert caplog.text.count("PEER_STATE_DIR can't keep") == 1


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_a_process_that_became_another_user_gets_leases(label):
    process = run("""
        with peers.lease("as root").hold(): pass
        os.setuid(65534)
        with peers.lease("job").hold(wait=60): print("held")
        """, "host", label)
    assert process.communicate()[0] == "held\n"
