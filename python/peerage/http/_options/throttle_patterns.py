"""Splits a `throttle` dict into the origin's limits and its patterns, and finds the pattern for a request."""

from __future__ import annotations

import inspect
import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ..._base import checks
from ..._native import path_fits
from ..._peers.peers import Peers
from .path_patterns import checked_path, refuse_wildcard_of_regex

LIMIT_DEFAULTS: dict[str, Any] = inspect.unwrap(Peers.throttle).__kwdefaults__
MODEL_PREFIX = "model "
_FORMS = 'A pattern begins with "/" or "model ", as "/files/*" and "model gpt-4o*" do'
_WITH_METHOD = re.compile(r"[A-Za-z]+ +/")
_ONE_MODEL = re.compile(r"[^\s,|?'\"]+")


class ThrottlePattern(NamedTuple):
    """One pattern of `throttle`. It has either a `path` or a `model`."""

    path: str | None
    model: str | None
    limits: Mapping[str, Any]

    @property
    def text(self) -> str:
        return self.path or f"{MODEL_PREFIX}{self.model}"

    def fits(self, path: str | None, model: str | None) -> bool:
        if self.path is not None and path is not None:
            bare = path.removesuffix("/")
            return path_fits(self.path, bare) or path_fits(self.path, bare + "/")
        return self.model is not None and model is not None and path_fits(self.model.lower(), model.lower())


def split(throttle: Mapping[Any, Any]) -> tuple[dict[str, Any], list[ThrottlePattern]]:
    """Return the origin's own limits, and the patterns in their order. The values of limits are not checked here."""
    limits = {}
    patterns: list[ThrottlePattern] = []
    for key, value in throttle.items():
        if key in LIMIT_DEFAULTS:
            limits[key] = value
        else:
            pattern = _parsed(key, value)
            _refuse_if_hidden(pattern, patterns)
            patterns.append(pattern)
    return limits, patterns


def first_fitting(patterns: Sequence[ThrottlePattern], path: str | None, model: str | None) -> ThrottlePattern | None:
    return next((pattern for pattern in patterns if pattern.fits(path, model)), None)


def _parsed(key: object, limits: object) -> ThrottlePattern:
    shown = checks.shown(key)
    text = key.strip() if isinstance(key, str) else ""
    if text.startswith("/"):
        return ThrottlePattern(checked_path("throttle", str(key), shown), None, _checked_limits(limits, shown))
    if f"{text} ".startswith(MODEL_PREFIX):
        return ThrottlePattern(None, _checked_model(text, shown), _checked_limits(limits, shown))
    if _WITH_METHOD.match(text):
        raise ValueError(f"throttle: a pattern holds for all methods, so leave the method out of {shown}")
    if isinstance(limits, Mapping):
        raise ValueError(f"throttle: {shown} is no pattern. {_FORMS}")
    raise TypeError(f"throttle: {shown} is none of {', '.join(LIMIT_DEFAULTS)}. {_FORMS}")


def _checked_model(text: str, shown: str) -> str:
    refuse_wildcard_of_regex("throttle", text, shown)
    model = text[len(MODEL_PREFIX) :].strip()
    if not _ONE_MODEL.fullmatch(model):
        raise ValueError(
            f'throttle: a pattern names one model, and * is its only wildcard, as in "model gpt-4o*", not {shown}'
        )
    return model


def _checked_limits(limits: object, shown: str) -> dict[str, Any]:
    if not isinstance(limits, Mapping):
        raise TypeError(
            f'throttle: the pattern {shown} takes a dict such as {{"concurrency": 2}}, not {checks.kind(limits)}'
        )
    for key in limits:
        if key not in LIMIT_DEFAULTS:
            raise TypeError(
                f"throttle: {checks.shown(key)} in the pattern {shown} is none of {', '.join(LIMIT_DEFAULTS)}"
            )
    return dict(limits)


def _refuse_if_hidden(pattern: ThrottlePattern, earlier: Sequence[ThrottlePattern]) -> None:
    """Raise ValueError if an earlier pattern matches all requests of this one.

    A request to a model may have any path, so a path pattern shadows a model pattern only if it matches all paths.
    """
    if hiding := first_fitting(earlier, pattern.path or "/*", pattern.model):
        raise ValueError(
            f"throttle: the pattern {checks.shown(pattern.text)} never counts, because the earlier "
            f"{checks.shown(hiding.text)} fits all its requests; put the narrower pattern first"
        )
