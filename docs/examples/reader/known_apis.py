"""One call for each of four kinds of API. docs/shield/recipes.md explains them."""

# --- model
import re

import peerage.http

INFERENCE = re.compile(r"POST .*/(completions|responses|embeddings)(\?|$)")
ATTACHMENT = re.compile(rb'(;base64,|"data": ?")[^"]*')


def estimate(request: peerage.http.RequestView) -> int:
    if not INFERENCE.match(f"{request.method} {request.url}"):
        return 0
    asked = request.json()
    answer = asked.get("max_completion_tokens") or asked.get("max_output_tokens") or asked.get("max_tokens") or 0
    text, attachments = ATTACHMENT.subn(b"", request.content)
    return len(text) // 3 + 1000 * attachments + int(answer)


def tokens(response: peerage.http.ResponseView) -> int | None:
    if response.status >= 400 or not INFERENCE.match(f"{response.method} {response.url}"):
        return 0
    last = (response.events or [response.json()])[-1]
    return (last.get("response", last).get("usage") or {}).get("total_tokens")


peerage.http.upstream(
    "https://api.openai.com",
    ttl={"POST /v1/embeddings": "1d"},
    throttle={
        "failures": 10,
        "wait": "30s",
        "model text-embedding-*": {"rate": "2700/m", "burst": 300, "quota": "950000/m"},
        "model *": {"rate": "450/m", "burst": 50, "quota": "85000/m"},
    },
    cost=estimate,
    used=tokens,
)

# --- graphql
peerage.http.upstream(
    "https://shop.example",
    ttl={"POST /graphql": "1m"},
    stale="1h",
    failed=lambda response: "errors" in response.json(),
)

# --- github
peerage.http.upstream("https://api.github.com", stale="1h", throttle={"concurrency": 8, "rate": "10/s", "burst": 50})

# --- s3
peerage.http.upstream(
    "https://photos.s3.eu-west-1.amazonaws.com",
    ttl={"/": "1m", "/thumbnails/*": "10m", "/models/*": "1h"},  # "/" has the listings
    stale="1d",
    max_body=25_000_000,
)
