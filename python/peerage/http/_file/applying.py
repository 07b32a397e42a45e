"""Makes the calls of `upstream` that the file stands for, in each new process.

Only the check at the program's start rejects an invalid file. A process that later finds the file invalid logs the
error, and uses the text that passed that check.
"""

from __future__ import annotations

import logging
import os

from ..._base.interruptions import expected
from ..._base.log_lines import printable, redact
from ..._peers.default import get_peers
from .. import _registry
from .._observing import hooks
from .._upstreams import Upstream, upstream
from . import joining, tables
from .functions import LazyFunction
from .tables import WrongFileError
from .toml_terms import reworded

log = logging.getLogger("peerage")


def check(path: str) -> str:
    """Return the text of a valid file, or raise an error with the whole message. The process must end afterwards."""
    logging.disable()  # the program's own process logs any warning again
    get_peers()  # an invalid setting must not be reported as an error in the file
    try:
        text = tables.read(path)
        File(path, text).apply(text)
    except WrongFileError as error:
        raise WrongFileError(printable(redact(f"{path}: {error}"))) from None
    return text


def load(path: str | None, first_text: str) -> None:
    """Apply the file in this process and in its forked children. Without a path, apply only the text."""
    file = File(path or "", first_text, is_lazy=True)
    if path is None:
        file.apply(first_text)
    else:
        file.refresh()
        os.register_at_fork(after_in_child=file.refresh)
        _registry.before_naming.append(file.check_unnamed)
    joining.plan()


class File:
    """Holds the upstreams that the file has named in this process. If `is_lazy` is false, it loads their functions."""

    def __init__(self, path: str, first_text: str, *, is_lazy: bool = False) -> None:
        self._is_lazy = is_lazy
        self._path = path
        self._first_text = first_text
        self._text: str | None = None  # the text that is applied now
        self._handles: dict[str, Upstream] = {}  # by origin

    def apply(self, text: str) -> None:
        """Replace the file's upstreams by those of a text, or raise WrongFileError."""
        if text == self._text:
            return
        content = tables.parse(text)
        self._text = None
        while self._handles:
            self._handles.popitem()[1].close()
        for origin, options in content.options.items():
            try:
                arguments = tables.arguments_of(options, os.path.dirname(self._path))
                for argument in arguments.values():
                    if isinstance(argument, LazyFunction) and not self._is_lazy:
                        argument.load()
                self._handles[origin] = upstream(origin, **arguments)
            except expected(Exception) as error:
                raise WrongFileError(f'["{origin}"]: {reworded(error)}') from None
        hooks.switch(is_on=content.observes)
        self._text = text

    def refresh(self) -> None:
        """Apply the file as it is now."""
        try:
            self.apply(tables.read(self._path))
        except WrongFileError as error:
            self._fall_back(str(error))

    def check_unnamed(self, origin: str) -> None:
        """Raise ValueError if the program is about to name an origin that the file has named.

        If only a later edit of the file has added that origin, fall back on the first text instead.
        """
        if origin not in self._handles:
            return
        if origin in tables.parse(self._first_text).options:
            raise ValueError(f"{origin} is named already, in {self._path}; remove that table, or this call")
        self._fall_back(f'["{origin}"]: the program names this origin itself')

    def _fall_back(self, mistake: str) -> None:
        log.error(
            "This process uses %s as it was at the program's start, because it is wrong now: %s", self._path, mistake
        )
        self.apply(self._first_text)
