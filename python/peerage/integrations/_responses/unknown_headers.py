"""Finds the headers of a request that may carry a credential. A hit would skip the code that checks them."""

from __future__ import annotations

import re
from collections.abc import Iterable
from fnmatch import translate

from ..._adapters.http.headers import Headers

REMEMBERED_MAX = 1024
# No pattern may match a header with which a proxy names a user, such as X-Forwarded-User or Cf-Access-Jwt-Assertion.
OF_BROWSERS = """
    accept accept-charset accept-encoding accept-language available-dictionary cache-control connection content-type
    device-memory dnt downlink dpr early-data ect from http2-settings keep-alive pragma priority purpose referer rtt
    save-data sec-ch-* sec-fetch-* sec-gpc sec-purpose sec-speculation-tags te upgrade upgrade-insecure-requests
    user-agent viewport-width width x-moz x-purpose x-requested-with
"""
OF_PROXIES = """
    connect-time forwarded max-forwards proxy-connection total-route-time via x-client-ip x-cluster-client-ip
    x-envoy-attempt-count x-envoy-decorator-operation x-envoy-expected-rq-timeout-ms x-envoy-external-address
    x-envoy-internal x-envoy-original-path x-forwarded-for x-forwarded-host x-forwarded-port x-forwarded-prefix
    x-forwarded-proto x-forwarded-protocol x-forwarded-scheme x-forwarded-server x-forwarded-ssl x-nginx-proxy
    x-original-forwarded-for x-queue-start x-real-ip x-request-start x-scheme x-varnish
"""
OF_CDNS = """
    akamai-origin-hop cdn-loop cf-connecting-ip cf-connecting-ipv6 cf-device-type cf-ew-via cf-ip* cf-metro-code
    cf-postal-code cf-pseudo-ipv4 cf-ray cf-region cf-region-code cf-timezone cf-visitor cf-worker
    cloudfront-forwarded-proto cloudfront-is-* cloudfront-viewer-* do-connecting-ip fastly-client fastly-client-ip
    fastly-ff fastly-orig-accept-encoding fastly-ssl fly-client-ip fly-forwarded-* fly-region fly-request-id
    render-proxy-ttl rndr-id surrogate-capability true-client-ip x-amz-cf-id x-appservice-proto x-arr-log-id
    x-arr-ssl x-azure-clientip x-azure-fdid x-azure-ref x-azure-requestchain x-azure-socketip x-railway-edge
    x-railway-request-id x-timer x-vercel-forwarded-for x-vercel-id x-vercel-ip-*
"""
OF_AZURE = """
    client-ip disguised-host was-default-hostname x-client-port x-forwarded-tlsversion x-original-host x-original-url
    x-site-deployment-id x-waws-unencoded-url
"""
OF_TRACERS = """
    b3 correlation-context elastic-apm-traceparent newrelic ot-tracer-* request-context request-id sw8 uber-trace-id
    x-b3-* x-cloud-trace-context x-datadog-* x-dynatrace x-instana-* x-newrelic-* x-ot-span-context
"""


class KnownHeaders:
    """Recognizes the usual headers of browsers, proxies, CDNs and tracers, and `further` lower-case patterns."""

    def __init__(self, further: Iterable[str]) -> None:
        patterns = [*(OF_BROWSERS + OF_PROXIES + OF_CDNS + OF_AZURE + OF_TRACERS).split(), *further]
        self._matches = re.compile("|".join(map(translate, patterns))).match
        self._remembered: set[bytes] = set()

    def first_unknown(self, headers: Headers) -> str:
        """Return the name of a header that is not known, or an empty text."""
        remembered = self._remembered
        for name, _ in headers:
            if name not in remembered:
                if not self._matches(text := name.decode("latin-1").lower()):
                    return text or " "
                if len(remembered) < REMEMBERED_MAX:
                    remembered.add(name)
        return ""
