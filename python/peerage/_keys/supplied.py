"""Finds the arguments of a call that a decorator below `cached` supplies.

No key has them, so the call runs uncached unless `ignore` names them.
"""

from __future__ import annotations

from collections.abc import Collection
from inspect import Parameter
from typing import Any

from .._base.signatures import POSITIONAL, Outer
from .added_keywords import ANY


class SuppliedArguments:
    """Knows what the decorators of one function may supply. `hidden` has the parameters that no caller can pass."""

    def __init__(self, outer: Outer, hidden: Collection[str], ignore: Collection[str]) -> None:
        parameters = outer.signature.parameters
        self._ignore = list(ignore)
        self._hidden = [name for name in sorted(hidden) if name not in ignore]
        self._named = outer.keywords - {ANY}
        if ANY in outer.keywords:
            self._named |= {name for name, each in parameters.items() if each.kind is not each.VAR_POSITIONAL}
        self._required = [name for name, each in parameters.items() if outer.may_fill and _is_required(each)]
        self._positional = [name for name, each in parameters.items() if each.kind in POSITIONAL]
        self._is_certain = outer.is_certain
        self._placed = [(count, name) for count, name in outer.placed if name not in ignore]
        # The decorator's source shows that it supplies one.
        self.is_evident = bool(self._hidden or self._placed or self._named.difference(ignore))
        self.is_possible = self.is_evident or bool(self._required)

    def why_uncached(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> str:
        """Return the cause and the fix if a decorator supplies an argument of this call, or else an empty text."""
        given = dict(zip(self._positional, args, strict=False)) | kwargs
        omitted = [name for name in sorted(self._named) if given.get(name) is None]
        omitted += sorted(name for count, name in self._placed if count in (None, len(args)))
        missing = [name for name in self._required if name not in given]
        if missing and not self._is_certain:  # the decorator may put ignored arguments in front of the caller's
            missing = missing[sum(name in self._ignore for name in self._required) :] and missing
        names = [name for name in dict.fromkeys([*self._hidden, *omitted, *missing]) if name not in self._ignore]
        if not names:
            return ""
        ignore = ", ".join(f'"{name}"' for name in [*self._ignore, *names])
        which = " and ".join(map(repr, names))
        if missing and args and not self._is_certain:
            which += " or an earlier one"
        return (
            f"a decorator supplies its argument {which}, which its key lacks. Put `cached` below that decorator. If "
            f"the result does not depend on what it supplies, pass ignore=[{ignore}]"
        )


def _is_required(parameter: Parameter) -> bool:
    is_variable = parameter.kind in (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
    return parameter.default is Parameter.empty and not is_variable
