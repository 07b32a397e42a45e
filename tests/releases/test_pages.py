"""Pages of `cache_page` pass between releases, on a site with Django's usual middleware."""

import ast
import subprocess

import pytest
from rig import clean_environment
from rig.releases import PRESENT, PROTOCOL_1, V0_2, V0_3, V0_4, python

pytestmark = pytest.mark.timeout(600)

# It gets the entry that another release has stored, and prints its own.
SITE = """
import django, django.conf
django.conf.settings.configure(
    SECRET_KEY="x", ALLOWED_HOSTS=["*"], ROOT_URLCONF="__main__",
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.csrf.CsrfViewMiddleware",
                "django.contrib.auth.middleware.AuthenticationMiddleware",
                "django.contrib.messages.middleware.MessageMiddleware"])
django.setup()
from django.http import HttpResponse
from django.test import Client
from django.urls import path
from peerage.integrations.django import cache_page
from peerage.integrations.django.results import results

def news(request):
    response = HttpResponse(WHO)
    vars(response).update(MARKS)
    return response

urlpatterns = [path("", cache_page(60)(news))]
if STORED:
    results().set("http://testserver/", STORED)
print(repr((Client().get("/").content.decode(), results().get("http://testserver/"))))
"""


def ask(release, stored=None, **marks):
    code = f"WHO, STORED, MARKS = {(release, stored, marks)!r}{SITE}"
    return ast.literal_eval(subprocess.check_output(python(release, code), env=clean_environment(), text=True))


@pytest.mark.parametrize("release", [PROTOCOL_1, V0_2, V0_3, V0_4])
def test_a_public_page_of_an_earlier_release_is_served(release):
    assert ask(PRESENT, ask(release)[1])[0] == release


def test_an_earlier_release_renders_a_page_itself_whose_attributes_it_would_drop():
    assert ask(V0_2, ask(PRESENT)[1])[0] == PRESENT
    assert ask(V0_2, ask(PRESENT, xframe_options_exempt=True)[1])[0] == V0_2
