"""Adds the patches of the adapters to the catalog."""

from .._base.patches.catalog import CATALOG, Patch

CATALOG |= {
    "django.annotations": Patch("notes the annotations of queries", "testing.verify compares no annotations of rows"),
    "flask.templates": Patch(
        "notices which values of context processors a template uses",
        "A function that renders a template runs uncached if any context processor reads the request",
    ),
}
