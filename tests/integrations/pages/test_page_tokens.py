"""`cache_page(tokens=True)`: clients of REST framework share a page, but nobody gets one that was made for another."""

import abc
import copy
import secrets
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar

import django_site  # noqa: F401
import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django.http import HttpResponse
from django.views.decorators.cache import cache_control
from django.views.decorators.vary import vary_on_headers
from rest_framework import authentication, decorators, permissions, renderers, throttling
from rest_framework.response import Response
from rig.page_api import ByToken, api, ask, by_asgi, by_wsgi
from rig.page_visits import clean, visit  # noqa: F401

import peerage
from peerage._monitoring.diagnosis import inquiry
from peerage.integrations.django import cache_page, invalidate_tag
from peerage.integrations.django.results import results

pytestmark = pytest.mark.quick
current = ContextVar("current", default=None)


def seen(view, *tokens, **how):
    """Return what each client is shown, and how often the view ran."""
    pages = [ask(view, token, **how).content.decode() for token in tokens]
    return [page.split('"')[1] for page in pages], len(set(pages))


@pytest.mark.parametrize("server", [by_wsgi, by_asgi])
@pytest.mark.parametrize("header", ["Authorization", "X-Token"])
def test_clients_share_a_private_page_and_each_is_checked(caplog, monkeypatch, header, server):
    view, how = api(), {"header": header, "server": server}
    got = [ask(view, token, **how) for token in ("ann", "bob", "eve")]
    assert len({response.content for response in got}) == 1 and not caplog.messages
    assert {response["Cache-Control"] for response in got} == {"max-age=0, private, s-maxage=0"}
    has = {"If-None-Match": got[0]["ETag"]}
    monkeypatch.setattr(ByToken, "revoked", ["eve"])
    assert [ask(view, token, **how, **has).status_code for token in ("bob", "eve", None)] == [304, 403, 403]
    invalidate_tag("api")
    assert ask(view, "bob", **how).content != got[0].content


def test_the_default_authenticators_and_a_function_need_no_declaration():
    @decorators.api_view()
    @decorators.authentication_classes([authentication.SessionAuthentication, ByToken])
    @cache_page(600, tokens=True)
    def view(request):
        return HttpResponse(f'"all" {secrets.token_hex(8)}')

    def with_middleware(request):
        request.user = request.session.get("user")
        return view(request)

    assert seen(with_middleware, "ann", "bob") == (["all", "all"], 1)


def on_a_thread(view, request):
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(lambda: request.user.name).result()


READS = {
    "user": lambda view, request: view.request.user.name,
    "auth": lambda view, request: request.auth,
    "_user": lambda view, request: request._user.name,
    "_auth": lambda view, request: request._auth,
    "Django's user": lambda view, request: request._request.user.name,
    "Django's auth": lambda view, request: request._request.auth,
    "authenticator": lambda view, request: request.successful_authenticator.name,
    "authenticators": lambda view, request: request.authenticators[0].name,
    "again": lambda view, request: view.get_authenticators()[0].authenticate(request)[1],
    "header": lambda view, request: request.headers["Authorization"],
    "all headers": lambda view, request: dict(request.headers)["Authorization"],
    "all of META": lambda view, request: request.META.copy()["HTTP_AUTHORIZATION"],
    "vars": lambda view, request: vars(request)["_auth"],
    "Django's vars": lambda view, request: vars(request._request)["auth"],
    "copy": lambda view, request: copy.copy(request._request).auth,
    "context": lambda view, request: view.get_renderer_context()["request"].auth,
    "thread": on_a_thread,
}


@pytest.mark.parametrize("read", READS.values(), ids=READS)
@pytest.mark.parametrize("below", [(), [cache_control(public=True)]])
def test_a_view_that_reads_who_the_client_is_stores_nothing(caplog, read, below):
    view = api(read, below=below, options={"vary": (), "ignore": ["user", "auth", "HTTP_AUTHORIZATION", "*"]})
    assert seen(view, "ann", "bob", "ann") == (["ann", "bob", "ann"], 3)
    assert "reads who the client is" in caplog.text and "=True" not in caplog.text
    assert "public" not in ask(view, "ann")["Cache-Control"]


def test_so_does_one_that_reads_the_scope():
    view = api(lambda view, request: dict(request.scope["headers"])[b"authorization"].decode())
    assert seen(view, "ann", "bob", server=by_asgi)[0] == ["ann", "bob"]


def keeping(holder, value):
    return lambda view, request: setattr(holder(view, request), "kept", value(request))


HOLDERS = [lambda view, request: view, lambda view, request: request, lambda view, request: request._request]
KEPT = [
    (lambda request: request.user, lambda kept: kept.name),
    (lambda request: request.auth.upper(), str.lower),
    (lambda request: request.user.get_name, lambda kept: kept()),
    (lambda request: [request.user], lambda kept: kept[0].name),
    (lambda request: request.headers, lambda kept: kept["Authorization"]),
    (lambda request: lambda user=request.user: user.name, lambda kept: kept()),
]


@pytest.mark.parametrize("holder", HOLDERS)
@pytest.mark.parametrize("keep, read", KEPT)
def test_what_the_checks_have_kept_of_a_client_reaches_no_other(holder, keep, read):
    for vary in None, ():
        view = api(
            lambda view, request: read(holder(view, request).kept),
            before=keeping(holder, keep),
            below=[cache_control(public=True)],
            options={"vary": vary},
        )
        assert seen(view, "ann", "bob")[0] == ["ann", "bob"]


@pytest.mark.parametrize(
    "before, read",
    [
        (lambda view, request: current.set(request.user), lambda view, request: current.get().name),
        (lambda view, request: current.set(request), lambda view, request: current.get().user.name),
        (
            lambda view, request: request.META.update({"jwt.sub": request.auth}),
            lambda view, request: request.META["jwt.sub"],
        ),
        (
            lambda view, request: setattr(request, "_full_data", {"of": request.auth}),
            lambda view, request: request.data["of"],
        ),
        (lambda view, request: None, lambda view, request: request.headers["X-Token"]),
    ],
)
def test_nor_does_what_they_have_left_elsewhere(before, read):
    assert seen(api(read, before=before), "ann", "bob", header="X-Token")[0] == ["ann", "bob"]


def test_an_attribute_that_only_some_clients_have_counts_in_a_view_of_any_class():
    def restrict(view, request):
        if request.auth == "bob":
            view.shows = "little"

    for metaclass in type, abc.ABCMeta:
        plain = api(lambda view, request: view.shows, before=restrict, options={"key_prefix": metaclass.__name__})
        view = metaclass("Api", (plain.cls,), {"shows": "all"}).as_view()
        assert seen(view, "ann", "bob", "eve") == (["all", "little", "all"], 2)


def test_a_renderer_that_is_chosen_for_a_client_has_pages_of_its_own():
    class ForStaff(renderers.JSONRenderer):
        def render(self, data, *arguments):
            return super().render(["internals", data], *arguments)

    view = api(get_renderers=lambda view: [ForStaff() if view.request.auth == "ann" else renderers.JSONRenderer()])
    assert seen(view, "ann", "bob", "eve") == (["internals", "all", "all"], 2)


def test_a_header_of_the_checks_stays_with_its_client():
    view = api(before=lambda view, request: request.auth == "ann" and view.headers.update({"X-Quota": "ann has 3"}))
    ann, bob = ask(view, "ann"), ask(view, "bob")
    assert (ann["X-Quota"], bob.get("X-Quota"), bob.content) == ("ann has 3", None, ann.content)


def test_vary_gives_each_group_of_clients_a_page():
    view = api(options={"vary": lambda request: request.user.name[0]})
    assert seen(view, "ann", "al", "bob", "bea")[1] == 2


def test_no_token_is_stored():
    view = api(below=[vary_on_headers("Authorization")])
    assert seen(view, "ann's secret", "bob")[1] == 2
    assert "secret" not in str([(key, results().get(key)) for key in results().keys("*")])


def test_a_permission_on_the_object_is_checked_for_each_client():
    class IsOwner(permissions.BasePermission):
        def has_object_permission(self, request, view, owner):
            return owner is None or request.user.name == owner

    def of(owner):
        return api(
            lambda view, request: view.check_object_permissions(request, owner) or "all",
            options={"key_prefix": owner},
            permission_classes=[permissions.IsAuthenticated, IsOwner],
        )

    view = of("ann")
    assert [ask(view, token).status_code for token in ("ann", "bob", "ann", None)] == [200, 403, 200, 403]
    assert seen(of(None), "ann", "bob")[1] == 1


def test_a_throttle_counts_hits():
    class Twice(throttling.UserRateThrottle):
        rate = "2/day"

    view = api(throttle_classes=[Twice])
    got = [ask(view, token) for token in ("ann", "ann", "ann", "bob")]
    assert [response.status_code for response in got] == [200, 200, 429, 200] and got[3].content == got[0].content


def test_a_renderer_that_shows_the_user_does_not_keep_json_from_being_shared():
    class Browsable(renderers.BaseRenderer):
        media_type, format = "text/html", "api"

        def render(self, data, media_type, context):
            return f'"{context["request"].user.name}" {data}'

    view = api(renderer_classes=[renderers.JSONRenderer, Browsable])
    for _ in range(2):
        assert seen(view, "ann", "bob", Accept="text/html") == (["ann", "bob"], 2)
        assert seen(view, "ann", "bob", "eve", "joe", Accept="application/json")[1] <= 2


@pytest.mark.parametrize("anonymous", [False, True])
def test_strangers_and_clients_never_get_each_others_page(anonymous):
    view = api(
        lambda view, request: getattr(request.user, "name", "nobody"),
        permission_classes=[],
        options={"anonymous": anonymous},
    )
    assert seen(view, None, "ann", None, "bob")[0] == ["nobody", "ann", "nobody", "bob"]
    assert "private" in ask(view)["Cache-Control"]


def test_a_view_without_the_option_does_not_serve_the_page():
    shared = ask(api(), "ann").content
    assert ask(api(permission_classes=[], options={"tokens": False, "max_age": 0})).content != shared


def test_before_the_checks_nothing_is_shared_and_the_log_says_where_it_belongs(caplog, monkeypatch):
    for view in api(where="dispatch"), cache_page(600, tokens=True)(api(options={"tokens": False})):
        for header in "Authorization", "X-Token":
            monkeypatch.setattr(ByToken, "revoked", [])
            assert seen(view, "ann", "ann", header=header)[1] == 2
            monkeypatch.setattr(ByToken, "revoked", ["ann"])
            assert ask(view, "ann", header).status_code == ask(view).status_code == 403
    assert "put cache_page(tokens=True) on the method" in caplog.text


@pytest.mark.parametrize("header", ["Authorization", "X-Token"])
@pytest.mark.parametrize(
    "show, helps", [(lambda view, request: "all", True), (READS["user"], False), (READS["auth"], False)]
)
def test_the_option_is_advised_only_if_it_would_help(caplog, header, show, helps):
    assert seen(api(show, options={"tokens": False}), "ann", "bob", "ann", header=header)[1] == 3
    [line] = caplog.messages
    assert ("tokens=True" in line) is helps and "anonymous" not in line


@pytest.mark.parametrize(
    "show, pages", [(lambda request: "all", (["all", "all"], 1)), (lambda request: request.auth, (["ann", "bob"], 2))]
)
def test_an_async_method_follows_the_same_rules(show, pages):
    @cache_page(600, tokens=True)
    async def get(request):
        return Response([await sync_to_async(show)(request), secrets.token_hex(8)])

    view = api(get=lambda view, request: async_to_sync(get)(request))
    assert seen(view, "ann", "bob") == pages and "private" in ask(view, "ann")["Cache-Control"]


def test_bypass_runs_the_view():
    view = api()
    with peerage.bypass():
        assert seen(view, "ann", "ann")[1] == 2


def test_a_wrong_value_is_a_clear_error():
    with pytest.raises(TypeError, match="tokens: True or False"):
        cache_page(600, tokens="yes")


@pytest.mark.parametrize("obstacle", ["Vary", "browser"])
def test_tokens_are_not_advised_in_vain(caplog, obstacle):
    class Browsable(renderers.JSONRenderer):
        format = "api"

    options = {"below": [vary_on_headers("Authorization")]} if obstacle == "Vary" else {"renderer_classes": [Browsable]}
    assert seen(api(options={"tokens": False}, **options), "ann", "bob") == (["all", "all"], 2)
    assert "tokens=True" not in caplog.text and "@cached" in caplog.text
    assert ("Vary names the header" in caplog.text) == (obstacle == "Vary")


@pytest.mark.parametrize(
    "view, cure",
    [
        (api(options={"tokens": False}), "Pass tokens=True"),
        (api(where="dispatch"), "put cache_page(tokens=True) on the"),
        (api(lambda view, request: request.user.name), "Cache the view's data with @cached"),
    ],
)
def test_the_diagnosis_advises_what_the_log_does(caplog, view, cure):
    for _ in range(30):
        ask(view, "ann")
    [says] = [row["says"] for row in inquiry.ask_fleet(results()._node) if row["kind"] == "view" and row["why"]]
    [line] = caplog.messages
    assert cure in says and line.endswith(says.partition("the log says why. ")[2].removesuffix("."))
