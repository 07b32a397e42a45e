"""Sends twice the allowed load to a mock of two language models, through the SDKs of OpenAI and Anthropic."""

from __future__ import annotations

import http.server
import json
import math
import threading
import time
from collections.abc import Iterator
from typing import Any

from .measure import Row, Size
from .quota import Bucket
from .verbs import fleet

WORKERS = 4
TOKENS_A_MINUTE = {"large": 80_000, "small": 40_000}
REQUESTS_A_MINUTE = 900  # of each model
STREAMS_MAX = 6
MEAN_TOKENS = 600  # that a request of model_sdks_node.py uses
PLAIN_S = 0.1
STREAM_S = 0.4
PARTS = 4
LEAST_USED = 90
# A request arrives a little after its turn, so the throttle stays 2% below the upstream's limits.
THROTTLE = {
    "concurrency": STREAMS_MAX,
    "wait": "2s",
    **{
        f"model {model}": {"rate": "880/m", "burst": 50, "quota": f"{tokens * 98 // 100}/m"}
        for model, tokens in TOKENS_A_MINUTE.items()
    },
}
BARE = "without peerage"


class Models(http.server.ThreadingHTTPServer):
    """The mock API. It reserves a request's prompt and `max_tokens`, and refunds what the answer leaves unused."""

    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Completion)
        self.refusals = 0
        self.most_streams = 0  # that were open or asked for at once
        self._lock = threading.Lock()
        self._tokens = {model: Bucket(tokens, tokens / 60) for model, tokens in TOKENS_A_MINUTE.items()}
        self._requests = {model: Bucket(REQUESTS_A_MINUTE, REQUESTS_A_MINUTE / 60) for model in TOKENS_A_MINUTE}
        self._streams = 0
        self._used = dict.fromkeys(TOKENS_A_MINUTE, 0)
        self._arrivals: list[float] = []

    def reserve(self, model: str, tokens: int, *, is_stream: bool) -> float:
        """Return 0 if the request may run, or else the seconds until it could."""
        with self._lock:
            self._arrivals.append(time.monotonic())
            self.most_streams = max(self.most_streams, self._streams + is_stream)
            for_stream_s = STREAM_S if self._streams + is_stream > STREAMS_MAX else 0
            wait_s = max(
                self._tokens[model].seconds_until(tokens), self._requests[model].seconds_until(1), for_stream_s
            )
            if wait_s:
                self.refusals += 1
            else:
                self._tokens[model].add(-tokens)
                self._requests[model].add(-1)
                self._streams += is_stream
            return wait_s

    def settle(self, model: str, reserved: int, used: int, *, is_stream: bool) -> None:
        with self._lock:
            self._tokens[model].add(reserved - used)
            self._used[model] += used
            self._streams -= is_stream

    def percent_used(self) -> float:
        """Return the used share of a model's tokens, from the first request to the last, for the least used model."""
        seconds = self._arrivals[-1] - self._arrivals[0]
        return min(100 * used / tokens_in(model, seconds) for model, used in self._used.items())


class Completion(http.server.BaseHTTPRequestHandler):
    """Answers OpenAI's chat completions and Anthropic's messages. A header says how long the answer is."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Models

    def do_POST(self) -> None:
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        model = asked["model"]
        prompt = len(asked["messages"][0]["content"]) // 4
        output = int(self.headers["Answer-Tokens"])
        reserved = prompt + asked["max_tokens"]
        is_stream = bool(asked.get("stream"))
        if wait_s := self.server.reserve(model, reserved, is_stream=is_stream):
            error = {"type": "error", "error": {"type": "rate_limit_error", "message": "Rate limit reached"}}
            self._send_json(429, error, {"Retry-After": str(math.ceil(wait_s))})
            return
        whole, events, ending = (anthropic_answer if self.path.endswith("/messages") else openai_answer)(prompt, output)
        if not is_stream:
            time.sleep(PLAIN_S)
            self.server.settle(model, reserved, prompt + output, is_stream=False)
            self._send_json(200, whole, {})
            return
        self._send_head(200, {"Content-Type": "text/event-stream", "Transfer-Encoding": "chunked"})
        for event in events:
            self.wfile.write(chunk_of(event))
            time.sleep(STREAM_S / len(events))
        self.server.settle(model, reserved, prompt + output, is_stream=True)
        self.wfile.write(b"".join(map(chunk_of, ending)) + b"0\r\n\r\n")

    def _send_json(self, status: int, fields: object, headers: dict[str, str]) -> None:
        body = json.dumps(fields).encode()
        self._send_head(status, {"Content-Type": "application/json", "Content-Length": str(len(body)), **headers})
        self.wfile.write(body)

    def _send_head(self, status: int, headers: dict[str, str]) -> None:
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()

    def log_message(self, *arguments: object) -> None:
        pass


def openai_answer(prompt: int, output: int) -> tuple[object, list[Any], list[Any]]:
    """Return the plain answer, the events of a stream, and those that end it."""
    usage = {"prompt_tokens": prompt, "completion_tokens": output, "total_tokens": prompt + output}
    whole = {"choices": [{"index": 0, "message": {"role": "assistant", "content": "word"}}], "usage": usage}
    part = {"choices": [{"index": 0, "delta": {"content": "word"}}], "usage": None}
    return whole, [part] * PARTS, [{"choices": [], "usage": usage}, "[DONE]"]


def anthropic_answer(prompt: int, output: int) -> tuple[object, list[Any], list[Any]]:
    whole = {"type": "message", "content": [], "usage": {"input_tokens": prompt, "output_tokens": output}}
    start = {"type": "message_start", "message": whole | {"usage": {"input_tokens": prompt, "output_tokens": 1}}}
    part = {"type": "content_block_delta", "index": 0, "delta": {"type": "text_delta", "text": "word"}}
    delta = {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": {"output_tokens": output}}
    return whole, [start, *[part] * PARTS], [delta, {"type": "message_stop"}]


def chunk_of(event: Any) -> bytes:
    if isinstance(event, str):
        text = f"data: {event}\n\n"
    else:
        text = (f"event: {event['type']}\n" if "type" in event else "") + f"data: {json.dumps(event)}\n\n"
    return b"%x\r\n%s\r\n" % (len(text), text.encode())


def tokens_in(model: str, seconds: float) -> float:
    """Return all tokens that a model allows in this time, from a full bucket on."""
    return TOKENS_A_MINUTE[model] * (1 + seconds / 60)


def model_sdks(size: Size) -> Iterator[Row]:
    import anthropic  # noqa: F401 - without these, the rows are left out
    import openai  # noqa: F401

    seconds = size.calls(30, 2)
    per_second = {model: 2 * tokens_in(model, 30) / 30 / MEAN_TOKENS / WORKERS for model in TOKENS_A_MINUTE}
    ours, theirs = Models(), Models()
    with ours, theirs, fleet(size, ["model_sdks_node"] * WORKERS, WORKERS) as workers:
        for server, throttle in (ours, THROTTLE), (theirs, None):
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                for worker in workers:
                    worker.begin("ask", f"http://127.0.0.1:{server.server_port}", throttle, seconds, per_second)
                for worker in workers:
                    worker.answer()
            finally:
                server.shutdown()
    used = ours.percent_used()
    others = {BARE: theirs.percent_used(), "least": LEAST_USED}
    yield Row("model_sdks_tokens", "% of the quota", used, others, "least", 1.0, ratio_is=LEAST_USED / used)
    share = ours.refusals / max(theirs.refusals, 1)
    yield Row("model_sdks_refusals", "answers", ours.refusals, {BARE: theirs.refusals}, BARE, 0.0, ratio_is=share)
    others = {BARE: theirs.most_streams, "limit": STREAMS_MAX}
    yield Row("model_sdks_streams", "streams", ours.most_streams, others, "limit", 1.0)
