"""A WSGI application whose path pauses, resumes or enters a throttle. It starts slowly, so a reload leaves a gap."""

import os
import time

import peerage

time.sleep(1.5)
origin = peerage.throttle("origin")


def application(environ, start_response):
    said = "entered"
    if environ["PATH_INFO"] == "/pause":
        origin.pause("1h")
    if environ["PATH_INFO"] == "/resume":
        origin.resume()
    if environ["PATH_INFO"] == "/set":
        peerage.cache(ttl="1h").set("note", 1)
    try:
        with origin:
            pass
    except peerage.ThrottledError as error:
        said = error.reason
    start_response("200 OK", [])
    return [f"{os.getpid()} {said}".encode()]
