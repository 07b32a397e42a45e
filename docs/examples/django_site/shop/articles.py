"""A view that shows which process ran a cached function."""

# --- view
import os

from django.http import HttpRequest, HttpResponse

from peerage.integrations.django import cached


@cached(ttl="10m")
def text_of(pk: int) -> str:
    return f"Article {pk}, made by process {os.getpid()}\n"


def article(request: HttpRequest, pk: int) -> HttpResponse:
    return HttpResponse(text_of(pk))
