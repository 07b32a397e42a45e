"""Reads a request and its route from the record of a handle of libcurl, and a response from its buffer of headers."""

from __future__ import annotations

import base64
import hashlib
import io
import os
import re
import threading
import time

from ..._adapters.http.headers import Headers, value_of
from ..._adapters.http.urls import split_url
from .._keys import tls
from .._model.calls import whole_body
from .._model.routes import Route, is_local
from .curl_handles import FILE, KEYED, record_of

_PROXIES = "http_proxy", "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"
_VARIABLES = *_PROXIES, "no_proxy", "NO_PROXY", "CURL_IMPERSONATE", "CURL_IMPERSONATE_HEADERS"
_OF_STREAMS = "WRITEFUNCTION", "HEADERFUNCTION", "CONNECT_ONLY"
_WITHOUT_PATH = re.compile(r"^(\w+://[^/?#]*)(?=[?#]|$)")
_LOGIN = re.compile(rb"^\w+://([^/?#]*)@")
_HEAD = re.compile(rb"^(HTTP/\S+) +(\d{3}) ?(.*)((?:\n(?!HTTP/).*)*)", re.MULTILINE)
_HEADER = re.compile(rb"^([^:\n]+):[ \t]*(.*)", re.MULTILINE)
_FOLD = re.compile(rb"\n(?=[ \t])")


class Transfer:
    """The request that a handle is about to send."""

    def __init__(self, curl: object) -> None:
        record = record_of(curl)
        self.settings = record.settings
        self.options = options = dict(self.settings)
        self.url = _WITHOUT_PATH.sub(r"\1/", os.fsdecode(options.get("URL") or ""))
        is_upload = options.get("UPLOAD") or "MIMEPOST" in options
        self.body = None if is_upload else whole_body(options.get("POSTFIELDS"))
        is_post = is_upload or options.get("POST") or "POSTFIELDS" in options
        implied = "HEAD" if options.get("NOBODY") else "POST" if is_post else "GET"
        self.method = os.fsdecode(options.get("CUSTOMREQUEST") or implied)
        self.is_of_session = ("COOKIELIST", b"ALL") in self.settings  # only then do we know all its cookies
        self._others: list[object] = []  # what the headers can't express
        self.headers = self._read_headers()
        self._doubt = "" if record.is_whole else "options that were set before peerage could see them"
        if record.thread != threading.get_ident():  # we would miss its caller's `bypass()` and tenant
            self._doubt = "been passed to another thread"

    @property
    def is_buffered(self) -> bool:
        """Whether a session has prepared the request, and takes the whole response from two new buffers."""
        buffers = self.options.get("HEADERDATA"), self.options.get("WRITEDATA")
        are_new = all(type(buffer) is io.BytesIO and not buffer.tell() for buffer in buffers)
        return are_new and self.options.keys().isdisjoint(_OF_STREAMS) and self.is_of_session

    def _values_of(self, name: str) -> list[bytes]:
        values = [value or () for given, value in self.settings if given == name]
        return [each for value in values for each in (value if isinstance(value, tuple) else [value])]

    def _read_headers(self) -> Headers:
        headers: Headers = []
        for line in self._values_of("HTTPHEADER"):
            name, _, value = line.partition(b":")
            if value.strip():
                headers.append((name.lower(), value.strip()))
            else:  # this line removes one of libcurl's headers, or sends an empty header
                self._others.append(line)
        if cookies := self._read_cookies(has_own_host=bool(value_of(headers, b"host"))):
            headers.append((b"cookie", b"; ".join(cookies)))
        login = self._values_of("USERNAME")[-1:] + self._values_of("PASSWORD")[-1:]
        if login := login or _LOGIN.findall(os.fsencode(self.url)):
            headers.append((b"authorization", b"Basic " + base64.b64encode(b":".join(login))))
        return headers

    def _read_cookies(self, *, has_own_host: bool) -> list[bytes]:
        """Return the jar's cookies that libcurl may send. If a match is uncertain, the cookie's scope is keyed too."""
        host = os.fsencode(split_url(self.url)[1]).rstrip(b".")
        is_host_plain = host.isascii() and b"%" not in host and not has_own_host
        cookies = []
        for line in self._values_of("COOKIELIST"):
            fields = line.split(b"\t")
            if len(fields) != 7 or not fields[4].isdigit():
                self._others.append(line)
                continue
            domain = fields[0].lower().removeprefix(b"#httponly_").strip(b".")
            if is_host_plain and not host.endswith(domain):
                continue
            has_expired = 0 < int(fields[4]) <= time.time()
            fits_host = host == domain or (fields[1] == b"TRUE" and host.endswith(b"." + domain))
            fits_url = fields[2] == b"/" and (fields[3] == b"FALSE" or self.url.startswith("https:"))
            if has_expired or not (is_host_plain and fits_host and fits_url):
                self._others.append((*fields[:4], has_expired, fields[5]))
            cookies.append(b"=".join(fields[5:]))
        return cookies

    def route(self, owner: object, version: str) -> Route:
        """Return the present route. `owner` has the connections: the handle itself, or its `AsyncCurl`."""
        known = record_of(owner)
        paths = {name: path for name, path in self.settings if FILE.fullmatch(name)}
        files = {name: tls.read_authorities(path, None) for name, path in paths.items()}
        keyed = [setting for setting in self.settings if KEYED.fullmatch(setting[0])]
        variables = {name: os.environ.get(name) for name in _VARIABLES}
        digest = hashlib.sha256(repr((keyed, files, self._others, variables)).encode()).digest()
        proxies = self._values_of("PROXY") or filter(None, map(variables.get, _PROXIES))
        is_near = any(is_local(split_url("//" + os.fsdecode(each).rpartition("//")[2])[1]) for each in proxies)
        certificate = b"".join(files.get("SSLCERT", ()) + files.get("SSLKEY", ()))
        route = Route(("curl_cffi", version, digest), certificate, is_near, known.hidden_by or self._doubt)
        changes = [known.files.setdefault(path, files[name]) != files[name] for name, path in paths.items()]
        return route.private_to(owner, tls.CHANGED) if any(changes) else route

    def heads(self) -> list[tuple[int, bytes, bytes, Headers]]:
        """Return the responses that have arrived, without bodies, a tunnel's response or a `100 Continue`."""
        buffer = self.options.get("HEADERDATA")
        lines = buffer.getvalue().splitlines() if isinstance(buffer, io.BytesIO) else ()
        found = _HEAD.findall(_FOLD.sub(b"", b"\n".join(lines)))
        heads = [(int(status), reason, version, _HEADER.findall(rest)) for version, status, reason, rest in found]
        return [head for head in heads[:-1] if 300 <= head[0] < 400] + heads[-1:]
