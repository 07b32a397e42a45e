"""Requests that belong to no HTTP library. A test passes them directly to the driver."""

from peerage.http._model.calls import Call, Errors
from peerage.http._model.routes import Route


class ScriptedCall(Call):
    """A request whose upstream answers with `reply`: a status, reason, HTTP version, headers and body."""

    errors = Errors((OSError,), (), (), {"OSError": lambda _call, text: OSError(text)})
    timeouts_s = (None,)
    is_sent = is_closed = False

    def __init__(self, url="http://a/", method="GET", headers=(), body=b"", reply=(200, b"", b"", (), b"")):
        self.describe(method, url, headers, body)
        self.reply = reply

    def read_route(self):
        return Route(())

    def send(self, conditions):
        self.is_sent = True
        return self.reply and self.reply[:4]

    def arrived_body(self, length, needs_content):
        return self.reply[4]

    async def close(self):
        self.is_closed = True

    def is_as_keyed(self):
        return True
