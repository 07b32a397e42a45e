"""What a Flask context processor has read counts once a template or a template's helper uses the value."""

import copy

import flask
import jinja2
import pytest
from flask import g, session
from flask_visitors import USERS, counted, make_app, visits

pytestmark = pytest.mark.quick


@pytest.fixture
def app():
    return make_app()


@jinja2.pass_context
def name_in(context):
    return context.get_all()["current_user"].name


TEMPLATES = {
    "{{ site }}": 1,
    "{% include 'site' %}": 1,
    "{% for each in [1] %}{% block a scoped %}{{ site }}{% endblock %}{% endfor %}": 1,
    "{{ given }}": 1,
    "{{ visitor }}": 4,
    "{% include 'user' %}": 4,
    "{% extends 'user' %}": 4,
    "{% from 'macros' import user with context %}{{ user() }}": 4,
    "{{ name_in() }}": 4,
    "{{ undefined or 'shop' }}": 1,
}


@pytest.mark.parametrize("source", TEMPLATES)
def test_a_context_processor_counts_only_if_the_template_may_use_it(app, cache, source):
    user = "{{ current_user.name }}"
    sources = {"site": "{{ site }}", "user": user, "macros": "{% macro user() %}" + user + "{% endmacro %}"}
    app.jinja_loader = jinja2.DictLoader(sources)
    app.add_template_global(name_in)
    app.context_processor(lambda: {"site": "shop"})
    app.context_processor(lambda: {"visitor": session["name"], "given": session["name"]})
    page, runs = counted(cache, lambda: flask.render_template_string(source, given="shop"))
    assert visits(app, page) == (["shop"] * 4 if TEMPLATES[source] == 1 else [*USERS] * 2)
    assert len(runs) == TEMPLATES[source]


def with_two_results():
    if g.user.name == "bob":
        return {"title": "bob"}
    return {}


FOR_BOB_ALONE = {
    "a choice": lambda: {"title": "bob"} if g.user.name == "bob" else {},
    "two results": with_two_results,
    "a computed name": lambda: {{"ann": "other", "bob": "title"}[g.user.name]: "bob"},
    "another dict": lambda: dict(other=1, **with_two_results()),
    "no source": eval("lambda: with_two_results()"),
}


@pytest.mark.parametrize("default", ["none", "global", "processor"])
@pytest.mark.parametrize("processor", FOR_BOB_ALONE)
def test_a_processor_without_fixed_names_may_override_any_name_but_an_argument(app, cache, processor, default):
    if default == "global":
        app.jinja_env.globals["title"] = "ann"
    elif default == "processor":
        app.context_processor(lambda: {"title": "ann"})
    app.context_processor(FOR_BOB_ALONE[processor])
    page, _ = counted(cache, lambda: flask.render_template_string("{{ title or 'ann' }}"))
    assert visits(app, page) == [*USERS] * 2
    page, runs = counted(cache, lambda: flask.render_template_string("{{ title }}", title="shop"), version=2)
    assert visits(app, page) == ["shop"] * 4 and runs == [1]


def test_an_undefined_name_costs_no_hits_beside_flask_login(app, cache):
    page, runs = counted(cache, lambda: flask.render_template_string("{{ title or 'Home' }}"))
    assert visits(app, page) == ["Home"] * 4 and runs == [1]


def test_processors_count_if_a_signal_gets_their_values_first(app, cache):
    def add_name(_, template, context):
        context["name"] = context["current_user"].name

    with flask.before_render_template.connected_to(add_name, app):
        assert visits(app, counted(cache, lambda: flask.render_template_string("{{ name }}"))[0]) == [*USERS] * 2


def test_processors_count_if_no_template_of_jinja_gets_their_values(app, cache):
    def render():
        app.update_template_context(context := {})
        return context["current_user"].name

    assert visits(app, counted(cache, render)[0]) == [*USERS] * 2


def name_or_none():
    return {"visitor": None if g.user.name == "ann" else g.user.name}


READERS = {
    "item": lambda variables: variables["visitor"],
    "get": lambda variables: variables.get("visitor"),
    "items": lambda variables: dict(variables.items())["visitor"],
    "values": lambda variables: next((each for each in variables.values() if type(each) is str), None),
    "dict": lambda variables: dict(variables)["visitor"],
    "keywords": lambda variables: (lambda visitor, **_: visitor)(**variables),
    "text": lambda variables: "bob" if "'visitor': 'bob'" in repr(variables) else None,
}
READERS_OF_DICTS = {
    "copy": lambda variables: variables.copy()["visitor"],
    "copy.copy": lambda variables: copy.copy(variables)["visitor"],
    "union": lambda variables: (variables | {})["visitor"],
    "setdefault": lambda variables: variables.setdefault("visitor"),
    "pop": lambda variables: variables.pop("visitor"),
}
VARIABLES = {
    "context": lambda context: context,
    "parent": lambda context: context.parent,
    "get_all": lambda context: context.get_all(),
    "derived": lambda context: context.derived({"other": 1}).parent,
}
PLACES = [
    "{{ helper() }}",
    "{% set other = 1 %}{{ helper() }}",
    "{% for each in [1] %}{% include 'helper' %}{% endfor %}",
    "{% from 'macros' import call_helper with context %}{{ call_helper() }}",
]


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("variables", VARIABLES)
def test_a_helper_gets_the_real_value_and_its_use_counts(app, cache, variables, is_async):
    macros = "{% macro call_helper() %}{{ helper() }}{% endmacro %}"
    app.jinja_loader = jinja2.DictLoader({"helper": "{{ helper() }}", "macros": macros})
    app.context_processor(name_or_none)
    for name, read in (READERS if variables == "context" else READERS | READERS_OF_DICTS).items():

        @jinja2.pass_context
        def helper(context, read=read):
            return "ann" if (found := read(VARIABLES[variables](context))) is None else found

        for source in PLACES:

            def render(source=source, helper=helper):
                return flask.render_template_string(source, helper=helper)

            page, _ = counted(cache, render, is_async, version=name + source)
            assert visits(app, page) == [*USERS] * 2, (name, source)


@pytest.mark.parametrize("variables", VARIABLES)
def test_a_helper_that_looks_up_another_name_costs_no_hits(app, cache, variables):
    app.context_processor(name_or_none)
    app.context_processor(lambda: {"site": "shop"})
    app.jinja_env.globals["helper"] = jinja2.pass_context(lambda context: VARIABLES[variables](context)["site"])
    page, runs = counted(cache, lambda: flask.render_template_string("{% set other = 1 %}{{ helper() }}"))
    assert visits(app, page) == ["shop"] * 4 and runs == [1]


@pytest.mark.parametrize("has_title", [lambda parent: "title" in parent, lambda parent: "title" in list(parent)])
def test_a_helper_that_misses_a_name_counts(app, cache, has_title):
    app.context_processor(with_two_results)
    app.jinja_env.globals["helper"] = jinja2.pass_context(lambda context: [*USERS][has_title(context.parent)])
    assert visits(app, counted(cache, lambda: flask.render_template_string("{{ helper() }}"))[0]) == [*USERS] * 2


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize(
    "render", [flask.render_template_string, lambda source: "".join(flask.stream_template_string(source))]
)
def test_built_in_names_cost_no_hits(app, cache, render, is_async):
    app.context_processor(with_two_results)
    source = "{% for _ in range(1) %}{{ url_for('static', filename='a') }} {{ dict(a=config.DEBUG).a }}{% endfor %}"
    page, runs = counted(cache, lambda: render(source), is_async)
    assert visits(app, page) == ["/static/a False"] * 4 and runs == [1]


def test_a_built_in_name_counts_if_a_processor_replaces_it(app, cache, caplog):
    app.context_processor(lambda: {"config": session["name"]})
    assert visits(app, counted(cache, lambda: flask.render_template_string("{{ config }}"))[0]) == [*USERS] * 2
    [line] = caplog.messages
    assert "Flask's session['name']" in line and line.endswith('acknowledge=["request"]')


@pytest.mark.parametrize("by_keyword", [False, True])
def test_a_built_in_name_counts_if_a_processor_replaces_it_for_some(app, cache, by_keyword):
    first, second = USERS

    def with_literal():
        if session["name"] == second:
            return {"config": second}
        return {}

    app.context_processor(
        (lambda: {} if session["name"] == first else dict(config=second)) if by_keyword else with_literal
    )
    page, _ = counted(cache, lambda: flask.render_template_string("{{ config is string }}"))
    assert visits(app, page) == ["False", "True"] * 2


def test_an_async_environment_keeps_its_hits_and_counts_a_use(app, cache):
    app.jinja_options = {"enable_async": True}
    app.jinja_loader = jinja2.DictLoader({"site": "shop", "user": "{{ current_user.name }}"})
    source = "{% for each in [1] %}{% include name %}{% endfor %}"
    page, runs = counted(cache, lambda: flask.render_template_string(source, name="site"))
    assert visits(app, page) == ["shop"] * 4 and runs == [1]
    page, _ = counted(cache, lambda: flask.render_template_string(source, name="user"), version=2)
    assert visits(app, page) == [*USERS] * 2


def test_processors_count_if_the_application_gets_their_values_before_jinja(app, cache):
    def render():
        app.update_template_context(context := {})
        return app.jinja_env.from_string("{{ name }}").render(context, name=context["current_user"].name)

    assert visits(app, counted(cache, render)[0]) == [*USERS] * 2


def test_processors_count_if_a_subclass_gets_their_values(app, cache):
    class Shop(flask.Flask):
        def update_template_context(self, context):
            super().update_template_context(context)
            context["name"] = context["current_user"].name

    app.__class__ = Shop
    assert visits(app, counted(cache, lambda: flask.render_template_string("{{ name }}"))[0]) == [*USERS] * 2
