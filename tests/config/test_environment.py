"""Settings as people type them, beside the variables of other programs."""

import pytest

import peerage
from peerage._base import log_lines
from peerage._cli.doctor import Doctor
from peerage._config import environment, settings

pytestmark = pytest.mark.quick

OLD, NEW = "ab" * 32, "cd" * 32
ON = {"ENABLE_PEERS": "true", "PEER_SECRET": OLD}


def read(env):
    """The settings of a Peers with this environment, and the warnings."""
    warnings = []
    environment.checked(env, warnings.append)
    return {name: settings.show(value) for name, value in peerage.Peers.from_env(env)._node.settings.items()}, warnings


@pytest.mark.parametrize(
    ("variable", "typed", "clean"),
    [
        ("PEER_CACHE_BYTES", "64 MB", "64000000"),
        ("PEER_CACHE_BYTES", "1.5GiB", "1610612736"),
        ("PEER_CACHE_BYTES", "512Mi", "536870912"),
        ("PEER_CACHE_BYTES", "1g\n", "1000000000"),
        ("PEER_LOAD_TIMEOUT", "10 min", "600"),
        ("PEER_LOAD_TIMEOUT", "1 Minute, 30 seconds", "90"),
        ("PEER_TIMEOUT", ".5", "500ms"),
        ("PEERS", " a,\r\n b\tc\n", "a,b,c"),
        ("PEER_LISTEN", "127.0.0.1\n", "127.0.0.1"),
        ("PEER_ALLOW_CIDR", "10.0.0.0/8 ::1", "10.0.0.0/8,::1"),
        ("PEER_SECRET", f"{OLD}, {NEW}\n", f"{OLD},{NEW}"),
        ("REDIS_URL", "redis://127.0.0.1:1/0\n", "redis://127.0.0.1:1/0"),
    ],
)
def test_a_typed_value_equals_the_clean_one(variable, typed, clean):
    assert read(ON | {variable: typed}) == read(ON | {variable: clean}) != read(ON)


@pytest.mark.parametrize("typed", ["1,5GB", "MB", "1.5.1G", "64 Mbit"])
def test_an_ambiguous_size_is_refused_also_with_the_layer_off(typed):
    with pytest.raises(peerage.SettingError, match=r"^PEER_CACHE_BYTES"):
        read({"PEER_CACHE_BYTES": typed})


@pytest.mark.parametrize("ours", [{}, ON])
def test_a_kubernetes_service_named_peer_changes_nothing(ours):
    links = {"PEER_PORT": "tcp://127.0.0.1:80", "PEER_PORT_80_TCP_ADDR": "127.0.0.1", "PEER_SERVICE_PORT_HTTP": "80"}
    assert read(ours | links) == read(ours)


@pytest.mark.parametrize(
    ("variable", "value"),
    [
        ("PEERS", "https://a/b"),
        ("PEER_TIMEOUT", "5000"),
        ("PEER_PORT", "65535"),
        ("PEER_LISTEN", ":80"),
        ("PEER_BACKUP", "db2"),
        ("PEER_SECRET", "hunter2"),
    ],
)
def test_a_foreign_variable_is_an_error_only_with_the_layer_on(variable, value):
    _, (warning,) = read({variable: value, "REDIS_URL": "redis://127.0.0.1:1"})
    assert warning.startswith(f"{variable} is ignored") and "hunter2" not in warning
    with pytest.raises(peerage.SettingError, match=f"^{variable}"):
        read(ON | {variable: value})


def test_a_wrong_url_is_an_error_only_in_peer_redis_url():
    found, (warning,) = read(ON | {"REDIS_URL": "amqp://:hunter2@broker"})
    assert "redis_url" not in found and "hunter2" not in warning
    assert "user:password@" in log_lines.redact(warning)  # the log leaves the URL's syntax whole
    with pytest.raises(peerage.SettingError, match=r"^PEER_REDIS_URL: "):
        read({"PEER_REDIS_URL": "amqp://broker"})


@pytest.mark.parametrize(("ours", "used"), [("redis://cache", "redis://cache"), ("off", ""), ("", "redis://broker")])
def test_peer_redis_url_wins(ours, used):
    assert read(ON | {"REDIS_URL": "redis://broker", "PEER_REDIS_URL": ours})[0]["redis_url"] == used


def test_the_secret_may_be_in_a_file(tmp_path):
    file = tmp_path / "secret"
    env = {"ENABLE_PEERS": "true", "PEER_SECRET_FILE": str(file)}
    with pytest.raises(peerage.SettingError, match=r"^PEER_SECRET_FILE.*No such file"):
        read(env)
    assert peerage.Peers.from_env(env, secret=OLD).enabled
    file.write_text("")
    with pytest.raises(peerage.SettingError, match=r"^PEER_SECRET_FILE.*64 hex"):
        read(env)
    file.write_text(f"{OLD}\r\n{NEW}\r\n", encoding="utf-8-sig")
    assert read(env)[0]["secret"] == f"{OLD},{NEW}"
    with pytest.raises(peerage.SettingError, match="only one of the two"):
        read(env | ON)


@pytest.mark.parametrize("name", ["PEER_ENCRIPTION", "PEERS_ENCRYPTION", "peer_encryption", "PEERAGE_ENCRYPTION"])
def test_the_doctor_shows_misspelt_names(name):
    findings = []
    assert Doctor(ON | {name: "true", "PERL5LIB": "x"}, findings.append).settings()
    assert findings[0].said == f"no settings of peerage: {name} (did you mean PEER_ENCRYPTION?)"
