"""`install` records a patch, checks its targets, and leaves a library as it was if the patch does not fit."""

import functools
import types

import pytest
from django.dispatch import Signal

from peerage._base import patches as _patches
from peerage._base.patches import install
from peerage._base.patches.catalog import CATALOG
from peerage._monitoring import patch_reports as reports

pytestmark = pytest.mark.quick
NAME = "django.rows"


@pytest.fixture(autouse=True)
def own_records(monkeypatch):
    for name, empty in ("installed", set()), ("failures", {}):
        monkeypatch.setattr(_patches, name, empty)
        monkeypatch.setattr(reports, name, empty)


def plain(self, using=None):
    return using


async def coroutine(self):
    pass


def test_a_failed_patch_is_taken_back_and_logged_once(caplog):
    library, signal, fallbacks = types.SimpleNamespace(first=plain), Signal(), []
    for _ in range(2):
        with install(NAME, fall_back=lambda: fallbacks.append(1)) as patch:
            patch.wrap(library, "first", lambda own: print)
            patch.replace(library, "hook", print, is_optional=True)
            patch.connect(signal, lambda **_: None, weak=False)
            patch.wrap(library, "missing", lambda own: print)
    assert (vars(library), signal.receivers, fallbacks) == ({"first": plain}, [], [1, 1])
    assert len(caplog.messages) == 1 and NAME in caplog.text and "missing" in caplog.text


@pytest.mark.parametrize(
    ("target", "wrapper", "takes", "fits"),
    [
        (plain, plain, ("using",), True),
        (coroutine, coroutine, (), True),
        (None, plain, (), False),
        (coroutine, plain, (), False),
        (plain, coroutine, (), False),
        (plain, plain, ("fields",), False),
        # These cases stand for functions that other libraries have wrapped.
        (lambda *args, **kwargs: None, plain, ("fields",), True),
        (functools.wraps(coroutine)(lambda self: coroutine(self)), coroutine, (), True),
    ],
)
def test_a_function_is_wrapped_only_if_it_has_the_expected_form(target, wrapper, takes, fits):
    library, made = types.SimpleNamespace(function=target), functools.partial(wrapper)
    with install(NAME) as patch:
        patch.wrap(library, "function", lambda own: made, takes=takes)
    assert (library.function is made, NAME in _patches.installed, NAME not in _patches.failures) == (fits,) * 3


def test_a_failure_counts_although_the_patch_fits_another_object():
    with install(NAME):
        raise AttributeError("gone")
    with install(NAME):
        pass
    [(level, kind, said, _)] = reports.findings([reports.answer()], CATALOG)
    assert (level, kind) == ("note", "patch-failed") and "AttributeError: gone" in said


def test_the_doctor_counts_only_the_workers_that_answer_and_takes_patches_of_later_releases():
    answers = [b'{"later.patch": "", "django.rows": ""}', None, b'{"django.rows": ""}']
    assert [said for _, _, said, _ in reports.findings(answers, CATALOG)] == [
        "django.rows notes when rows are loaded and saved (in 2 of 2 workers)",
        "later.patch is installed (in 1 of 2 workers)",
    ]
