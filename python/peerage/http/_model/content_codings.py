"""Decodes the `Content-Encoding` of a body, for the views and for the key of a POST that counts as a read."""

from __future__ import annotations

import sys
import zlib
from collections.abc import Callable
from typing import Any

from ..._adapters.http.headers import Headers, value_of
from ..._base.interruptions import expected

OF_ENCODED_BODY = b"content-encoding", b"content-length"  # these headers are wrong for the decoded body
DECODED_BYTES_MAX = 100_000_000
_STEP_BYTES = 4096  # the size is checked after each step. That bounds gzip, but brotli can expand much further
_GZIP_OR_ZLIB = 47

# A client offers a coding only if it has imported one of these modules. Each module maps to its decompressor class.
_BROTLI = {"brotli": "Decompressor", "brotlicffi": "Decompressor"}
_ZSTD = {"compression.zstd": "ZstdDecompressor", "backports.zstd": "ZstdDecompressor", "zstandard": "ZstdDecompressor"}


class Decoder:
    """Decodes one body, part by part. All its errors are ValueError."""

    def __init__(self, headers: Headers) -> None:
        self._coding = value_of(headers, b"content-encoding").strip().lower()
        self._member: Any = None  # gzip and zstd allow several concatenated members

    def decode(self, part: bytes) -> bytes:
        if self._coding in (b"", b"identity"):
            return part
        plain = bytearray()
        for start in range(0, len(part), _STEP_BYTES):
            try:
                plain += self._decode_step(part[start : start + _STEP_BYTES])
            except expected(Exception) as error:  # each module has a class of its own
                raise ValueError("the body can't be decoded as its Content-Encoding says") from error
            if len(plain) > DECODED_BYTES_MAX:
                raise ValueError(f"the decoded body exceeds {DECODED_BYTES_MAX} bytes")
        return bytes(plain)

    @property
    def is_at_end(self) -> bool:
        return bool(getattr(self._member, "eof", True))

    def _decode_step(self, packed: bytes) -> bytes:
        plain = b""
        while packed:
            if self._member is None or getattr(self._member, "eof", False):
                self._member = self._new_member()
            decode: Callable[[bytes], bytes] = getattr(self._member, "process", None) or self._member.decompress
            plain += decode(packed)
            packed = getattr(self._member, "unused_data", b"")
        return plain

    def _new_member(self) -> Any:
        if self._coding in (b"gzip", b"x-gzip", b"deflate"):
            return zlib.decompressobj(_GZIP_OR_ZLIB)
        modules = {b"br": _BROTLI, b"zstd": _ZSTD}[self._coding]
        name = [each for each in modules if each in sys.modules][0]
        member = getattr(sys.modules[name], modules[name])()
        return member.decompressobj() if name == "zstandard" else member


def decoded(body: bytes, headers: Headers) -> bytes:
    """Return a whole body without its coding, or raise ValueError."""
    if not value_of(headers, b"content-encoding"):
        return body
    decoder = Decoder(headers)
    plain = decoder.decode(body)
    if not decoder.is_at_end:
        raise ValueError("the compressed body is incomplete")
    return plain
