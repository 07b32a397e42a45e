"""Finds the template that is being rendered, so that the log can say where a page asks for its CSRF token."""

from __future__ import annotations

import sys
from types import FrameType

from django.template.base import Node


def rendering_template() -> str:
    """Return the innermost template on the caller's stack, such as "cart.html, line 7", or "" if there is none."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        name, line = _place_in_template(frame)
        if name:
            return f"{name}, line {line}" if line else name
        frame = frame.f_back
    return ""


def _place_in_template(frame: FrameType) -> tuple[str | None, int | None]:
    """Return the template of Django or Jinja that a frame renders, and the line. One made of a string has no name."""
    if frame.f_code is Node.render_annotated.__code__:
        node = frame.f_locals.get("self")
        name = getattr(getattr(node, "origin", None), "template_name", None)
        return name and str(name), getattr(getattr(node, "token", None), "lineno", None)
    if template := frame.f_globals.get("__jinja_template__"):
        return template.name, template.get_corresponding_lineno(frame.f_lineno)
    return None, None
