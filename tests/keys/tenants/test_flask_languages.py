"""`vary` covers only the part of the visitor's languages and locale that its function returns."""

import flask
import flask_babel
import pytest
from flask import g, request
from flask_visitors import counted, make_app, visits

pytestmark = pytest.mark.quick


@pytest.fixture
def app():
    return make_app()


HEADERS = "en", "en,de;q=0.5", "en,fr;q=0.5", "fr,en;q=0.5", "de"
OFFERED = ["en", "de", "fr"]


def best():
    return request.accept_languages.best


def match():
    return request.accept_languages.best_match(OFFERED, default="en")


def all_languages():
    return [language for language, _ in request.accept_languages]


COVERED = {
    "best": (best, best),
    "best in a template": (best, lambda: flask.render_template_string("{{ request.accept_languages.best }}")),
    "match": (match, lambda: request.accept_languages.best_match(tuple(OFFERED), "en")),
    "match from a helper": (lambda: (request.host, match()), match),
    "presence": (lambda: "de" in request.accept_languages, lambda: "de" in request.accept_languages),
    "the header": (lambda: request.headers.get("Accept-Language"), lambda: (match(), all_languages())),
    "the list as a text": (lambda: str(request.accept_languages), lambda: (match(), all_languages())),
}
UNCOVERED = {
    "a match": (best, lambda: request.accept_languages.best_match(["de", "fr"])),
    "another match": (match, lambda: request.accept_languages.best_match(["de", "fr"], default="en")),
    "a constant that equals the match": (lambda: "de" if match() == "de" else "en", match),
    "all beside a match of an iterator": (
        lambda: request.accept_languages.best_match(iter(OFFERED)),
        all_languages,
    ),
    "a match of another iterator": (
        lambda: request.accept_languages.best_match(iter(OFFERED)),
        lambda: request.accept_languages.best_match(iter(["de", "fr"])),
    ),
    "all": (best, lambda: (best(), all_languages())),
    "values": (best, lambda: (best(), list(request.accept_languages.values()))),
    "reversed": (best, lambda: (best(), next(reversed(request.accept_languages)))),
    "the last": (best, lambda: request.accept_languages[-1]),
    "a text": (best, lambda: (best(), f"{request.accept_languages}")),
    "quality": (best, lambda: request.accept_languages.quality("de")),
    "item": (best, lambda: request.accept_languages["de"]),
    "presence of another": (best, lambda: "de" in request.accept_languages),
    "length": (best, lambda: len(request.accept_languages)),
}


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("case", [*COVERED, *UNCOVERED])
def test_vary_covers_the_part_of_the_languages_that_it_returns(app, peers, case, is_async, caplog):
    vary, read = (COVERED | UNCOVERED)[case]
    page, runs = counted(peers.cache("c", vary=vary), read, is_async)
    keys = set()
    for header in HEADERS * 2:
        with app.test_request_context(headers={"Accept-Language": header}):
            assert page() == read()
            assert type(request.accept_languages) is request.accept_languages.__class__
            keys.add(vary())
    if case in COVERED:
        assert len(runs) == len(keys) and not caplog.messages
    else:
        [line] = caplog.messages
        assert "Flask's request.accept_languages" in line and line.endswith('acknowledge=["request"]')


def test_a_vary_on_the_time_zone_covers_no_locale(app, peers, caplog):
    flask_babel.Babel(app, locale_selector=lambda: {"ann": "de", "bob": "fr"}[g.user.name])
    cache = peers.cache("c", vary=lambda: str(flask_babel.get_timezone()))
    page, _ = counted(cache, lambda: str(flask_babel.get_locale()))
    assert visits(app, lambda: flask_babel.get_locale() and page()) == ["de", "fr"] * 2
    [line] = caplog.messages
    assert "Flask-Babel's get_locale()" in line and line.endswith('acknowledge=["request"]')


ZONES = {"ann": "UTC", "bob": "Europe/Berlin"}


@pytest.mark.parametrize(
    ("has_selector", "vary", "expected_runs"),
    [
        (True, lambda: str(flask_babel.get_locale()), 4),
        (True, [lambda: str(flask_babel.get_locale()), lambda: str(flask_babel.get_timezone())], 2),
        (False, lambda: str(flask_babel.get_locale()), 1),
    ],
)
def test_a_vary_on_the_locale_covers_no_selected_time_zone(app, peers, has_selector, vary, expected_runs):
    flask_babel.Babel(app, timezone_selector=(lambda: ZONES[g.user.name]) if has_selector else None)
    page, runs = counted(peers.cache("c", vary=vary), lambda: str(flask_babel.get_timezone()))
    zones = visits(app, lambda: flask_babel.get_timezone() and page())
    assert zones == ([*ZONES.values()] * 2 if has_selector else ["UTC"] * 4) and len(runs) == expected_runs
