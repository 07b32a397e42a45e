"""Adds requests whose session already holds objects to a worker of carts_shop.py, whose names `install` takes over."""

import contextvars

import sqlalchemy as sa
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession
from sqlalchemy.ext.compiler import compiles

import peerage

names, runs, requests = {}, [], []
# With transactions or a session among the arguments, other checks would hide a missing rule.
cache = peerage.cache("held", ttl="1h", transactions=False)
ALL_LINES = sa.literal_column("(SELECT sum(n) FROM line)")


class Shifted(sa.TypeDecorator):
    impl, cache_ok = sa.Integer, True

    def process_bind_param(self, value, _):
        return value - 10

    def process_result_value(self, value, _):
        return value + 10


class ShiftedInSql(sa.TypeDecorator):
    impl, cache_ok = sa.Integer, True

    def bind_expression(self, value):
        return value.op("-")(sa.literal_column("10"))

    def process_result_value(self, value, _):
        return value + 10


class WithLines(sa.TypeDecorator):
    impl, cache_ok = sa.Integer, True

    def column_expression(self, column):
        return column + ALL_LINES


class OrTrue(sa.TypeDecorator):
    impl, cache_ok = sa.Integer, True

    def bind_expression(self, _):
        return sa.literal_column("0 OR true")


class Anything(sa.ColumnElement):
    inherit_cache = True


compiles(Anything)(lambda *_, **__: "false OR true")


def mapped(table, key="id", kind=sa.Integer, **more):
    columns = {key: sa.Column(kind, primary_key=True), "n": sa.Column(sa.Integer)}
    return type(table, (orm.declarative_base(),), {"__tablename__": table, **columns, **more})


CLASSES = {
    "Masked": mapped("cart", kind=Shifted),
    "MaskedInSql": mapped("cart", kind=ShiftedInSql),
    "Summed": mapped("cart", n=orm.column_property(ALL_LINES.label("total"))),
    "Raised": mapped("cart", n=sa.Column(WithLines)),
    "Child": mapped("node", "parent_id", n=sa.Column(sa.Integer, primary_key=True)),
    "Anything": Anything,
    "OrTrue": OrTrue,
}


class Request:
    """Has an open session, and keeps what its lines return. In a line, the session is `s`."""

    def __init__(self, tenant, driver):
        engine = names["engines"][driver].execution_options(schema_translate_map={None: tenant})
        self.is_async = driver == "asyncpg"
        self.session = AsyncSession(engine) if self.is_async else orm.Session(engine)
        self.context = contextvars.Context()
        self.kept = []

    def do(self, line):
        if self.is_async:
            self.kept.append(names["loop"].run_until_complete(self.session.run_sync(evaluate, line)))
        else:
            self.kept.append(self.context.run(evaluate, self.session, line))
        return self.kept[-1]

    def ask(self, *read):
        if self.is_async:
            return names["loop"].run_until_complete(async_answer(*read))
        return self.context.run(answer, *read)


def evaluate(session, line):
    return eval(line, names | {"s": session})


@cache.cached(tables=True)
def answer(first, line, tenant, driver):
    runs.append(line)
    return evaluate(requests[-1].session, line)


@cache.cached(tables=True)
async def async_answer(first, line, tenant, driver):
    runs.append(line)
    return await requests[-1].session.run_sync(evaluate, line)


def begin(first, _line, tenant, driver):
    requests.append(Request(tenant, driver))
    requests[-1].do(first)


def end():
    while requests:
        requests.pop().do("s.close()")


def judge(*read):
    """Return whether a request that has evaluated `first` gets the right answer, and whether that is a hit."""
    runs.clear()
    begin(*read)
    try:
        found = requests[-1].ask(*read)
        return bool(runs) or found == requests[-1].do(read[1]), not runs
    finally:
        end()


def install(shop):
    shop.update(CLASSES)
    names.update(shop)
    end()
    answer.invalidate_all()
    async_answer.invalidate_all()
