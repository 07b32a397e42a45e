"""Settings: environment variables, or the same as keyword arguments. The error for a wrong one is a single
line with the variable, the wrong value, and what is allowed.

This file turns texts into numbers and flags. The native part checks ranges and names, with the same kind of
errors.
"""

from __future__ import annotations

import contextlib
import math
import operator
import os
import pwd
import re
from collections.abc import Callable, Iterable, Mapping
from fractions import Fraction
from types import NoneType
from typing import Any, NamedTuple

from .._base import durations
from .._native import SettingError
from .._base.suggestions import did_you_mean
from .._base.checks import line, shown

FLAGS = {"true": True, "1": True, "yes": True, "on": True,
         "false": False, "0": False, "no": False, "off": False}  # fmt: skip
POSTGRES_SCHEMES = "postgres://", "postgresql://"
REDIS_SCHEMES = ("redis://", "rediss://", "valkey://", "valkeys://", "unix://",
                 "redis+sentinel://", "rediss+sentinel://", "valkey+sentinel://", "valkeys+sentinel://")
SECRET_FILE_CHARS_MAX = 4096


class Wrong(Exception):
    """The value is wrong. The text says what is allowed."""


class Hidden:
    """A secret on its way to the native part. Its repr shows nothing, and so no traceback shows the
    secret."""

    __slots__ = ("shown",)

    def __init__(self, value: Any) -> None:
        self.shown = value

    def __repr__(self) -> str:
        return "<hidden>"


def flag(value: Any) -> bool:
    if isinstance(value, bool):
        return value
    takes = "true or false"
    try:
        return FLAGS[written(value, takes).lower()]
    except KeyError:
        raise Wrong(takes) from None


def encryption(value: Any) -> bool | str:
    if isinstance(value, str) and value.strip().lower() == "prefer":
        return "prefer"
    try:
        return flag(value)
    except Wrong:
        raise Wrong("true, false or prefer") from None


def written(value: Any, takes: str) -> str:
    """The value as text, as it would stand in the environment."""
    if isinstance(value, str):
        return value.strip()
    try:
        number = operator.index(value)
    except TypeError:
        raise Wrong(takes) from None
    if isinstance(value, bool) or not 0 <= number < 1 << 63:
        raise Wrong(takes)
    return str(number)


def whole(least: int, most: int, what: str) -> Callable[[Any], int]:
    takes = f"{what}, {least} to {most}"

    def read(value: Any) -> int:
        text = written(value, takes)
        if not text.isascii() or not text.isdigit():
            raise Wrong(takes)
        number = int(text[:20])
        if not least <= number <= most:
            raise Wrong(takes)
        return number

    return read


def seconds(value: Any) -> float:
    try:
        number = durations.seconds("", value)
    except (TypeError, ValueError):
        number = math.nan
    if not 0 < number < math.inf:
        raise Wrong("seconds, such as 0.25, or a text such as 250ms")
    return number


def size(value: Any) -> int:
    takes = "bytes, such as 64MiB, 1.5 GB or 512Mi"
    found = re.fullmatch(r"(\d{0,18}\.?\d{1,18})\s*(?:([kmgt])(i?))?(?:b|bytes?)?", written(value, takes).lower())
    if found is None:
        raise Wrong(takes)
    power = "kmgt".index(found[2]) + 1 if found[2] else 0
    number = int(Fraction(found[1]) * (1024 if found[3] else 1000) ** power)
    if not 0 < number < 1 << 63:
        raise Wrong(takes)
    return number


def text(value: Any) -> str:
    if not isinstance(value, str):
        raise Wrong("text")
    return value


def stripped(value: Any) -> str:
    return text(value).strip()


def texts(value: Any) -> str:
    """A list of texts, or one text with commas, spaces or line breaks. The native part takes commas."""
    if isinstance(value, Iterable) and not isinstance(value, (str, bytes, Mapping)):
        parts = list(value)
        if not all(isinstance(part, str) for part in parts):
            raise Wrong("a list of texts")
        value = ",".join(parts)
    return re.sub(r"[\s,]+", ",", stripped(value)) or text(value)


def secret_file(value: Any) -> str:
    """The secrets in this file."""
    try:
        with open(value if isinstance(value, os.PathLike) else stripped(value), encoding="utf-8-sig") as file:
            found = texts(file.read(SECRET_FILE_CHARS_MAX))
    except OSError as error:
        raise Wrong(f"the path of a readable file ({error.strerror})") from None
    except ValueError:      # no text, or no path
        found = ""
    if not re.fullmatch(r"[0-9a-fA-F]{64}(,[0-9a-fA-F]{64})?", found):
        raise Wrong("the path of a file with one or two secrets of 64 hex characters")
    return found


def redis_url(value: Any) -> str:
    url = stripped(value)
    return "" if FLAGS.get(url.lower()) is False else url


def arbiter(value: Any) -> str:
    url = value.strip() if isinstance(value, str) else ""
    if url != "host" and not url.startswith(POSTGRES_SCHEMES) and not url.lower().startswith(REDIS_SCHEMES):
        raise Wrong("host, redis://..., rediss://..., valkey://..., unix://... or postgresql://...")
    return url


def lease_ttl(value: Any) -> float:
    number = seconds(value)
    if not 1 <= number <= 3600:
        raise Wrong("seconds from 1 to 3600")
    return number


def split_ttl(value: Any) -> float:
    """Return the seconds, or 0 for "off"."""
    if value == 0 or (isinstance(value, str) and FLAGS.get(value.strip().lower()) is False):
        return 0.0
    with contextlib.suppress(Wrong):
        if (number := seconds(value)) >= 1:
            return number
    raise Wrong("seconds, at least 1, or off")


def role(value: Any) -> str:
    name = stripped(value).lower()
    if name not in ("worker", "guest"):
        raise Wrong("worker or guest")
    return name


def directory(value: Any) -> str:
    path = stripped(os.fspath(value) if isinstance(value, os.PathLike) else value)
    if not path or os.path.isfile(path):
        raise Wrong("the path of a directory")
    return _absolute(path)


def _absolute(path: str) -> str:
    try:
        os.fsencode(path)
    except UnicodeEncodeError:
        raise Wrong("a path that the locale can encode: set PYTHONUTF8=1") from None
    return os.path.abspath(os.path.expanduser(path))


def socket_path(value: Any) -> str:
    path = stripped(os.fspath(value) if isinstance(value, os.PathLike) else value)
    whole_path = _absolute(path)
    if not path or "\0" in path or len(os.fsencode(whole_path)) > 107:
        raise Wrong("the path of a Unix socket, of at most 107 bytes")
    return whole_path


def user_id(value: Any) -> int:
    """Return the id of a user that is given by name or by id. An id needs no account, as in a container."""
    takes = "the name of a user that exists, or a user's id"
    name = written(value, takes)
    if name.isdigit():
        return whole(0, (1 << 32) - 2, "a user's id")(name)
    try:
        return pwd.getpwnam(name).pw_uid
    except (KeyError, ValueError):
        raise Wrong(takes) from None


class Setting(NamedTuple):
    variable: str
    keyword: str
    option: str | None      # its name in the native part; None: only Python uses it
    read: Callable[[Any], Any]


SETTINGS = [
    Setting("ENABLE_PEERS", "enable_peers", "enabled", flag),
    Setting("PEER_SECRET", "secret", "secret", texts),
    Setting("PEER_SECRET_FILE", "secret_file", None, secret_file),
    Setting("PEERS", "peers", "peers", texts),
    Setting("PEER_PORT", "port", "port", whole(1, 65535, "a port")),
    Setting("PEER_PORT_RANGE", "port_range", "port_range", whole(1, 1024, "how many ports")),
    Setting("PEER_LISTEN", "listen", "listen", stripped),
    Setting("PEER_ADVERTISE_ADDR", "advertise_addr", "advertise", stripped),
    Setting("PEER_ALLOW_CIDR", "allow_cidr", "allow_cidr", texts),
    Setting("PEER_ENCRYPTION", "encryption", "encryption", encryption),
    Setting("PEER_LABEL", "label", "label", text),
    Setting("PEER_RELEASE", "release", None, stripped),
    Setting("PEER_ROLE", "role", None, role),
    Setting("PEER_ZONE", "zone", "zone", stripped),
    Setting("PEER_STATE_DIR", "state_dir", None, directory),
    Setting("PEER_JOURNAL", "journal", None, flag),
    Setting("PEER_TIMEOUT", "timeout", "timeout_s", seconds),
    Setting("PEER_LOAD_TIMEOUT", "load_timeout", "load_timeout_s", seconds),
    Setting("PEER_SPLIT_TTL", "split_ttl", None, split_ttl),
    Setting("PEER_LOAD_THREADS", "load_threads", None, whole(1, 1024, "how many threads")),
    Setting("PEER_BACKUP", "backup", "backup", flag),
    Setting("PEER_COORDINATE", "coordinate", "coordinate", flag),
    Setting("PEER_UNIX_SOCKETS", "unix_sockets", "unix_sockets", flag),
    Setting("PEER_BUSY_POLL_US", "busy_poll_us", "busy_poll_us", whole(0, 200, "microseconds")),
    Setting("PEER_CACHE_BYTES", "cache_bytes", "cache_bytes", size),
    Setting("PEER_REDIS_URL", "redis_url", "redis_url", redis_url),
    Setting("REDIS_URL", "redis_url", "redis_url", redis_url),
    Setting("PEER_REDIS_PREFIX", "redis_prefix", "redis_prefix", text),
    Setting("PEER_ARBITER", "arbiter", None, arbiter),
    Setting("PEER_LEASE_TTL", "lease_ttl", None, lease_ttl),
    Setting("PEER_HOLDER", "holder", None, socket_path),
    Setting("PEER_HOLDER_USER", "holder_user", None, user_id),
]
SECRETS = {"secret", "secret_file", "redis_url", "arbiter"}   # keywords; never shown
BY_KEYWORD = {setting.keyword: setting for setting in SETTINGS}
NATIVE_ENCRYPTION = {False: 0, True: 1, "prefer": 2}     # as in peerage.h
DEFAULTS = {"enable_peers": False, "encryption": "prefer", "load_threads": 32, "lease_ttl": 15.0}


def hide(given: Mapping[str, Any]) -> dict[str, Any]:
    """The same settings with hidden secrets. Functions that may raise get only these."""
    return {
        keyword: Hidden(value) if keyword in SECRETS and type(value) not in (Hidden, NoneType) else value
        for keyword, value in given.items()
    }


def replaced_by(given: Iterable[str]) -> set[str]:
    """The keywords whose former values these ones replace. The secret has two."""
    keywords, of_secret = set(given), {"secret", "secret_file"}
    return keywords | of_secret if keywords & of_secret else keywords


def show(value: Any) -> Any:
    return value.shown if type(value) is Hidden else value


def wrong(setting: Setting, got: Any, takes: str) -> SettingError:
    said = f'"{line(got)}"' if isinstance(got, str) else shown(got)
    if setting.keyword in SECRETS:
        said = "something else"
    return SettingError(f"{setting.variable}: got {said}, takes {takes}")


def read(setting: Setting, value: Any) -> Any:
    """The value in the setting's own type. Raises Wrong."""
    found = setting.read(show(value))
    if isinstance(found, str) and not is_plain(found):
        raise Wrong("text in UTF-8, without NUL")
    return Hidden(found) if setting.keyword in SECRETS else found


def is_plain(text: str) -> bool:
    """Can the native part take this text?"""
    try:
        return b"\0" not in text.encode()
    except UnicodeEncodeError:
        return False


def check(given: Mapping[str, Any]) -> dict[str, Any]:
    """Check keyword arguments. Returns them in their own types, with the defaults that Python needs."""
    checked: dict[str, Any] = dict(DEFAULTS)
    for keyword, value in given.items():
        setting = BY_KEYWORD.get(keyword)
        if setting is None:
            raise TypeError(f"Peers() got an unexpected setting {shown(keyword)}" + _advice(keyword))
        if value is None:
            continue
        try:
            checked[keyword] = read(setting, value)
            continue
        except Wrong as error:
            takes = str(error)
        raise wrong(setting, value, takes)      # outside of `except`, for a short traceback
    if "secret_file" in checked:
        if "secret" in checked:
            raise SettingError("PEER_SECRET_FILE: got PEER_SECRET as well, takes only one of the two")
        checked["secret"] = checked.pop("secret_file")
    return checked


def _advice(keyword: str) -> str:
    """Suggest a setting for an unknown keyword, which may be spelt like the variable."""
    return did_you_mean(keyword.lower().removeprefix("peer_"), [*BY_KEYWORD, "observer"]) or "; see docs/reference/settings.md"


def native_options(settings: Mapping[str, Any], observer: bool) -> dict[str, Any]:
    options = {
        s.option: show(settings[s.keyword])
        for s in SETTINGS if s.option and s.keyword in settings
    }
    options["observer"] = observer
    options["encryption"] = NATIVE_ENCRYPTION[settings.get("encryption", "prefer")]
    options["redis_authorities"] = authorities(options.get("redis_url") or "")
    return options


def authorities(redis_url: str) -> str | None:
    """The certificates that Python trusts. An OpenSSL inside a wheel can't know where they are."""
    if not redis_url.lower().startswith(("rediss", "valkeys")):
        return None
    try:
        import ssl
    except ImportError:     # a Python without TLS
        return None
    paths = ssl.get_default_verify_paths()
    return paths.cafile or paths.capath
