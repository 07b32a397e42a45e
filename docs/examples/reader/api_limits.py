"""Ways to keep to the limits of an API. docs/SHIELDING_RECIPES.md explains them."""

# --- setup
import os

import httpx
import openai
import tenacity

import peerage

API = os.environ.get("API", "http://127.0.0.1:8100")

api = httpx.Client(base_url=API, timeout=8)


def call(path: str) -> httpx.Response:
    response = api.get(path)
    if response.status_code >= 500:  # a 404 is an answer, and no failure
        response.raise_for_status()
    return response


# --- model
def is_answer(error: Exception) -> bool:
    return isinstance(error, openai.APIStatusError) and error.status_code < 500


llm = openai.AsyncOpenAI(base_url=API, api_key=os.environ.get("API_KEY", "none"), timeout=60, max_retries=0)
model = peerage.throttle("model", rate="450/m", burst=50, quota="85000/m", wait="30s", failures=10, expected=is_answer)


async def ask(prompt: str, max_tokens: int = 500) -> str:
    prompt_tokens = len(prompt.encode()) // 3  # rather too many than too few
    async with model.turn(cost=prompt_tokens + max_tokens) as turn:
        try:
            answer = await llm.chat.completions.create(
                model="your-model", messages=[{"role": "user", "content": prompt}], max_completion_tokens=max_tokens
            )
        except openai.RateLimitError as error:
            await model.apause(error.response.headers.get("Retry-After"))
            raise
        if answer.usage:
            turn.cost = answer.usage.total_tokens
    return answer.choices[0].message.content or ""


# --- priorities
visitors = peerage.throttle("catalog", concurrency=4, rate="30/s", burst=10, wait="200ms")
batch = peerage.throttle("catalog", concurrency=3, rate="30/s", burst=1, wait=None)


def show_product(number: int) -> httpx.Response:
    with visitors:
        return call(f"/products/{number}")


def export_product(number: int) -> httpx.Response:
    with batch:
        return call(f"/products/{number}")


# --- two_rates
geocoder = peerage.throttle("geocoder", rate="10/s", burst=10, quota="1000/160m")


def locate(number: int) -> httpx.Response:
    with geocoder:
        return call(f"/places/{number}")


# --- nested_rates
each_second = peerage.throttle("routes", rate="10/s", burst=10)
each_day = peerage.throttle("routes:daily", rate="9000/d", burst=1000, wait=0)


def route(number: int) -> httpx.Response:
    with each_second, each_day:
        return call(f"/routes/{number}")


# --- quota_headers
tracker = peerage.throttle("tracker", concurrency=4)


def ticket(number: int) -> httpx.Response:
    with tracker:
        response = call(f"/tickets/{number}")
        remaining = response.headers.get("X-RateLimit-Remaining", "")
        if remaining.isdecimal() and int(remaining) < 4:  # three more calls may be on their way
            tracker.pause(response.headers.get("X-RateLimit-Reset"))
        return response


# --- retries
prices = peerage.throttle("prices", concurrency=8, failures=10)


@tenacity.retry(
    retry=tenacity.retry_if_exception_type(httpx.HTTPError),  # so never after a ThrottledError
    stop=tenacity.stop_after_attempt(3),
    wait=tenacity.wait_random_exponential(multiplier=0.1, max=2),
    reraise=True,
)
def price(number: int) -> httpx.Response:
    with prices:
        return call(f"/prices/{number}")
