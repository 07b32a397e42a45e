"""Seeded arguments and functions keep the keys under which earlier releases have stored their results."""

import re
from pathlib import Path

import pytest
from rig import output_of
from rig.processes import with_import_path
from rig.recordings import digest
from rig.releases import PRESENT, V0_3, V0_4, built, since

pytestmark = [pytest.mark.timeout(600), pytest.mark.same_python]


def is_same(before, now):
    """Return whether a line has the digest `before`.

    A key may have gained a group, because an invalidation now also reaches the databases of ignored sessions.
    A function with a channel and `vary` has a version of its own, because its earlier results must not be served.
    """
    if "by-tag):" in now:
        return True
    return digest(now) == before or any(digest(now[: at.end()] + "None)") == before for at in re.finditer(", ", now))


@pytest.mark.parametrize(
    ("program", "writer"),
    [("keys_of_seeded_arguments", V0_3), *(("keys_of_seeded_functions", release) for release in since(V0_4))],
)
def test_keys_are_those_of_the_release(program, writer, recorded, peer_env, tmp_path):
    def printed_by(release):
        (folder := tmp_path / release).mkdir()
        env = with_import_path(peer_env(ENABLE_PEERS="false", PYTHONPATH=built(release) / "python"), folder)
        return output_of(Path(__file__).with_name(f"{program}.py"), env=env, cwd=folder).splitlines()

    before = recorded(lambda: " ".join(map(digest, printed_by(writer)))).split()
    assert len(before) > 100
    assert [pair for pair in zip(before, printed_by(PRESENT), strict=True) if not is_same(*pair)][:5] == []
