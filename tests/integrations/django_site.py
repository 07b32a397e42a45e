"""A site as users write it, with SQLite. It notes each run of a view in the file TEST_RUNS."""

import asyncio
import os
import time
from pathlib import Path

import django
from django.conf import settings

settings.configure(
    SECRET_KEY="test", ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], USE_I18N=True, USE_TZ=True,
    INSTALLED_APPS=["django.contrib.sessions", "peerage.integrations.django"],
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.locale.LocaleMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware", "django.contrib.messages.middleware.MessageMiddleware",
        f"{__name__}.set_user"],
    CACHES={"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}},
    TEMPLATES=[{"BACKEND": "django.template.backends.django.DjangoTemplates"}],
    REST_FRAMEWORK={"DEFAULT_AUTHENTICATION_CLASSES": [], "UNAUTHENTICATED_USER": None},
    SESSION_ENGINE=os.environ.get("TEST_SESSIONS", "django.contrib.sessions.backends.cache"),
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": os.environ.get("TEST_DATABASE", ":memory:")}},
)  # fmt: skip

django.setup()

from django.contrib import messages  # noqa: E402
from django.core.wsgi import get_wsgi_application  # noqa: E402
from django.http import Http404, HttpResponse, StreamingHttpResponse  # noqa: E402
from django.middleware.csrf import get_token  # noqa: E402
from django.template import engines  # noqa: E402
from django.template.response import TemplateResponse  # noqa: E402
from django.urls import path, re_path  # noqa: E402
from django.utils.asyncio import async_unsafe  # noqa: E402
from django.utils.cache import patch_vary_headers  # noqa: E402
from django.utils.decorators import method_decorator  # noqa: E402
from django.utils.translation import get_language  # noqa: E402
from django.views.decorators.http import etag  # noqa: E402
from rest_framework.renderers import JSONRenderer, StaticHTMLRenderer  # noqa: E402
from rest_framework.response import Response  # noqa: E402
from rest_framework.views import APIView  # noqa: E402
from web_workers import members  # noqa: E402

from peerage.integrations.django import cache_page  # noqa: E402

runs = []       # of this process


def run(request):
    runs.append(request.path)
    if "TEST_RUNS" in os.environ:
        with open(os.environ["TEST_RUNS"], "a") as file:
            file.write(request.get_full_path() + "\n")
        # With ?meet=N, all runs but the first wait until N have begun.
        while 1 < Path(file.name).read_text().count("\n") < int(request.GET.get("meet", 0)):
            time.sleep(0.02)
    time.sleep(float(request.GET.get("takes", 0)))
    return len(runs)


def set_user(get_response):
    """Middleware that knows its visitors without a session, as by a token in a cookie."""
    def respond(request):
        request.user = request.COOKIES.get("token", "nobody")
        return get_response(request)

    return respond


def page(request):
    return HttpResponse(f"{get_language()} {run(request)}")


async def async_page(request):
    await asyncio.sleep(0.05)
    return page(request)


async def async_template(request):
    """Its template asks the database, as with a lazy queryset."""
    query = async_unsafe(lambda: page(request).content.decode())
    return TemplateResponse(request, engines["django"].from_string("{{ query }}"), {"query": query})


def recovers(request):
    response = page(request)
    response.status_code = 503 if len(runs) == 1 else 200
    return response


async def async_recovers(request):
    return recovers(request)


def private(request):
    return HttpResponse(f"{request.session.get('user')} {run(request)}")


def cart(request):
    return HttpResponse(f"of {request.session.session_key} {run(request)}")


def user(request):
    return HttpResponse(f"{request.user} {run(request)}")


def key_holder(request):
    request.auth = "the holder of a key"        # so Django Ninja says that it has checked one
    return page(request)


def form(request):
    return HttpResponse(f"{get_token(request)} {run(request)}")


def notice(request):
    messages.info(request, "saved")
    return page(request)


def browser(request):
    response = HttpResponse(f"{request.headers.get('x-browser')} {run(request)}")
    patch_vary_headers(response, ["X-Browser"])
    return response


def header(request, name, value):
    response = page(request)
    response[name] = value
    return response


def cookie(request):
    response = page(request)
    response.set_cookie("seen", "yes")
    return response


def stream(request):
    return StreamingHttpResponse([str(run(request))])


def guarded(request):
    run(request)
    if "x-key" not in request.headers:
        raise Http404("no such page for you")
    return HttpResponse("inside")


@etag(lambda request: '"one"')
def tagged(request):
    return page(request)


def login(request, user):
    request.session["user"] = user
    return HttpResponse("welcome")


def name(request):
    return HttpResponse(request.session.get("user", "nobody"))


@cache_page("1m", tags=["article:{pk}"])
def article(request, pk):
    return page(request)


class Api(APIView):
    """As the documentation of Django REST framework has it: the method is cached."""

    renderer_classes = JSONRenderer, StaticHTMLRenderer

    @method_decorator(cache_page("1m"))
    def get(self, request):
        return Response(f"{request.accepted_media_type} {run(request)}")


VIEWS = (
    page, async_page, async_template, recovers, async_recovers, private, cart, user, key_holder, form, notice, browser,
    cookie, stream, guarded, tagged)
urlpatterns = [
    *(path(view.__name__, cache_page("1m")(view)) for view in VIEWS),
    path("header/<name>/<value>", cache_page("1m")(header)),
    path("article/<int:pk>", article), re_path(r"^old/(\d+)$", article),
    path("api", Api.as_view()), path("login/<user>", login), path("name", name),
    path("members", lambda request: HttpResponse(members())),
]
app = get_wsgi_application()
