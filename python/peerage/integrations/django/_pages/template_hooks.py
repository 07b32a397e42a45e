"""Renders a view's `TemplateResponse`, which `cache_page` must do before the template hooks of middleware have run."""

from __future__ import annotations

import contextlib
import functools

from django.conf import settings
from django.db import Error as DatabaseError
from django.http import HttpResponse
from django.template.response import SimpleTemplateResponse
from django.utils.module_loading import import_string

from ...._interruptions import expected
from ...._warnings import warn_once


def render_early(response: SimpleTemplateResponse, view: str) -> HttpResponse:
    """Render a response, and warn if that is too early for a hook of the site's middleware.

    A template may fail because it lacks what such a hook adds. The response is then returned unrendered, so that Django
    renders it after the hooks have run.
    """
    hooks = "" if getattr(response, "is_rendered", False) else _with_hooks(tuple(settings.MIDDLEWARE or ()))
    if not hooks:
        return response.render()
    warn_once(f"cache_page renders the response of {view} before process_template_response of {hooks} runs, so that "
              "hook can't change the page. If the page needs it, use a context processor in its place, or remove "
              "cache_page. Otherwise call the response's render() in the view")
    try:
        return response.render()
    except expected(Exception) as error:
        # A database error must reach its transaction. An error after the rendering has nothing to do with the hooks.
        if isinstance(error, DatabaseError) or getattr(response, "is_rendered", True):
            raise
        return response


@functools.lru_cache(maxsize=16)
def _with_hooks(middleware: tuple[str, ...]) -> str:
    """Return the names of the middleware classes that have a template hook."""
    found = []
    for path in middleware:
        with contextlib.suppress(ImportError):      # Django reports that when it serves a request
            if hasattr(import_string(path), "process_template_response"):
                found.append(path)
    return " and ".join(found)
