"""The pages of the manual, and their code blocks."""

import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGES = [ROOT / "README.md", ROOT / "deploy/README.md", *sorted((ROOT / "docs").rglob("*.md"))]
TUTORIAL = ROOT / "docs/TUTORIAL.md"  # test_tutorial.py runs its files and commands
FASTAPI_GUIDE = ROOT / "docs/FASTAPI.md"  # test_fastapi_guide.py saves its blocks of Python as files, and runs them
REST_RECIPE = ROOT / "docs/REST_FRAMEWORK.md"  # test_rest_recipe.py runs it in a site
BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def blocks(page, language):
    """[(line of the fence, source)]"""
    text = page.read_text()
    return [
        (text.count("\n", 0, match.start()) + 1, match[2]) for match in BLOCK.finditer(text) if match[1] == language
    ]
