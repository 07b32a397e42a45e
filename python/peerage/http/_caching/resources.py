"""The record that the steps of a read pass to each other."""

from __future__ import annotations

from typing import NamedTuple

from .._keys.request_keys import Keys
from .._model.records import PathTerms
from .._options.options import Options
from .origin_counts import Origin
from .store import Generations, Store


class Resource(NamedTuple):
    """What all reads of one URL by one client have in common."""

    options: Options
    keys: Keys
    store: Store
    origin_name: str
    origin: Origin
    terms: PathTerms
    generations: Generations
