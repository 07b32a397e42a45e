"""Watches one run of a view whose page is already known not to be stored, so that the log can name all its obstacles.

Some obstacles are known before a view runs, and the cache is not asked then. Only the first such request is watched.
Its response stays as the view has made it, so a template is not rendered early.
"""

from __future__ import annotations

import functools
from typing import Any

from django.http.response import HttpResponseBase

from ...._base.interruptions import ignoring
from .declarations import PageDeclaration
from .digests import OPAQUE, UNREAD, digest
from .inputs import PageInputs
from .obstacles import READS_CLIENT, VARIES_ON_CLIENT, Inspection
from .reports import CACHE_DATA, Obstacle
from .tokens import is_for_browser

CREDENTIALS = Obstacle("the request has an Authorization, an X-Api-Key or a REMOTE_USER", CACHE_DATA)
NEEDS_TOKENS = Obstacle(CREDENTIALS.reason, "Pass tokens=True to share the page among clients that pass the checks")
BEFORE_CHECKS = Obstacle(
    CREDENTIALS.reason,
    "If all clients get the same page, put cache_page(tokens=True) on the method, where it runs "
    "after the checks. Otherwise cache the view's data with @cached",
)
KEYLESS_ARGUMENT = Obstacle(
    "they depend on an argument that does not come from the URL, which has no __cache_key__()",
    "Give it one, or put cache_page above the decorator that adds it",
)
KEYLESS_VARY = Obstacle("vary returns an object that has no key", "Return plain values, such as its id")


class Survey:
    """Collects the obstacles of a view that runs within `inspection.watching()`.

    After `conclude`, `found` has the obstacle `known`, and if `is_complete` is true, all others.
    """

    def __init__(self, request: Any, run: functools.partial[Any], declared: PageDeclaration, known: Obstacle) -> None:
        if known is NEEDS_TOKENS:  # look for the obstacles that would remain with tokens=True
            declared = declared.for_clients()
        self._request = request
        self._declared = declared
        self._inputs = PageInputs(request, run, declared)
        self.inspection = Inspection(request, run, declared, self._inputs, is_survey=True)
        self.found = [known]
        self.is_complete = False

    def conclude(self, response: Any) -> None:
        self.is_complete = isinstance(response, HttpResponseBase) and response.status_code == 200
        if not self.is_complete:
            return
        with ignoring(Exception):  # only the log needs this, and `vary` may fail for such a request
            self.inspection.note_reads(response)
            self.found += self.inspection.obstacles(response)
            if self._inputs.arguments() in (OPAQUE, UNREAD):
                self.found.append(KEYLESS_ARGUMENT)
            if digest(self._declared.results(self._request), evaluates=True) in (OPAQUE, UNREAD):
                self.found.append(KEYLESS_VARY)
        # REST framework renders its pages for browsers later, and they show the user.
        is_personal = not {READS_CLIENT, VARIES_ON_CLIENT}.isdisjoint(self.found) or is_for_browser(self._request)
        if self.found[0] is NEEDS_TOKENS and is_personal:
            self.found[0] = CREDENTIALS
