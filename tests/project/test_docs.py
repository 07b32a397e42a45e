"""Examples in the documents. Blocks of Python are run. In shell examples, all commands, files, options and
make targets must exist."""

import inspect
import json
import os
import re
import shlex
import subprocess
import sys
import textwrap

import faults
import pytest
from rig.manual import BLOCK, PAGES, ROOT, TUTORIAL, blocks, fastapi_project, rest_recipe

import peerage

EXAMPLE_PAGES = [page for page in PAGES if page != TUTORIAL]
REFERENCE = ROOT / "docs/reference/api.md"

# Runs the blocks of a page as one program, on the lines where they stand. Django takes its settings from there,
# and the program is the application of the page's models.
RUNNER = """
import ast, asyncio, json, sys, types
def stay_local(event, arguments):
    if event == "socket.getaddrinfo" and str(arguments[0]).endswith(".example"):
        raise OSError(f"{arguments[0]} is not looked up")
sys.addaudithook(stay_local)
space = vars(sys.modules.setdefault("documented", types.ModuleType("documented")))
space.update(INSTALLED_APPS=["documented"], __file__="documented.py")
loop = asyncio.new_event_loop()
for page, line, source in json.load(sys.stdin):
    if "models.Model" in source:
        import django
        django.setup()
    code = compile("\\n" * line + source, page, "exec", flags=ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    result = eval(code, space)
    if asyncio.iscoroutine(result):
        loop.run_until_complete(result)
"""

# Commands that are not part of the project.
FOREIGN = {
    ".", "apt-get", "awk", "cat", "cd", "curl", "docker", "docker-compose", "echo", "git", "gunicorn",
    "ip", "journalctl", "kill", "kubectl", "make", "mkdir", "nft", "openssl", "pip", "pytest", "python", "python3",
    "ssh", "sudo", "systemctl", "ufw", "usermod", "uvicorn", "pwd", "wait",
}


def test_every_code_block_names_its_language():
    known = {"", "python", "sh", "c", "yaml", "ini", "nginx", "json", "text", "toml", "diff"}
    for page in PAGES:
        assert page.read_text().count("```") % 2 == 0, page
        for match in BLOCK.finditer(page.read_text()):
            assert match[1] in known, f"{page.name}: a block of {match[1]}"


@pytest.mark.parametrize("page", [page for page in EXAMPLE_PAGES if blocks(page, "python")], ids=lambda page: page.name)
def test_python_examples_run(page, tmp_path):
    in_projects = *rest_recipe(), *fastapi_project()
    program = json.dumps([(str(page), *block) for block in blocks(page, "python") if block[1] not in in_projects])
    env = os.environ | {"DJANGO_SETTINGS_MODULE": "documented"}
    done = subprocess.run([sys.executable, "-c", RUNNER], input=program, text=True, capture_output=True, timeout=60,
                          env=env, cwd=tmp_path)
    assert done.returncode == 0, done.stderr


def test_examples_of_docstrings_run(tmp_path):
    import make_docs

    docs = [inspect.cleandoc(entry.thing.__doc__) + "\n" for entry in make_docs.outline() if entry.thing]
    indented = [block for doc in docs for block in re.findall(r"(?<=\n\n)(?:    .*\n|\n(?=    ))+", doc)]
    assert len(indented) > 30
    sources = ["import peerage\npeers = peerage.get_peers()\n", *map(textwrap.dedent, indented)]
    page = tmp_path / "docstrings.md"
    page.write_text("".join(f"```python\n{source}```\n" for source in sources))
    test_python_examples_run(page, tmp_path)


def test_the_reference_keeps_its_prose_and_takes_the_rest_from_the_code():
    import make_docs

    page = outdated = REFERENCE.read_text()
    for made in ", window=60.0", " and `aget`", ", shared=True", ", `unreached`", " It is also an `OSError`.":
        assert made in page
        outdated = outdated.replace(made, "", 1)
    assert make_docs.reference(outdated) == page


@pytest.mark.parametrize("name, start", [("cache.decr", "### `"), ("FullError", "| `")])
def test_a_name_without_text_and_a_text_without_name_are_reported(name, start):
    import make_docs

    with pytest.raises(LookupError, match=f"write a text for {name}.*; remove the text for gone"):
        make_docs.reference(REFERENCE.read_text().replace(start + name, start + "gone"))


def test_the_reference_lists_only_parameters_that_exist():
    listed = set()
    for entry in re.split(r"^(?=##)", REFERENCE.read_text(), flags=re.MULTILINE):
        if found := re.match(r"### `.*\(.*|## \w+\n\n`peerage\..*|## Options", entry):
            known = set(re.findall(r"\w+", found[0]))
            if known & {"options", "Options"}:
                known |= peerage.Options.__annotations__.keys()
            names = set(re.findall(r"^- `(\w+)", entry, re.MULTILINE))
            assert names <= known, f"{found[0]} has no {names - known}"
            listed |= names
    assert len(listed) > 60


def test_the_check_of_wheels_runs():
    subprocess.run([sys.executable, ROOT / "scripts/lib/two_workers.py"], check=True, timeout=60)


def test_what_is_made_from_other_files_is_up_to_date():
    import make_docs

    for page, text in make_docs.made().items():
        assert page.read_text() == text, f"{page.name} is out of date: run scripts/make_docs.py"


def commands(source):
    """The words of each command of the block, without assignments, comments and pipes."""
    joined = source.replace("\\\n", " ")
    for inner in re.findall(r"\$\(([^()]*)\)", joined):
        yield from commands(inner)
    joined = re.sub(r"\$\(([^()]*)\)", "made", joined)
    for line in joined.splitlines():
        for part in re.split(r"(?:&&|\|\||;|\|)(?![^']*'$)", line.split(" # ")[0]):
            words = shlex.split(part, comments=True)
            while words and (re.fullmatch(r"[A-Z_][A-Z_0-9]*=.*", words[0]) or
                             words[0] in ("export", "sudo", "env")):
                words.pop(0)
            if words and words[0] not in ("for", "do", "done") and not re.fullmatch(r"[A-Z_][A-Z_0-9]*=.*", words[0]):
                yield words


def check_options(program, words):
    source = program.read_text()
    if program.suffix == ".py" and "add_argument" not in source:
        source += "".join(p.read_text() for p in (ROOT / "python/peerage_demo").rglob("*.py"))
    if program.name == "demo.sh":       # its options are those of the load test
        source += "".join(p.read_text() for p in (ROOT / "python/peerage_demo").rglob("*.py"))
    for word in words:
        if word.startswith("--"):
            option = word.split("=")[0]
            assert option in source, f"{program.name} knows no {option}"


def check_make(words):
    folder = ROOT / words[words.index("-C") + 1] if "-C" in words else ROOT
    makefile = (folder / "Makefile").read_text()
    skip = False
    for word in words:
        if skip or word == "-C":
            skip = not skip
        elif "=" not in word and not word.startswith("-"):
            assert re.search(rf"^{re.escape(word)}\b.*:", makefile, re.MULTILINE), \
                f"no target {word}"


@pytest.mark.parametrize("source", [
    pytest.param(source, id=f"{page.name}:{line}") for page in EXAMPLE_PAGES for line, source in blocks(page, "sh")
])  # fmt: skip
def test_shell_examples_name_commands_and_files_that_exist(source):
    subprocess.run(["bash", "-n"], input=source, text=True, check=True)
    for words in commands(source):
        program, rest = words[0], words[1:]
        if program == "scripts/faults.py" and rest[0] != "--list":
            program = "scripts/" + faults.CHECKS[rest[0]].script
        if (ROOT / program).is_file():
            check_options(ROOT / program, rest)
        else:
            assert program in FOREIGN or program == "peerage", f"what is {program}?"
        if program == "make":
            check_make(rest)
        if program in ("python", "python3") and rest[:1] == ["-m"] and \
                rest[1].startswith("peerage"):
            module = ROOT / "python" / rest[1].replace(".", "/")
            assert module.with_suffix(".py").exists() or (module / "__main__.py").exists()
        for word in rest:
            if re.match(r"(scripts|deploy|tests|native|docs|python)/[\w./-]+$", word) and \
                    "build/" not in word:
                assert (ROOT / word).exists(), f"no file {word}"
