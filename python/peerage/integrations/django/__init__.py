"""For Django: a cache that all workers share.

    CACHES = {"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}}
    INSTALLED_APPS = ["peerage.integrations.django"]        # and yours

The cache also works without the second setting. With it, `manage.py check` warns if a crash could lose the sessions,
and idle workers join each other even without the hooks of your web server.

Pages and functions have decorators that know Django's languages, time zones and transactions:

    from peerage.integrations.django import cache_page, cached, invalidate_tag
"""

# `backend.py` has the cache, `results.py` the cached functions, and `pages.py` with `_pages/` the cached pages.
# `apps.py` and `sessions.py` check the settings. The private modules are the parts of these.

from .backend import PeerageCache
from .pages import cache_page
from .results import cached, cached_many, invalidate_tag

__all__ = ["PeerageCache", "cache_page", "cached", "cached_many", "invalidate_tag"]
