"""The row `page_hit`: a hit of a declared page, beside Django's own `cache_page` on its local-memory cache."""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from typing import Any

from .measure import Row, Size, row_of, tight, time_cpu

BODY = b"<p>Opening hours</p>\n" * 500
OF_BROWSER = {
    "Accept": "text/html,application/xhtml+xml",
    "Accept-Encoding": "gzip, br",
    "Accept-Language": "en-GB,en;q=0.9",
    "User-Agent": "Mozilla/5.0 (X11; Linux x86_64)",
    "Sec-Fetch-Mode": "navigate",
    "Cookie": "_ga=1",
}


def set_up_django() -> None:
    import django
    from django.conf import settings

    if not settings.configured:
        settings.configure(ALLOWED_HOSTS=["*"], DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3"}})
    django.setup()


def page_hit(size: Size) -> Iterator[Row]:
    set_up_django()
    from django.http import HttpResponse
    from django.test import RequestFactory, override_settings
    from django.views.decorators.cache import cache_page as of_django

    from peerage.integrations.django import cache_page

    runs = []

    def hours(request: Any) -> HttpResponse:
        runs.append(1)
        return HttpResponse(BODY)

    request = RequestFactory().get(f"/hours/{secrets.token_hex(4)}", headers=OF_BROWSER)  # new in each run
    as_it_came = dict(vars(request))
    views = {"ours": cache_page(3600, vary=lambda request: "north")(hours), "Django": of_django(3600)(hours)}
    # Django keeps what it has parsed in the request, and each real one is new.
    statement = "held.clear(); held.update(as_it_came); view(request)"
    with override_settings(
        ALLOWED_HOSTS=["*"], CACHES={"default": {"BACKEND": "django.core.cache.backends.locmem.LocMemCache"}}
    ):
        timed = time_cpu(
            {
                who: tight(statement, view=view, request=request, held=vars(request), as_it_came=as_it_came)
                for who, view in views.items()
            },
            size.calls(100, 5),
            size,
        )
    assert len(runs) == len(views), "each page is rendered once"
    yield row_of("page_hit", "ns", timed, "Django", 1.0)
