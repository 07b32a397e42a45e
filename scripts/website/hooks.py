"""MkDocs hooks that turn the repository's Markdown into a site, so that the pages need no markup for it.

The README becomes the home page, and the index of the manual becomes the navigation. Headings get the anchors that
GitHub gives them, so one link works in both places.
"""

from __future__ import annotations

import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File

ROOT = Path(__file__).resolve().parents[2]
# The files that the site includes under another path: the path in the repository, and the path in the site.
IMPORTED = {
    "README.md": "index.md",
    "docs/README.md": "MANUAL.md",
    "CHANGELOG.md": "CHANGELOG.md",
    "CONTRIBUTING.md": "dev/CONTRIBUTING.md",
    "deploy/README.md": "DEPLOY_SCRIPTS.md",
    "tests/README.md": "dev/TESTS.md",
    "LICENSE": "LICENSE.txt",
    "python/peerage/dashboard/icon.svg": "icon.svg",
    "scripts/website/site.css": "site.css",
}
FENCE_OR_LINK = re.compile(r"^```.*?^```$|(?<=\]\()(?P<path>[^)#:\s]+)(?=[)#])", re.MULTILINE | re.DOTALL)
TITLED_LINK = re.compile(r"\[([^\]]+)\]\(([^)#]+)\)")


def on_config(config: Any) -> None:
    """Make the navigation from the two indexes, and choose GitHub's anchors."""
    _, *groups = (ROOT / "docs/README.md").read_text().split("\n## ")
    sections = {group.partition("\n")[0]: linked_pages("docs/README.md", group) for group in groups}
    lines = (ROOT / "docs/dev/README.md").read_text().splitlines()
    for_developers = "\n".join(line.split("|")[2] for line in lines if line.startswith("| "))
    sections[list(sections)[-1]] += ["dev/TESTS.md", *linked_pages("docs/dev/README.md", for_developers)]
    config.nav = [{"Home": "index.md"}, "MANUAL.md", *({heading: pages} for heading, pages in sections.items())]
    config.mdx_configs["toc"]["slugify"] = github_anchor


def on_files(files: Any, config: Any) -> None:
    """Add the files that MkDocs does not take from docs/ by itself."""
    for source, target in IMPORTED.items():
        files.append(File.generated(config, target, abs_src_path=str(ROOT / source)))


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Rewrite each relative link from its path in the repository to its path in the site."""
    target = page.file.src_uri
    source = next((path for path, imported in IMPORTED.items() if imported == target), f"docs/{target}")

    def rewrite(found: re.Match[str]) -> str:
        if not found["path"]:
            return found[0]
        return posixpath.relpath(site_path(source, found["path"]), posixpath.dirname(target) or ".")

    return FENCE_OR_LINK.sub(rewrite, markdown)


def linked_pages(index: str, text: str) -> list[str]:
    """Return the paths in the site of the pages to which `text`, a part of the file `index`, links."""
    return [site_path(index, link) for _, link in TITLED_LINK.findall(text)]


def site_path(source: str, link: str) -> str:
    """Return the path in the site of the file that `link` names in the repository's file `source`."""
    path = posixpath.normpath(posixpath.join(posixpath.dirname(source), link))
    return IMPORTED.get(path) or posixpath.relpath(path, "docs")


def github_anchor(heading: str, separator: str) -> str:
    """Return the anchor that GitHub gives a heading."""
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", separator)
