"""Gives the sync and the async session of curl_cffi one blocking interface."""

import pytest
from every_client import Process
from rig import DEADLINE_S

CURL_LIBRARIES = "curl_cffi", "curl_cffi-async"


class CurlProcess(Process):
    def __init__(self, library, nodes):
        super().__init__(library, nodes)
        self.requests = pytest.importorskip("curl_cffi.requests")

    def caller(self, **settings):
        return CurlCaller(self, {"timeout": DEADLINE_S} | settings)


class CurlCaller:
    def __init__(self, process, settings):
        async def make():
            return process.requests.AsyncSession(**settings)

        self.wait = process.wait
        self.raw = self.wait(make()) if process.is_async else process.requests.Session(**settings)
        process.callback(lambda: self.raw._closed or self.wait(self.raw.close()))

    def request(self, method, url, **options):
        return self.wait(self.raw.request(method, url, **options))

    def get(self, url, **options):
        return self.request("GET", url, **options)


def seen_of(response):
    """Return what a caller can see of a response, without peerage's own headers."""
    headers = [header for header in response.headers.multi_items() if header[0].lower() not in ("cache-status", "age")]
    status = response.status_code, response.reason, response.http_version
    return type(response), status, headers, response.content, response.redirect_count
