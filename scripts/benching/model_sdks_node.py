"""One worker of model_sdks.py. Its SDKs know nothing of peerage."""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import random
import sys
from typing import Any

import anthropic
import openai

import peerage
import peerage.http

from .nodes import owners


def cost(request: peerage.http.RequestView) -> int:
    return len(request.content) // 4 + int(request.json()["max_tokens"])


def used(response: peerage.http.ResponseView) -> int | None:
    """Return the tokens that a response has used.

    OpenAI states the total in its last event. Anthropic states the input first, and the output last.
    """
    usage: dict[str, int] = {}
    for event in response.events or [response.json()]:
        usage |= event.get("message", event).get("usage") or {}
    return usage.get("total_tokens") or usage.get("input_tokens", 0) + usage.get("output_tokens", 0) or None


async def complete(create: Any, model: str, *, is_openai: bool) -> None:
    """Request one completion with a prompt of 100 to 500 tokens, and an answer of up to 600. Half of them stream."""
    options: dict[str, Any] = {"stream": True} if random.random() < 0.5 else {}
    if options and is_openai:
        options["stream_options"] = {"include_usage": True}
    messages = [{"role": "user", "content": "word" * random.randint(100, 500)}]
    options["extra_headers"] = {"Answer-Tokens": str(random.randint(1, 600))}
    with contextlib.suppress(openai.APIStatusError, anthropic.APIStatusError):
        answer = await create(model=model, messages=messages, max_tokens=600, **options)
        if options.get("stream"):
            async for _ in answer:
                pass


async def send_load(url: str, seconds: int, per_second: dict[str, float]) -> None:
    settings: dict[str, Any] = {"base_url": url, "api_key": "fake", "max_retries": 0, "timeout": 30}
    async with openai.AsyncOpenAI(**settings) as first, anthropic.AsyncAnthropic(**settings) as second:
        creators = {True: first.chat.completions.create, False: second.messages.create}

        async def complete_later(model: str, number: int) -> None:
            await asyncio.sleep(random.uniform(0, seconds))
            await complete(creators[number % 2 == 0], model, is_openai=number % 2 == 0)

        calls = [(model, number) for model, rate in per_second.items() for number in range(round(seconds * rate))]
        await asyncio.gather(*(complete_later(*call) for call in calls))


def ask(url: str, throttle: dict[str, Any] | None, seconds: int, per_second: dict[str, float]) -> None:
    with peerage.http.upstream(url, throttle=throttle, cost=cost, used=used) if throttle else contextlib.nullcontext():
        asyncio.run(send_load(url, seconds, per_second))


def main() -> None:
    logging.getLogger("peerage").setLevel(logging.ERROR)  # refusals are warnings
    peers = peerage.get_peers()
    commands: dict[str, Any] = {
        "start": lambda: bool(peers.start()),
        "ready": lambda: len(owners(peers)),
        "stats": peers.stats,
        "ask": ask,
    }
    for line in sys.stdin:
        do, *arguments = json.loads(line)
        print(json.dumps(commands[do](*arguments)), flush=True)
    peers.close(0)
