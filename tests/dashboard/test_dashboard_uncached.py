"""The dashboard lists what is not cached, as text."""

import threading
from urllib.parse import urlsplit

import flask
import sqlalchemy as sa
from sqlalchemy import orm

from peerage._monitoring.explain import of_view
from peerage.dashboard.answers import Answers


class Product(orm.declarative_base()):
    __tablename__ = "product"
    id = sa.Column(sa.Integer, primary_key=True)


def show(page, peers):
    """Open the dashboard, and return the text of its list."""
    answers = Answers(peers)

    def answer(route):
        url = urlsplit(route.request.url)
        status, headers, body = answers.respond("GET", url.path, url.query)
        route.fulfill(status=status, headers=dict(headers), body=body)

    page.route("**/*", answer)
    page.goto("http://127.0.0.1:7000/")
    page.locator("#uncached li").first.wait_for()
    return page.locator("#uncached").inner_text()


def test_the_page_shows_the_reason_and_the_cure(open_page, peers):
    peers.cache().cached()(lambda: object())()
    peers.cache().cached(name="<b>upload</b>")(lambda data: 1)(bytes(17 << 20))
    for runs in "998", "1,035":
        peers._node.figures.uncached.report("stamped", f"stamped() has not repeated in {runs} runs")
    assert len(of_view(peers._node, "stamped").uncached) == 1
    peers._node.figures.unfollowed.report("offers", "<i>offers</i>() uses the current time")
    with open_page() as page:
        shown = show(page, peers)
        assert "<b>upload</b>() runs uncached" in shown and "pickle=True" in shown and page.errors == []
        assert shown.count("stamped()") == 1
        assert "offers" not in shown
        assert page.locator("#unfollowed li").all_inner_texts() == ["<i>offers</i>() uses the current time"]


def test_the_log_explain_and_the_page_say_why_a_result_is_withheld(open_page, peers, caplog):
    cache, engine = peers.cache("c", pickle=True), sa.create_engine("sqlite://")
    inner = peers.cache("tenants", vary=lambda: "north").cached(lambda: 1)
    Product.metadata.create_all(engine)

    @cache.cached
    def outer():
        return inner()

    @cache.cached
    def greeting():
        return flask.request.path

    @cache.cached
    def expired():
        db.add(row := Product())
        db.commit()
        return row

    @cache.cached(tags=["stock"])
    def stock():
        return db.get(Product, 1).id

    with orm.Session(engine) as db, flask.Flask(__name__).test_request_context():
        outer(), greeting()
        held = expired()
        db.refresh(held)
        for _ in range(10):
            (other := threading.Thread(target=cache.invalidate_tag, args=["stock"])).start()
            other.join()
            stock()
    causes = {
        outer: ("whose vary= its own key lacks", "Pass the same function as vary="),
        greeting: ("reads Flask's request", "vary="),
        expired: ("holds a Product that is expired", "expire_on_commit=False"),
        stock: ("open since before an invalidation", "transactions=False"),
    }
    with open_page() as page:
        shown = show(page, peers)
    for function, parts in causes.items():
        (line,) = [line for line in caplog.messages if f".{function.__name__}()" in line]
        assert all(part in line for part in parts)
        assert line in peers.explain(function).would and line in shown
