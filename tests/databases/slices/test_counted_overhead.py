"""The net gain counts the work of peerage's hooks as overhead of the miss, and not as the function's own work."""

TOOLS = """
import types

def counted_share(read):
    "Run a miss by a clock that ticks at each line of peerage's database code. Return the share of the overhead."
    ticks = 0

    def tick(frame, event, _):
        nonlocal ticks
        if frame.f_globals.get("__name__", "").startswith("peerage._databases"):
            ticks += event == "line"
            return tick

    answer(read)
    function = cache.cached(tables=True, name=f"of {len(read)}")(lambda: eval(read))
    with mock.patch("peerage._node.usage.time", types.SimpleNamespace(monotonic=lambda: ticks)):
        sys.settrace(tick)
        function()
        sys.settrace(None)
    usage = function.definition.usage
    return usage.costs.following / (usage.seconds - usage.costs.preparing)
"""


def test_nearly_all_work_of_the_hooks_counts_as_overhead(start):
    [worker] = start()
    worker(TOOLS, "exec")
    for read in (
        "[rows(carts.filter(pk=pk), 'person__n') for pk in range(10)]",
        "db(lambda session: [session.execute(mine(pk).join(P)).all() for pk in range(10)] and None)",
    ):
        assert worker(f"counted_share({read!r})") > 0.85, read
