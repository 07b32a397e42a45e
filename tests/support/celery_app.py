"""The Celery application of tests/integrations/test_workers.py. Its broker and its results are folders."""

import logging
import os
import sys

from queues import application

import peerage
from peerage.integrations import celery

logging.basicConfig(stream=sys.stderr, level="INFO")
app = application(os.environ["TEST_FOLDER"])
app.conf.worker_hijack_root_logger = False
celery.connect()
cache = peerage.cache("celery", ttl="5m")


@cache.cached
def value(number):
    return number * 2


@app.task(name="ask")
def ask(number):
    """Which process ran this, and the state of its node before that."""
    state = peerage.get_peers().state
    assert value(number) == number * 2
    return os.getpid(), state
