"""Text past a stated limit is refused at once, by an error that names that limit."""

import subprocess
import sys

from rig import clean_environment

# The kernel ends the process above 512 MB, or if one call takes 5 s of CPU time.
CAPPED = """
import resource, signal, peerage
from django.conf import settings
from django.core.cache import cache as django
resource.setrlimit(resource.RLIMIT_DATA, (512_000_000, 512_000_000))
settings.configure(CACHES={"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}})
cache = peerage.cache()
cache.set("k", "kept")
calls = [
    (16_384, cache.keys), (16_384, cache.delete_pattern), (16_384, django.delete_pattern), (16_384, django.keys),
    (1024, peerage.cron), (255, lambda text: peerage.cron("@daily", tz=text)),
    (256, peerage.every), (256, lambda text: cache.set("k", 1, ttl=text)), (256, lambda text: django.set("k", 1, text)),
    (255, peerage.cache), (255, lambda text: peerage.cache("c", version=text)), (255, peerage.bus),
    (255, peerage.counter), (1024, peerage.counter("c").add),
    (1024, lambda text: peerage.bus("b").publish(text, 1)),
    (1024, lambda text: peerage.presence("p").here(text, 1).__enter__()),
]
for far in None, 1 << 20, 200 << 20:
    for limit, call in calls:
        signal.setitimer(signal.ITIMER_PROF, 5)
        try:
            call("*" * (far or limit + 1))
            raise AssertionError(f"{call} took it")
        except ValueError as error:
            assert f"at most {limit:,} " in str(error), (call, error)
assert cache.get("k") == "kept"
"""


def test_the_refusal_is_cheap_and_names_the_limit():
    ran = subprocess.run([sys.executable, "-c", CAPPED], env=clean_environment(), capture_output=True, check=False)
    assert ran.returncode == 0, ran.stderr.decode()


def test_text_may_fill_its_limit(peers, cache):
    cache.set("k", 1, ttl="1h".ljust(256))
    assert cache.keys("k".ljust(16_384, "*")) == ["k"] and peers.counter("c" * 255).add("k" * 1024) == 1
    peers.bus("b").publish("t" * 1022, 1)
    peers.cron("0 0 * * *".ljust(1024))
