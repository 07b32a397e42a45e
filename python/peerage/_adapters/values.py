"""Tells the core which parts of an object belong to SQLAlchemy, Django or its REST framework."""

from __future__ import annotations

from .._values.seams import Libraries

STATE = "_sa_instance_state"


class LibraryValues(Libraries):
    bookkeeping = (*Libraries.bookkeeping, STATE)
    row_attribute = STATE
    # `serializer.data` and its hyperlinks refer to the serializer and to model instances.
    sent_as_plain = frozenset({"rest_framework.utils.serializer_helpers", "rest_framework.relations"})

    def advice_on_row(self, cls: type, /) -> str:
        advice = super().advice_on_row(cls)
        if hasattr(cls, "_sa_class_manager"):
            return (
                f"{advice} and name its session with session=. "
                "Without session=, a row comes back detached, so changes to it are not saved"
            )
        return f"{advice}. A cached row may be outdated, so save it only with update_fields="
