"""Views of REST framework with `cache_page`, and requests with tokens."""

import io
import secrets
from contextvars import copy_context

import django_site  # noqa: F401
from django.core.handlers.asgi import ASGIRequest
from django.utils.decorators import method_decorator
from rest_framework import authentication, exceptions, permissions, renderers
from rest_framework.response import Response
from rest_framework.views import APIView
from rig.page_visits import visit

from peerage.integrations.django import cache_page


class User:
    is_authenticated = True

    def __init__(self, name):
        self.name = self.pk = name

    def get_name(self):
        return self.name


class ByToken(authentication.BaseAuthentication):
    """The token is the user's name. It comes in `Authorization`, or in a header that peerage does not know."""

    revoked = ()

    def authenticate(self, request):
        self.name = request.headers.get("Authorization") or request.headers.get("X-Token")
        if self.name in self.revoked:
            raise exceptions.AuthenticationFailed
        return self.name and (User(self.name), self.name)


def api(show=lambda view, request: "all", *, where="get", below=(), before=None, options=None, **attributes):
    """`before` runs after the checks, as an `initial` of the application does."""
    cached = cache_page(600, **{"tokens": True, "tags": ["api"]} | (options or {}))

    @method_decorator([cached, *below], name=where)
    class Api(APIView):
        authentication_classes = (ByToken,)
        permission_classes = (permissions.IsAuthenticated,)
        renderer_classes = (renderers.JSONRenderer,)

        def initial(self, request):
            super().initial(request)
            if before:
                before(self, request)

        def get(self, request):
            return Response([show(self, request), secrets.token_hex(8)])

    return type("Api", (Api,), attributes).as_view()


def by_wsgi(headers):
    return visit(headers=headers)


def by_asgi(headers):
    raw = [(name.lower().encode(), value.encode()) for name, value in {"Host": "shop", **headers}.items()]
    return ASGIRequest({"method": "GET", "path": "/", "query_string": b"", "headers": raw}, io.BytesIO())


def ask(view, token=None, header="Authorization", server=by_wsgi, **headers):
    response = copy_context().run(view, server(headers | ({header: token} if token else {})))
    return response.render() if hasattr(response, "render") else response
