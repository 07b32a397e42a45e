"""Renders a view's `TemplateResponse`, which `cache_page` must do before the template hooks of middleware have run."""

from __future__ import annotations

import contextlib
import functools
import inspect
from collections.abc import Iterator
from types import GeneratorType, MemberDescriptorType, ModuleType
from typing import Any

from django.conf import settings
from django.db import Error as DatabaseError
from django.http import HttpRequest, HttpResponse
from django.template.response import SimpleTemplateResponse
from django.utils.module_loading import import_string

from ...._interruptions import expected
from ...._warnings import warn_once
from .inputs import OF_FRAMEWORKS
from .noting import unwatched

RENDERED_FROM = "template_name", "using", "context_data", "data"        # the last one is REST framework's
DEPTH = 5       # how far the search for changes and iterators follows the items and attributes of a context


def render_early(response: SimpleTemplateResponse, view: str) -> HttpResponse:
    """Render a response, and warn if that is too early for a hook of the site's middleware.

    A template may fail because it lacks what such a hook adds. Its error stands, unless a hook then changes the
    context, and a second rendering is safe. To find that out, the response is returned unrendered.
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
        # An error after the rendering has nothing to do with the hooks.
        if getattr(response, "is_rendered", True) or _is_of_io(error):
            raise
        if any(map(_may_be_used_up, parts := _parts_of_context(response))):
            raise
        vars(response)["render"] = functools.partial(_render_if_changed, response, parts, error)
        return response


def _render_if_changed(response: SimpleTemplateResponse, before: list[object], error: Exception) -> HttpResponse:
    """Stand in for `render` once. Raise the first rendering's error if the hooks have changed nothing."""
    vars(response).pop("render", None)
    if not response.is_rendered and list(map(id, _parts_of_context(response))) == list(map(id, before)):
        raise error
    return response.render()


def _is_of_io(error: BaseException) -> bool:
    """Return whether I/O has failed. A second try might hide that, and a database error must reach its transaction."""
    return any(isinstance(each, (DatabaseError, OSError)) for each in (error, error.__cause__))


def _may_be_used_up(part: Any) -> bool:
    if type(part) is GeneratorType:
        return inspect.getgeneratorstate(part) != inspect.GEN_CREATED
    return issubclass(type(part), Iterator)


def _parts_of_context(response: SimpleTemplateResponse) -> list[object]:
    """List the objects that a template can reach, without running code of the application."""
    own = vars(response)
    parts = [own.get(name) for name in RENDERED_FROM]
    seen: set[int] = set()
    level = [own.get("context_data"), own.get("data"), own.get("_request")]
    parts += parts[0] if type(parts[0]) is list else ()     # a hook may add a template to try
    for _ in range(DEPTH):
        new = {id(holder): holder for holder in level if id(holder) not in seen}
        seen.update(new)
        parts += (level := [part for holder in new.values() for part in _held_by(holder)])
    return parts


def _held_by(holder: Any) -> list[object]:
    cls = type(holder)
    if issubclass(cls, dict):
        return [*dict.keys(holder), *dict.values(holder)]
    for container in list, tuple, set:
        if issubclass(cls, container):
            return list(container.__iter__(holder))
    if issubclass(cls, (type, ModuleType)):
        return []
    attributes = _attributes_of(holder)
    if not issubclass(cls, HttpRequest):
        return [part for name, part in attributes.items() if name != "_peerage_read"]
    texts = [part for part in unwatched(attributes.get("META", {})).values() if type(part) is str]      # no streams
    return [attributes.get("user"), *texts, *(part for name, part in attributes.items() if name not in OF_FRAMEWORKS)]


def _attributes_of(holder: object) -> dict[str, object]:
    """Return what an object has in its `__dict__` and its `__slots__`."""
    found: dict[str, object] = {}
    with contextlib.suppress(AttributeError):
        found.update(object.__getattribute__(holder, "__dict__") if type(holder).__dictoffset__ else ())
    for members in map(vars, type(holder).__mro__):
        for name, member in list(members.items()) if members.get("__slots__") else ():
            if type(member) is MemberDescriptorType:
                with contextlib.suppress(AttributeError):       # the slot is empty
                    found[name] = member.__get__(holder)
    return found


@functools.lru_cache(maxsize=16)
def _with_hooks(middleware: tuple[str, ...]) -> str:
    """Return the names of the middleware classes that have a template hook."""
    found = []
    for path in middleware:
        with contextlib.suppress(ImportError):      # Django reports that when it serves a request
            if hasattr(import_string(path), "process_template_response"):
                found.append(path)
    return " and ".join(found)
