"""Finds the workers of earlier releases, which some invalidations don't reach."""

from __future__ import annotations

from .._changes import Report
from ..keys import MARKS
from ..node import Node

WITHOUT_FUNCTION_MARKS = b"0.0.", b"0.1.", b"0.2.", b"0.3."
WITHOUT_ROW_TAGS = *WITHOUT_FUNCTION_MARKS, b"0.4.", b"0.5.", b"0.6."

_with_row_tags: set[int] = set()  # the ids of the members that are known to give rows their tag


def name_those_without_function_marks(node: Node, report: Report) -> Report:
    """Add the workers of releases before 0.4 to the report's `unreached`. They confirm such a mark, but ignore it."""
    older = tuple(
        address
        for address, release in _releases(node).items()
        if release.startswith(WITHOUT_FUNCTION_MARKS) and address in report.acknowledged
    )
    return Report.merged([report, Report((), older)])


def any_lacks_row_tags(node: Node) -> bool:
    """Return whether a member may store the results of a row that is a record without the tag of its primary key.

    It blocks to ask the fleet, unless all members are known to give that tag.
    """
    members = [member for member in node.native.members() if not (member.self or member.observer)]
    if all(member.node_id in _with_row_tags for member in members):
        return False
    releases = _releases(node)
    current = {
        member.node_id
        for member in members
        if (release := releases.get(member.address)) and not release.startswith(WITHOUT_ROW_TAGS)
    }
    _with_row_tags.clear()
    _with_row_tags.update(current)
    return len(current) < len(members)


def _releases(node: Node) -> dict[str, bytes]:
    """Return, by address, a text that begins with the release of each member that answers."""
    return {address: said[1:] for address, said in node.native.inquire("entry", MARKS, True) if said}
