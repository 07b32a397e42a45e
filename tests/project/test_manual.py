"""The manual agrees with the code: links, maps, settings, statistics, log lines and install advice."""

import ast
import re

import faults
import pytest
from rig.manual import BLOCK, PAGES, ROOT
from rig.releases import RELEASES

from peerage._config import environment, settings

PACKAGE = ROOT / "python/peerage"
FOR_USERS = [page for page in PAGES if page.parent != ROOT / "docs/dev"]
SOURCES = [
    path
    for folder in (".github", "deploy", "native", "python", "scripts", "tests")
    for path in (ROOT / folder).rglob("*")
    if path.suffix in (".c", ".h", ".js", ".json", ".md", ".py", ".service", ".sh", ".yaml", ".yml")
    and "build" not in path.relative_to(ROOT).parts
]
ENGINE = [path for path in SOURCES if path.suffix == ".c" and path.is_relative_to(ROOT / "native/shell")]


def text_of(name):
    return (ROOT / f"docs/{name}.md").read_text()


def quoted(text):
    return set(re.findall(r"`([^`\n]+)`", text))


def first_column(text):
    return quoted(" ".join(line.split("|")[1] for line in text.splitlines() if line.startswith("| `")))


def links(page):
    """Yield the file and the anchor of each link within the repository."""
    for file, anchor in re.findall(r'(?:\]\(|src=")([^)"#:]*)(?:#([^)]*))?[)"]', BLOCK.sub("", page.read_text())):
        yield (page.parent / file).resolve() if file else page, anchor


def anchors(page):
    headings = re.findall(r"^#+ (.*)", BLOCK.sub("", page.read_text()), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def test_links_lead_to_files_and_headings_that_exist():
    assert not [
        f"{page.name}: {file.name}#{anchor}"
        for page in (*PAGES, ROOT / "CHANGELOG.md", ROOT / "CONTRIBUTING.md")
        for file, anchor in links(page)
        if not file.exists() or anchor and anchor not in anchors(file)
    ]


def words(pages):
    return sum(len(page.read_text().split()) for page in pages)


@pytest.mark.quick
def test_a_new_user_needs_a_short_readme_and_seven_pages():
    first = re.findall(r"^\d\. \[.*?\]\((.*?)\)", text_of("README"), re.MULTILINE)
    assert words([ROOT / "README.md"]) <= 1000, "move a topic to another page"
    assert len(first) == 7
    assert words(ROOT / "docs" / page for page in first) <= 8000, f"move a topic out of one of {first}"


@pytest.mark.quick
def test_the_manual_stays_within_its_budget():
    manual = [page for page in FOR_USERS if page != ROOT / "deploy/README.md"]
    assert len(manual) <= 37
    assert words(manual) <= 68_000, "drop a topic"
    assert words([ROOT / "CHANGELOG.md"]) <= 2500, "move the rarer steps to the page on upgrading"
    assert words(set(PAGES) - set(FOR_USERS)) <= 59_000, "drop a topic of the developers' pages"


def test_every_start_page_links_to_the_rules_for_safety():
    docs = ROOT / "docs"
    pages = [ROOT / "README.md", *docs.glob("start/*.md"), *docs.glob("frameworks/*.md")]
    pages += [docs / f"{name}.md" for name in ("concepts/how-it-works", "shield/http-clients", "shield/functions")]
    safety = docs / "shield/safety-and-tests.md"
    assert not [page.name for page in pages if safety not in {file for file, _ in links(page)}]


def test_the_index_lists_each_page_once_under_its_folder():
    _, *groups = text_of("README").split("\n## ")
    listed = [
        (group.split()[0].lower(), page)
        for group in groups[:-1]  # the last group is for developers
        for page in re.findall(r"\]\((\w.*?)\)", group)
    ]
    pages = [page.relative_to(ROOT / "docs") for page in FOR_USERS if page.name != "README.md"]
    assert sorted(listed) == sorted((page.parent.name, str(page)) for page in pages)


def test_the_developers_index_links_to_every_page():
    index = ROOT / "docs/dev/README.md"
    assert set(index.parent.glob("*.md")) - {index} <= {file for file, _ in links(index)}


@pytest.mark.quick
def test_formats_and_the_names_of_tests_stay_out_of_the_pages_for_users():
    for_builders = re.compile(r"(?<!def )\btest_\w+|\btests/|\bnative/|make -C|big-endian|_faults\.py")
    assert not [f"{page.name}: {found}" for page in FOR_USERS for found in for_builders.findall(page.read_text())]


@pytest.mark.quick
def test_only_the_table_of_releases_names_commits():
    commits = "|".join(RELEASES)
    named = [page.name for page in PAGES for _ in re.findall(commits, page.read_text())]
    assert named == ["COMPATIBILITY.md"] * len(RELEASES)


def test_each_guarantee_has_a_check():
    def failures(page):
        tables = re.findall(r"^\| failure \|.*\n(?:\|.*\n)+", text_of(page).partition("\n## Windows")[0], re.MULTILINE)
        rows = "".join(tables).splitlines()
        assert len(rows) > 20
        return [re.sub(r"\[(.*?)\]\(.*?\)", r"\1", row.split("|")[1]) for row in rows]

    assert set(failures("concepts/guarantees")) == set(failures("dev/CHECKS"))


@pytest.mark.parametrize(
    "files, pattern, folder",
    [
        (PAGES, r"`((?:scripts|deploy|tests|native|docs|python)/[\w./-]+)`", "."),
        (PAGES, r"`((?:core|shell|binding)/[\w./-]+)`", "native"),
        (SOURCES, r"\bdocs/[\w/-]+\.(?:md|json)", "."),
    ],
    ids=["in pages", "of the engine", "in code"],
)
def test_named_files_exist(files, pattern, folder):
    assert not [
        f"{file.name}: {name}"
        for file in files
        for name in re.findall(pattern, file.read_text())
        if "build/" not in name and not (ROOT / folder / name).exists()
    ]


def test_named_tests_exist():
    tests = {name for path in SOURCES for name in re.findall(r"\btest_\w+", path.read_text())}
    assert {name for page in PAGES for name in re.findall(r"`(test_\w+)`", page.read_text())} <= tests


def map_of(heading):
    return quoted(text_of("dev/ARCHITECTURE").split(f"\n## {heading}\n")[1].split("\n##")[0])


def test_the_architecture_lists_every_entry_of_the_package():
    modules = {path.name for path in PACKAGE.glob("*.py") if not path.name.startswith("__")}
    packages = {f"{path.parent.name}/" for path in PACKAGE.glob("*/__init__.py")}
    assert {
        name for name in map_of("The Python package") if re.fullmatch(r"[a-z_]+(/|[a-z]\.py)", name)
    } == modules | packages


def test_the_architecture_lists_every_script():
    files = {
        path for path in faults.SCRIPTS.iterdir() if path.suffix in (".py", ".sh") and not path.name.startswith("__")
    }
    files -= {faults.SCRIPTS / check.script for check in faults.CHECKS.values()}
    assert {name for name in map_of("Scripts") if name.endswith((".py", ".sh"))} == {path.name for path in files}


def test_the_reference_has_every_integration():
    documented = re.findall(r"^## peerage\.integrations\.(\w+)", text_of("reference/api"), re.MULTILINE)
    assert set(documented) == {path.stem for path in (PACKAGE / "integrations").glob("[!_]*")}


def section_of(name, heading):
    return text_of(name).split(f"\n## {heading}\n")[1].split("\n## ")[0]


def test_exactly_the_statistics_that_exist_are_documented(peers):
    page = section_of("reference/metrics-and-logs", "Statistics")
    assert first_column(page) ^ first_column(text_of("dev/STATISTICS")) == peers.stats().keys()
    assert set(re.findall(r"`([a-z_]+)`", page.split("\n### ")[0])) <= peers.stats().keys()


def test_exactly_the_settings_that_exist_are_documented():
    assert first_column(section_of("reference/settings", "Variables")) == {
        environment.STARTUP_VARIABLE,
        environment.PASSWORD_VARIABLE,
        *(setting.variable for setting in settings.SETTINGS),
    }


def test_exactly_the_extras_that_exist_are_documented():
    extras = (ROOT / "pyproject.toml").read_text().split("[project.optional-dependencies]")[1].split("\n[")[0]
    assert first_column(text_of("start/install")) == set(re.findall(r"^(\w+) = ", extras, re.MULTILINE))


def test_nothing_advises_to_install_peerage_from_an_index():
    by_name = re.compile(r"""pip install (?:[\w-]+ )*['"]?peerage(?:\[[\w,]*\])?(?! @|[\w/[-])""")
    assert not [path.name for path in PAGES + SOURCES if by_name.search(path.read_text())]


def joined(path):
    """Return the source, with adjacent string literals joined."""
    return re.sub(r'"\s*\n\s*f?"', "", path.read_text())


def documented_lines():
    """Return the fixed parts of each log line that the manual lists."""
    lines = first_column(section_of("reference/metrics-and-logs", "Log lines"))
    return [[part.strip(" :(),") for part in line.split("...")] for line in lines]


def test_documented_log_lines_exist():
    headers = (ROOT / "native/core").rglob("*.h")  # the headers define the texts that several log lines share
    said = "".join(map(joined, [*ENGINE, *headers, *PACKAGE.rglob("*.py")]))
    assert not [part for line in documented_lines() for part in line if part not in said]


def logged_warnings():
    """Yield the format of each warning or error that is logged with a literal format, and without a traceback."""
    for path in ENGINE:
        source = re.sub(r'"\s*PRIu64\s*"', "d", joined(path))
        yield from re.findall(r'LOG_(?:WARNING|ERROR),\s*"((?:[^"\\]|\\.)+)', source)
    for path in PACKAGE.rglob("*.py"):
        for call in ast.walk(ast.parse(path.read_text())):
            match call:
                case ast.Call(
                    ast.Attribute(ast.Name("log"), "warning" | "error"), [ast.Constant(text), *_], keywords
                ) if not any(keyword.arg == "exc_info" for keyword in keywords):
                    yield text


def test_every_warning_gives_its_fix_or_its_cause_or_is_documented():
    gives_fix = r"\. (Catch|Check|Give|Let|Make|Put|Raise|Set|To skip|Upgrade) "
    ends_with_cause = r"(:|\.|because|with) %[sr]$"
    lines = documented_lines()
    warnings = [text for text in logged_warnings() if re.search(r"\w\w", text)]
    assert len(warnings) > 40
    unexplained = [text for text in warnings if not re.search(f"{gives_fix}|{ends_with_cause}", text)]
    assert not [text for text in unexplained if not any(all(part in text for part in line) for line in lines)]
