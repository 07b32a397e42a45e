"""Finds out from a function's bytecode what it does with one of its variables."""

from __future__ import annotations

import dis
import itertools
from types import CodeType

ATTRIBUTE_READS = "LOAD_ATTR", "LOAD_METHOD"


def uses_of(code: CodeType, name: str) -> list[dis.Instruction] | None:
    """Return the instruction after each read of a variable, or None if other code can read it too."""
    if "locals" in code.co_names or ("super" in code.co_names and code.co_varnames[:1] == (name,)):
        return None
    if any(type(inner) is CodeType and name in inner.co_freevars for inner in code.co_consts):
        return None
    uses = []
    for step, following in itertools.pairwise(dis.get_instructions(code)):
        if step.opcode in (*dis.haslocal, *dis.hasfree) and "LOAD" in step.opname and "CLEAR" not in step.opname:
            # Since Python 3.13, one instruction may handle two variables. It then follows the first one itself.
            if type(step.argval) is tuple:
                first, last = step.argval
            else:
                first, last = None, step.argval
            if first == name and step.opname.startswith("LOAD"):
                uses.append(step)
            if last == name:
                uses.append(following)
    return uses
