"""The commands parse each command-line word according to its parameter's annotation."""

import dataclasses
import uuid
from typing import Annotated, NewType, Optional

import pytest

from peerage._monitoring.typed_keys import kinds_of, make_key

pytestmark = pytest.mark.quick

Code = NewType("Code", str)
ID = uuid.UUID(int=7)


@pytest.mark.parametrize(
    "hint, word, value",
    [
        (str, "7", "7"),
        (str, '"7"', "7"),
        (str, "None", "None"),
        (str, '"7', '"7'),
        (str | None, "7", "7"),
        (str | None, '"7"', "7"),
        (str | None, "None", None),
        (Optional["str"], "7", "7"),
        (Annotated[str, "a code"], "7", "7"),
        (Code, "7", "7"),
        (uuid.UUID | None, str(ID), ID),
        (int | str, "7", 7),
        (int | None, "7", 7),
    ],
)
def test_a_word_is_read_as_its_annotation_says(cache, peers, hint, word, value):
    @cache.cached(name="find", ignore=["db"])
    def find(code: hint, db: "OnlyForTypeCheckers" = None): ...  # noqa: F821

    assert make_key(peers._node, ["find", word]) == find.key(value)


def test_an_id_is_read_as_a_member_of_its_list(cache, peers):
    @cache.cached_many(name="find")
    def find(codes: list[str]): ...

    assert make_key(peers._node, ["find", "7"]).endswith(b":s7")


def test_the_quotes_around_a_word_may_belong_to_the_text(cache, peers):
    @cache.cached(name="find")
    def find(phrase: str): ...

    assert find.key('"red shoes"') in make_key(peers._node, ["find", '"red shoes"']).further


@pytest.mark.filterwarnings("always")
def test_a_text_is_not_compiled(cache, peers, recwarn):
    @cache.cached(name="find")
    def find(phrase: str): ...

    assert make_key(peers._node, ["find", "1or 2"]) == find.key("1or 2")
    # The collection of other tests' garbage may warn.
    assert not [each for each in recwarn if "literal" in str(each.message)]


def test_an_annotation_stands_for_objects_only_if_they_have_keys(cache, peers):
    class EmailStr:
        """Like Pydantic's `EmailStr`, this class only annotates a string."""

    @cache.cached(name="find")
    def find(address: EmailStr, shop: dataclasses.make_dataclass("Shop", ["pk"])): ...

    assert kinds_of(peers._node, ["find", "ann@example.com", "7"]).objects == ["shop"]
