"""Runs an unedited yfinance with and without PEER_UPSTREAMS. scripts/suites/yfinance.sh installs yfinance.

The mock is yfinance's proxy, and itself answers for all of Yahoo's hosts.
"""

import json
import socket
import ssl

import pytest
import trustme
from rig import output_of
from rig.shielded import Upstream, Visit

RUNS = 3
OF_HOST = "_proxy", "_ca_bundle"  # the suffixes of environment variables that the program must not inherit
PROGRAM = """
import yfinance
for symbol in "AAA", "BBB":
    print(yfinance.Ticker(symbol).history(period="5d")["Close"].tolist())
"""
UPSTREAMS = """
["https://*.finance.yahoo.com"]
ttl = { "/v8/finance/chart/*" = "5m" }
stale = "1h"
"""


class Tunnel(Visit):
    def do_CONNECT(self):
        self.wfile.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
        with self.server.tls.wrap_socket(self.connection.dup(), server_side=True) as inner:
            Visit(inner, self.client_address, self.server)
        self.close_connection = True


def yahoo(visit):
    if visit.headers["Host"] == "fc.yahoo.com":
        return 404, {"Set-Cookie": f"A3=visitor-{visit.number}; Domain=.yahoo.com; Path=/; Secure; Max-Age=86400"}, ""
    if "getcrumb" in visit.path:
        return 200, {}, "crumb"
    symbol = visit.path.partition("?")[0].rpartition("/")[2]
    days = [1_700_058_600 + 86_400 * day for day in range(2)]
    hours = {"timezone": "EST", "start": days[-1], "end": days[-1] + 23_400, "gmtoffset": -18_000}
    meta = {"symbol": symbol, "currency": "USD", "instrumentType": "EQUITY", "priceHint": 2, "validRanges": ["5d"]}
    meta |= {"exchangeTimezoneName": "America/New_York", "regularMarketTime": days[-1]}
    meta["currentTradingPeriod"] = dict.fromkeys(["pre", "regular", "post"], hours)
    quote = dict.fromkeys(["open", "high", "low", "close", "volume"], [ord(symbol[0]), 1])
    chart = {"meta": meta, "timestamp": days, "indicators": {"quote": [quote]}}
    return 200, {"Content-Type": "application/json"}, json.dumps({"chart": {"result": [chart], "error": None}})


@pytest.fixture
def mock(tmp_path):
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run this in a network namespace with only loopback"
    authority = trustme.CA()
    authority.cert_pem.write_to_path(tmp_path / "authority.pem")
    with Upstream(yahoo) as server:
        server.RequestHandlerClass = Tunnel
        server.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        authority.issue_cert("*.yahoo.com", "*.finance.yahoo.com").configure_cert(server.tls)
        yield server
        server.shutdown()


def test_later_runs_of_yfinance_get_hits(mock, peer_env, worker, tmp_path):
    worker()("start")
    (tmp_path / "upstreams.toml").write_text(UPSTREAMS)

    def charts_fetched(name, source):
        env = {name: value for name, value in peer_env().items() if not name.lower().endswith(OF_HOST)}
        env |= {"https_proxy": mock.url, "SSL_CERT_FILE": str(tmp_path / "authority.pem")}
        env |= {"XDG_CACHE_HOME": str(tmp_path / name), "PEER_UPSTREAMS": source}
        counts = []
        for _ in range(RUNS):
            mock.visits.clear()
            assert output_of("-c", PROGRAM, env=env).split("\n")[:2] == ["[65.0, 1.0]", "[66.0, 1.0]"]
            counts.append(sum("/chart/" in path for _, path, _ in mock.visits))
        return counts

    twin = charts_fetched("twin", "")
    shielded = charts_fetched("shielded", str(tmp_path / "upstreams.toml"))
    print(f"\nreport: the runs have fetched {shielded} charts, and those of the twin {twin}")
    assert all(twin) and shielded == [twin[0]] + [0] * (RUNS - 1)
