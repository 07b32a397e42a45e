"""An application that never names peerage. It passes each path on to the origin in UPSTREAM, and tells what it got."""

import asyncio
import json
import os
import sys

import requests

UPSTREAM = os.environ["UPSTREAM"]


def told(response):
    cache_status = response.headers.get("Cache-Status")
    return json.dumps([os.getpid(), response.status_code, response.text, cache_status]).encode()


def fetch(path):
    return told(requests.get(UPSTREAM + path, timeout=30))


def wsgi(environ, start_response):
    start_response("200 OK", [])
    return [fetch(environ["PATH_INFO"])]


async def afetch(path):
    import httpx

    async with httpx.AsyncClient(verify=False, timeout=30) as client:
        return told(await client.get(UPSTREAM + path))


async def asgi(scope, _receive, send):
    if scope["type"] == "http":
        body = await afetch(scope["path"])
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": body})


def serve_with_tornado(port):
    import tornado.httpserver
    import tornado.netutil
    import tornado.process
    import tornado.web

    class Page(tornado.web.RequestHandler):
        async def get(self):
            self.write(await afetch(self.request.path))

    async def serve():
        tornado.httpserver.HTTPServer(tornado.web.Application([(".*", Page)])).add_sockets(sockets)
        await asyncio.Event().wait()

    sockets = tornado.netutil.bind_sockets(port, "127.0.0.1")
    tornado.process.fork_processes(2)
    asyncio.run(serve())


def serve_with_waitress(port):
    import waitress

    waitress.serve(wsgi, host="127.0.0.1", port=port)


if "UNCOVERED" in os.environ:
    __import__(os.environ["UNCOVERED"])
if "AT_IMPORT" in os.environ:
    fetch(os.environ["AT_IMPORT"])
if __name__ == "__main__":
    globals()[f"serve_with_{sys.argv[1]}"](int(sys.argv[2]))
elif "BROKER" in os.environ:
    import celery

    tasks = celery.Celery(broker=os.environ["BROKER"])

    @tasks.task(name="fetch")
    def fetch_and_print(path):
        print("fetched", fetch(path).decode())
