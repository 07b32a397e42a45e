"""One request logs all that keeps a page from being stored, with the fixes that would help."""

# ruff: noqa: F811
import dataclasses
import threading
from types import SimpleNamespace

import django_site  # noqa: F401
import pytest
from django.contrib import messages
from django.contrib.sessions.backends.signed_cookies import SessionStore
from django.http import HttpResponse, StreamingHttpResponse
from django.middleware.csrf import get_token
from django.template import Engine, RequestContext, engines
from django.template.response import TemplateResponse
from django.urls import ResolverMatch, path, re_path
from django.utils.functional import SimpleLazyObject
from django.views import View
from rig.page_visits import cart, clean, decorated, renders, showing, visit  # noqa: F401

import peerage
from peerage._monitoring.diagnosis import inquiry
from peerage.integrations.django import cache_page

pytestmark = pytest.mark.quick
LOCAL = threading.local()


def untidy(respond=HttpResponse):
    def view(request, *_):
        messages.info(request, f"{get_token(request)} {request.basket} {request.strategy} {request.COOKIES['seen']}")
        response = respond([str(cart(request))], headers={"Cache-Control": "no-store"})
        response.set_cookie("seen", "1")
        response.policy = object()
        return response

    return view


def untidy_visit():
    request = visit(HTTP_COOKIE="seen=1")
    request.basket, request.strategy = SimpleLazyObject(list), object()
    return request


OF_UNTIDY = [
    "sets a cookie",
    "reads a cookie",
    "CSRF",
    "message",
    "Cache-Control",
    "'policy'",
    "the user or the session",
    "request.basket, which is lazy",
    "request.strategy, which has no",
    "ignore=['basket', 'strategy']",
]


def missing(caplog, words):
    [line] = caplog.messages
    return [word for word in words if word not in line]


def test_one_line_names_all_obstacles(caplog, decorated):
    view = decorated(untidy())
    view(untidy_visit()), view(untidy_visit())
    assert missing(caplog, OF_UNTIDY) == [] and caplog.text.count("Serve the personal part") == 1


def test_a_stream_and_thread_locals_hide_no_others(caplog, monkeypatch):
    for name in "shop", "offer":
        monkeypatch.setattr(LOCAL, name, SimpleLazyObject(list), raising=False)
    cache_page(60)(untidy(StreamingHttpResponse))(untidy_visit())
    assert missing(caplog, [*set(OF_UNTIDY) - {"'policy'"}, "stream", "'shop'", "'offer'"]) == []


def test_an_obstacle_that_is_known_before_the_view_runs_hides_no_others(caplog):
    view = cache_page(60, vary=lambda request: object())(untidy())
    for _ in range(3):
        view(untidy_visit(), object())
    assert missing(caplog, [*OF_UNTIDY, "an argument", "vary returns an object"]) == []


def test_the_same_in_an_async_view(caplog, decorated):
    view = decorated(untidy(), vary=lambda request: object())
    view(untidy_visit()), view(untidy_visit())
    assert missing(caplog, [*OF_UNTIDY, "vary returns an object"]) == []


def test_the_search_for_them_changes_nothing_for_the_view():
    @dataclasses.dataclass
    class User:
        name: str

    def view(request, _):
        context = dataclasses.asdict(request.user) | {"has": request.headers["If-Match"]}
        return TemplateResponse(request, engines["django"].from_string("{{ name }}"), context)

    request = visit(HTTP_IF_MATCH='"1"')
    request.user = User("Ann")
    response = cache_page(60, vary=lambda request: 1 / 0)(view)(request, object())
    assert not response.is_rendered and response.context_data == {"name": "Ann", "has": '"1"'}


def of_last_visit():
    (session := SessionStore()).save()
    return session.session_key


def as_guest(request):
    request.user = SimpleNamespace(is_authenticated=False, number=7)


@pytest.mark.parametrize("vary", [None, ()])
@pytest.mark.parametrize(
    "middleware, does, says",
    [
        (lambda request: request.session.update({"seen": 1}), cart, "middleware has written to the session"),
        (lambda request: None, lambda request: request.session.update({"seen": 1}), "the view writes to the session"),
        (
            lambda request: setattr(request.session, "_session_key", of_last_visit()),
            cart,
            "reads the user or the session",
        ),
        (as_guest, lambda request: request.user.number, "reads the user or the session"),
    ],
)
def test_anonymous_is_not_advised_where_it_would_not_help(caplog, decorated, middleware, does, says, vary):
    def ask(view):
        middleware(request := visit())
        return view(request)

    ask(decorated(showing(does), vary=vary))
    assert says in caplog.text and "anonymous=True" not in caplog.text
    view = decorated(showing(does), vary=vary, anonymous=True)
    assert renders(ask(view) for _ in range(2)) == 2


@pytest.mark.parametrize("anonymous", [False, True])
@pytest.mark.parametrize(
    "name, says",
    [
        ("user", ": middleware writes to the session when request.user is read"),
        ("country", "or middleware does when the view reads request.country"),
    ],
)
def test_a_write_of_lazy_middleware_is_not_blamed_on_the_view(caplog, anonymous, name, says):
    def load():
        request.session["is_guest"] = True
        return None if anonymous else SimpleNamespace()

    setattr(request := visit(), name, SimpleLazyObject(load))
    cache_page(60, anonymous=anonymous)(showing(lambda request: bool(getattr(request, name))))(request)
    assert says in caplog.text


def test_a_write_of_the_view_is_blamed_on_it_although_it_has_loaded_the_user(caplog):
    (request := visit()).user = SimpleLazyObject(SimpleNamespace)
    cache_page(60)(showing(lambda request: request.session.update({"seen": bool(request.user)})))(request)
    assert "the view writes to the session. Serve" in caplog.text


def render_with_django(request, templates):
    loaders = [("django.template.loaders.locmem.Loader", templates)]
    return Engine(loaders=loaders).get_template("page.html").render(RequestContext(request))


def render_with_jinja(request, templates):
    jinja2 = pytest.importorskip("jinja2")
    page = jinja2.Environment(loader=jinja2.DictLoader(templates)).get_template("page.html")
    return page.render(csrf_token=SimpleLazyObject(lambda: get_token(request)))


@pytest.mark.parametrize("render", [render_with_django, render_with_jinja])
def test_the_template_that_asks_for_a_csrf_token_is_named(caplog, decorated, render):
    templates = {"page.html": "{% include 'form.html' %}", "form.html": "<form>\n{{ csrf_token }}"}
    decorated(showing(lambda request: render(request, templates)))(visit())
    assert "makes a CSRF token in the template form.html, line 2. " in caplog.text


class Text(View):
    text = ""

    def get(self, request):
        return HttpResponse(f"{self.text} {get_token(request)}")


def test_each_route_of_a_generic_view_has_its_own_name(caplog):
    terms, about = (cache_page(60)(Text.as_view(text=text)) for text in "ab")
    for route in path("terms/", terms), re_path("^about/$", about):
        (request := visit()).resolver_match = route.resolve("terms/") or route.resolve("about/")
        route.callback(request)
    names = [f"{__name__}.Text at /{page}/" for page in ("about", "terms")]
    assert sorted(row["name"] for row in inquiry.ask_fleet(peerage.get_peers()._node, f"{__name__}.Text")) == names
    assert all(name in caplog.text and name in peerage.get_peers().explain(route.callback).would for name in names)


@pytest.mark.parametrize("match", [ResolverMatch(Text, (), {}, url_name="terms"), SimpleNamespace(url_name="terms")])
def test_a_generic_view_answers_a_request_whose_match_has_no_route(match):
    (request := visit()).resolver_match = match
    assert cache_page(60)(Text.as_view(text="terms"))(request).content.startswith(b"terms")


def test_for_a_view_that_ignores_a_written_session_only_vary_is_advised(caplog):
    cache_page(60)(showing())(visit(cart="bread"))
    assert "vary=()" in caplog.text and "anonymous=True" not in caplog.text
    view = cache_page(60, vary=())(showing())
    assert renders(view(visit(cart="bread")) for _ in range(2)) == 1


def test_following_the_line_once_stores_the_page(caplog, decorated):
    def ask(view):
        cart(request := untidy_visit())
        return view(request)

    view = showing(lambda request: (cart(request), bool(request.basket), bool(request.strategy)))
    ask(decorated(view))
    assert missing(caplog, ["anonymous=True", "ignore=['basket', 'strategy']"]) == [] and "vary=()" not in caplog.text
    cured = decorated(view, anonymous=True, ignore=["basket", "strategy"])
    assert renders(ask(cured) for _ in range(2)) == 1
