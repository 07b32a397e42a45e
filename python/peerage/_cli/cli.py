"""The command `peerage`, also `python -m peerage`.

    peerage keygen               print a new secret
    peerage status               list the members, those that see other members than the rest, and the schedules
    peerage top                  watch the workers, functions and caches
    peerage dashboard            serve the dashboard, /metrics and /health
    peerage explain NAME         report on a function, view, origin or cache: its hits, its memory, and why it misses
    peerage explain KEY          say where a key is, and which worker would answer
    peerage delete KEY           delete a key on all workers
    peerage clear NAME           delete all results of a function; with --all, everything in a cache
    peerage clear URL            delete the HTTP responses of a path, a folder (URL/*) or an origin
    peerage keys CACHE [PATTERN]            list the keys that match
    peerage delete-pattern CACHE PATTERN    delete them on all workers
    peerage invalidate-tables [TABLE...]    invalidate the results that have read these tables, or any table
    peerage throttle [NAME]      list the throttles, or report on one
    peerage throttle NAME pause DURATION    let no caller enter it; `resume` ends a pause
    peerage upstreams [--draft]  list the observed routes of HTTP requests, or draft a file for PEER_UPSTREAMS
    peerage owner CHANNEL        print the owner and the backup of a channel
    peerage doctor               find out why nodes do not find each other, and how to fix it
    peerage migrate              convert the values that earlier releases stored in Redis
    peerage hold --socket PATH   keep the workers' connections to other servers while they restart

KEY is a function and its arguments (`shop.price 7`), or a cache and a key (`pages=home`). The application need not be
importable here: a worker makes the key.

It takes its settings from the same environment variables as the workers. It joins the fleet as an observer, which owns
nothing. `--json` prints one JSON value on standard output. Exit codes:
0 all is well; 1 it is not (no peer answers, members see different members, the doctor found a
fault); 2 wrong usage or a wrong setting.
"""

from __future__ import annotations

import argparse
import contextlib
import logging
import os
import secrets
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from .. import _native
from .._node import told_stats
from .._monitoring import explain as explaining
from .._monitoring import replica_health
from . import redis_values
from .._config import env_file, environment
from . import clearing, explaining as explain_command, patterns, throttling
from .output import escape_what_the_locale_lacks, print_json, print_table, say, span
from .._base.log_lines import printable
from .._base.seam import is_absent_feature
from .._native import Error, SettingError
from .._cache.asking import Report
from .._node.processes._probes import OTHER_RELEASE, PROVEN, Seen, join_address, split_address
from .doctor import SLOW_S, Doctor, Finding, probe_all, round_trip
from .._monitoring.fleet import Fleet
from .._monitoring import schedule_status
from .._coordination.owned._upstream import command as hold
from .._peers.peers import Peers
from .._node.processes._state.places import has_stored_entries
from .._monitoring.typed_keys import Unknown

WELL, NOT_WELL, WRONG = 0, 1, 2
FOUND_S = 3.0       # the wait for a first member
SETTLED_S = 2.5     # after this time all members have heard of a change
LIVE = ("alive", "suspect")
STATES = (*LIVE, "dead", "left")


class Wrong(Exception):
    """Wrong usage: its text goes to standard error, and the exit code is 2."""


class Nobody(Exception):
    """No peer answers, and the exit code is 1. Its text, if any, is further advice."""


# -- an observer of the fleet ----------------------------------------------------------------------


def join_fleet(env: Mapping[str, str]) -> Peers:
    """A started node that owns nothing. It has joined the fleet, if there is one."""
    peers = Peers.from_env(env, observer=True, enable_peers=True)
    peers.start()
    until = time.monotonic() + FOUND_S
    while not others(peers) and time.monotonic() < until:
        time.sleep(0.05)
    return peers


def join_or_stand_in(env: Mapping[str, str]) -> Peers:
    """`join_fleet`, or a guest if stopped workers have left their entries in files."""
    peers = join_fleet(env)
    if any(not m.guest for m in others(peers)) or not has_stored_entries(peers._node.settings):
        return peers
    peers.close(0)
    guest = Peers.from_env(env, role="guest", coordinate=False, enable_peers=True)
    guest._node.ready()
    return guest


@contextlib.contextmanager
def leaving(peers: Peers, *wrong: type[Exception], may_be_alone: bool = False, advice: str = "") -> Iterator[Peers]:
    """Close the node after the block. The exceptions in `wrong` mean wrong usage.

    Raise Nobody with the `advice` if the node has neither peers nor the files of stopped workers, unless it `may_be_alone`."""
    try:
        if not (may_be_alone or others(peers) or peers._node.works_on_snapshots):
            raise Nobody(advice)
        yield peers
    except wrong as error:
        raise Wrong(str(error)) from None
    finally:
        peers.close(0)


def others(peers: Peers) -> list[Any]:
    return [m for m in peers.members() if not m.self and not m.observer]


# -- status ----------------------------------------------------------------------------------------


def not_joined(it: Doctor, tables: Mapping[str, list[Seen] | None]) -> list[dict[str, Any]]:
    """Nodes that have the same secret and are on hosts of PEERS, but have not joined these members. PEERS may name a
    member by another address than its own."""
    known = {split_address(address)[0] for address in tables}
    joined = {m.node_id for table in tables.values() for m in table or () if STATES[m.state] in LIVE}
    addresses = [join_address(host, port) for _, host, ports in it.targets()[1:] if host not in known
                 for port in ports]  # fmt: skip
    return [{"address": address, "state": "apart", "answers": True,
             "round_trip_ms": round(round_trip(address) * 1000)}
            for address, probed in probe_all(it.given, addresses)
            if probed.stage == PROVEN and probed.node_id not in joined]  # fmt: skip


def incompatible(it: Doctor, members: Sequence[str]) -> list[dict[str, Any]]:
    """Nodes of a release that can't join, on this host and on those of PEERS."""
    addresses = sorted({join_address(host, port) for _, host, ports in it.targets() for port in ports} - {*members})
    by_id = {probed.node_id or address: address for address, probed in probe_all(it.given, addresses)
             if probed.stage == OTHER_RELEASE}
    return [{"address": address, "state": "incompatible", "answers": True} for address in by_id.values()]


def live_in(table: list[Seen]) -> set[str]:
    return {m.address for m in table if STATES[m.state] in LIVE and not m.observer}


def compare(tables: Mapping[str, list[Seen] | None]) -> dict[str, dict[str, list[str]]]:
    """For each node: the members that it does not see although at least half of the nodes do, and those that
    it sees although fewer do."""
    seen = {address: live_in(table) for address, table in tables.items() if table is not None}
    counts = Counter(address for members in seen.values() for address in members)
    common = {address for address, n in counts.items() if 2 * n >= len(seen)}
    return {
        address: {"lacks": sorted(common - members), "extra": sorted(members - common)}
        for address, members in seen.items()
    }


def agree(tables: Mapping[str, Any], differences: Mapping[str, Mapping[str, list[str]]]) -> bool:
    return len(differences) == len(tables) and not any(
        d["lacks"] or d["extra"] for d in differences.values()
    )


def describe(
    address: str, tables: Mapping[str, list[Seen] | None],
    differences: Mapping[str, Mapping[str, list[str]]],
) -> dict[str, Any]:  # fmt: skip
    """The node's record of itself; if it does not answer, another node's record of it."""
    own = tables[address]
    at = [table for table in (own, *tables.values()) if table is not None]
    record = next((m for table in at for m in table if m.address == address), None)
    told = {"address": address, "answers": own is not None}
    if record is not None:
        state = STATES[record.state]
        if state == "alive":
            state = "joining" if record.joining else "draining" if record.draining else "ready"
        told |= {
            "state": state, "node_id": f"{record.node_id:016x}", "started_ms": record.started_ms,
            "protocol": [record.speaks_min, record.speaks_max],
        }  # fmt: skip
    if own is not None:
        told |= {"sees": len(live_in(own)), **differences[address]}
    return told


def row(told: Mapping[str, Any]) -> list[str]:
    differs = [f"lacks {a}" for a in told.get("lacks", ())]
    differs += [f"has {a}" for a in told.get("extra", ())]
    if not told["answers"]:
        differs = ["does not answer this host"]
    if told.get("state") == "apart":
        way = told["round_trip_ms"]
        differs = [f"too slow: a round trip takes {way} ms" if way > SLOW_S * 1000
                   else "does not join: `peerage doctor` finds out why"]  # fmt: skip
    if told.get("state") == "incompatible":
        differs = [f"runs a release that can't join {_native.VERSION}: see docs/operate/upgrade.md"]
    low, high = told.get("protocol", ("?", "?"))
    up = span(time.time() - told["started_ms"] / 1000) if "started_ms" in told else "?"
    return [
        told["address"], told.get("state", "?"), up, f"{low}" if low == high else f"{low}-{high}",
        str(told.get("sees", "?")), told.get("role", "?"), ", ".join(differs),
    ]  # fmt: skip


def status(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    given = environment.checked(env)
    with leaving(join_fleet(env), may_be_alone=True) as observer:
        it = Doctor(env)
        it.settings()
        of_other_release = incompatible(it, [m.address for m in observer.members()])
        if not others(observer) and not of_other_release:
            raise Nobody
        until = time.monotonic() + SETTLED_S
        while True:
            roles = {m.address: "guest" if m.guest else "worker" for m in others(observer)}
            members = list(roles)
            # The members that each node sees; None: it did not answer.
            tables = {address: found.seen if found.stage == PROVEN else None for address, found in probe_all(given, members)}
            differences = compare(tables)
            known = all(live_in(table or []) == set(members) for table in tables.values())
            if (known and agree(tables, differences)) or time.monotonic() > until:
                break
            time.sleep(0.5)
        own = observer.address
        coordinator = getattr(observer.coordinator(), "address", None)
        schedules = schedule_status.merge(schedule_status.ask(observer._node))
        ask = observer._node.native.inquire
        replication = replica_health.total([told_stats.numbers(said) for _, said in ask("counters", b"", True)])
        awaited = [host for _, said in ask("awaited", b"", True) for host in told_stats.numbers(said)]
    told = [describe(address, tables, differences) | {"role": roles[address]} for address in members]
    others_there = not_joined(it, tables) + of_other_release
    well = agree(tables, differences) and not others_there
    told = [one | {"coordinator": one["address"] == coordinator} for one in told + others_there]
    if options.json:
        print_json({"observer": own, "release": _native.VERSION, "coordinator": coordinator, "agree": well, "members": told,
                    "schedules": schedules, "replication": replication | {"awaited": sorted(set(awaited))}})
    else:
        print_table(("MEMBER", "STATE", "UP", "PROTOCOL", "SEES", "ROLE", "DIFFERS"), [row(t) for t in told])
        print(f"{len(members)} members, {'all see the same members' if well else 'SOME SEE OTHER MEMBERS'}; "
              f"coordinator: {coordinator or 'none'}; asked from {own}")
        workers = list(roles.values()).count("worker")
        for line in filter(None, (replica_health.missing_hosts(replication), replica_health.awaited_hosts(awaited),
                                  replica_health.loss(replication), replica_health.risk(replication, workers))):
            print(line)
        print(replica_health.crash_cost(replication))
        if schedules:
            print()
            print_table(schedule_status.HEADS, [schedule_status.cells(one) for one in schedules])
    return WELL if well else NOT_WELL


# -- the other commands ----------------------------------------------------------------------------


def owner(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    with leaving(join_fleet(env)) as peers:
        ranks = peers._node.native.owner(options.channel.encode())
    if not ranks:
        raise Nobody
    roles = ("owner", "backup", "third")
    told = [{"role": role, "address": member.address, "score": f"{score:016x}"}
            for role, (member, score) in zip(roles, ranks)]  # fmt: skip
    if options.json:
        print_json({"channel": options.channel, "ranks": told})
    else:
        print_table(("ROLE", "MEMBER", "SCORE"), [list(t.values()) for t in told])
    return WELL


def explain(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    with leaving(join_fleet(env), Unknown, ValueError) as peers:
        explanation = explain_command.ask(peers, options)
    if options.json:
        print_json(explanation.described())
    else:
        explanation.show()
    return WELL


def delete(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    with leaving(join_or_stand_in(env), Unknown, ValueError) as peers:
        if peers._node.works_on_snapshots and ("=" in options.key or not others(peers)):
            patterns.delete_stored(peers, options)
            return WELL
        found, *_ = places = patterns.find(peers, options)
        report = Report.merged(explaining.delete(peers._node, place, options.channel) for place in places)
    if options.json:
        print_json({"key": str(found.key), **report._asdict()})
    else:
        had = report.existed or any(one.has for one in found.workers)
        keys = " and ".join(map(str, (found.key, *found.key.further)))
        say(f"{keys}: {'deleted' if had else 'there was no value'}; "
            f"{len(report.acknowledged)} workers confirmed it")  # fmt: skip
        for address in report.unreached:
            print(f"{address} did not: it may still answer with the old value until that ends", file=sys.stderr)
    return NOT_WELL if report.unreached else WELL


def clear(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    with leaving(join_or_stand_in(env), Unknown, ValueError) as peers:
        in_files = peers._node.works_on_snapshots
        kind, report = clearing.clear(peers._node, options.name, with_set_values=options.all)
    if options.json:
        print_json({"name": options.name, "kind": kind, "acknowledged": report.acknowledged, "unreached": report.unreached})
    else:
        what = clearing.DELETED[kind]
        where = " from this host's files" if in_files else f"; {len(report.acknowledged)} workers confirmed it"
        say(f"{options.name}: {what} deleted{where}")
        if kind == "path":
            say("The paths below it stay. To delete them too, end the URL with /*")
        for address in report.unreached:
            print(f"{address} did not: it is unavailable, and may still answer with old values",
                  file=sys.stderr)
    return NOT_WELL if report.unreached else WELL


def by_pattern(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    with leaving(join_or_stand_in(env), Unknown, ValueError) as peers:
        (patterns.list_keys if options.command == "keys" else patterns.delete_keys)(peers, options)
    return WELL


def invalidate_tables(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    from . import tables as tables_command

    with leaving(join_or_stand_in(env), ValueError) as peers:
        return WELL if tables_command.invalidate(peers._node, options) else NOT_WELL


def throttle(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    try:
        order = throttling.read_order(options)
    except ValueError as error:
        raise Wrong(str(error)) from None
    with leaving(join_or_stand_in(env), Unknown) as peers:
        return WELL if throttling.carry_out(peers, order) else NOT_WELL


def upstreams(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    from . import upstreams as upstreams_command

    with leaving(join_or_stand_in(env), advice=upstreams_command.IF_ENDED) as peers:
        upstreams_command.show(peers._node, options)
    return WELL


def top(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    try:
        from .top import Top
    except ImportError as error:
        if not options.json:
            raise Wrong(f"top needs Textual, which can't be imported ({error}): pip install textual") from None
    if not options.json and not (sys.stdin.isatty() and sys.stderr.isatty()):      # Textual draws on standard error
        raise Wrong("top needs a terminal, but its input or output is redirected; use top --json")
    with leaving(join_fleet(env)) as peers:
        fleet = Fleet(peers._node)
        if options.json:
            print_json(fleet.snapshot())
        else:
            Top(fleet).run()
    return WELL


def dashboard(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    from . import dashboard as dashboard_command

    with dashboard_command.listen(options, env) as server, leaving(join_fleet(env), may_be_alone=True) as peers:
        dashboard_command.serve(server, peers, as_json=options.json)
    return WELL


def migrate(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    counts = redis_values.migrate(environment.checked(env), trust_unsealed=options.trust_unsealed, dry_run=options.dry_run)
    if options.json:
        print_json(counts)
    else:
        lines = [f"{count} values {redis_values.OUTCOMES[outcome]}" for outcome, count in counts.items() if count]
        print("\n".join(lines) or "Redis has no values of this PEER_LABEL and PEER_REDIS_PREFIX")
        if options.dry_run:
            print("That was a dry run: nothing has changed")
    return NOT_WELL if sum(counts.values()) > counts["migrated"] + counts["current"] else WELL


def keygen(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    secret = secrets.token_hex(32)
    if options.json:
        print_json({"secret": secret})
    else:
        print(secret)
    return WELL


def tell(found: Finding) -> None:
    print(printable(f"{found.level:5}  {found.about}: {found.said}"), flush=True)
    if found.fix:
        print(printable(f"       -> {found.fix}"), flush=True)


def doctor(options: argparse.Namespace, env: Mapping[str, str]) -> int:
    it = Doctor(env) if options.json else Doctor(env, tell)
    it.examine()
    if options.json:
        print_json({"well": not it.faults, "findings": [found._asdict() for found in it.findings]})
    elif it.faults:
        print(f"{it.faults} {'fault' if it.faults == 1 else 'faults'}")
    elif it.concerns:
        print(f"no fault between the nodes, but {it.concerns} {'note needs' if it.concerns == 1 else 'notes need'} attention")
    else:
        print("all is well")
    return NOT_WELL if it.faults else WELL


# -- arguments -------------------------------------------------------------------------------------


def read_env_file(path: str) -> dict[str, str]:
    try:
        return env_file.read(path)
    except (OSError, env_file.EnvFileError) as error:
        raise Wrong(f"--env-file: {error}") from None


def parser() -> argparse.ArgumentParser:
    common = argparse.ArgumentParser(add_help=False)
    common.add_argument("--json", action="store_true", help="print one JSON value")
    asking = argparse.ArgumentParser(add_help=False, parents=[common])
    about_file = "read settings from FILE; they replace those of the environment"
    asking.add_argument("--env-file", metavar="FILE", help=about_file, default=argparse.SUPPRESS)
    asking.add_argument("--peers", metavar="LIST", help="addresses to ask, instead of PEERS")
    asking.add_argument("--verbose", action="store_true", help="print log lines on standard error")
    made = argparse.ArgumentParser(
        prog="peerage", description="Examine a fleet of peerage workers. The settings come from the same "
        "environment variables as theirs.",
        epilog="Exit codes: 0 all is well; 1 it is not (no peer answers, members see different "
        "members, the doctor found a fault); 2 wrong usage or a wrong setting.")  # fmt: skip
    made.add_argument("--version", action="version", version=f"peerage {_native.VERSION}")
    made.add_argument("--env-file", metavar="FILE", help=about_file)
    commands = made.add_subparsers(dest="command", required=True, metavar="COMMAND")
    for name, run, parent, text in (
        ("keygen", keygen, common, "print a new secret"),
        ("status", status, asking, "list the members, and those that see other members than the rest"),
        ("top", top, asking, "watch the workers, functions and caches; q ends it"),
        ("dashboard", dashboard, asking, "serve the dashboard, /metrics and /health over HTTP"),
        ("explain", explain, asking, "say why a function, view or cache misses; or where a key is, and who would answer"),
        ("delete", delete, asking, "delete a key on all workers"),
        ("clear", clear, asking, "delete all results of a function, everything in a cache, or a URL's responses"),
        ("keys", by_pattern, asking, "list the keys of a cache that match a pattern"),
        ("delete-pattern", by_pattern, asking, "delete the keys of a cache that match a pattern, on all workers"),
        ("invalidate-tables", invalidate_tables, asking, "invalidate the results that have read these tables"),
        ("throttle", throttle, asking, "list the throttles, report on one, pause it or resume it"),
        ("upstreams", upstreams, asking, "list the routes of the HTTP requests that the program was observed to send"),
        ("owner", owner, asking, "print the owner and the backup of a channel"),
        ("hold", hold.run, hold.options(), "keep the workers' connections to other servers while they restart"),
        ("doctor", doctor, asking, "find out why nodes do not find each other, and how to fix it"),
        ("migrate", migrate, asking, "convert the values that earlier releases stored in Redis"),
    ):
        commands.add_parser(name, parents=[parent], help=text, description=text).set_defaults(run=run)
    named = commands.choices
    patterns.add_arguments(named["keys"], needs_pattern=False)
    patterns.add_arguments(named["delete-pattern"], needs_pattern=True)
    clearing.add_arguments(named["clear"])
    throttling.add_arguments(named["throttle"])
    named["invalidate-tables"].add_argument("tables", metavar="TABLE", nargs="*", help="a changed table or view; without any, all tables")
    named["dashboard"].add_argument("--listen", metavar="[HOST:]PORT", default="9946", help="by default 127.0.0.1:9946")
    named["dashboard"].add_argument("--password-file", metavar="FILE", help="a file with the password, which any address "
                                    f"but loopback needs; or set {environment.PASSWORD_VARIABLE}")
    named["upstreams"].add_argument("--draft", action="store_true", help="print a file for PEER_UPSTREAMS, with all in comments")
    named["migrate"].add_argument("--trust-unsealed", action="store_true",
                                  help="also values stored without PEER_ENCRYPTION, whose writer can't be verified")
    named["migrate"].add_argument("--dry-run", action="store_true", help="count, and change nothing")
    named["owner"].add_argument("channel", metavar="CHANNEL", help="the channel, as given to the cache")
    for command, further in (named["explain"], "; or the name of a view or cache"), (named["delete"], ""):
        command.add_argument("key", metavar="KEY", help=f"a function, such as shop.price, or CACHE=KEY{further}")
        command.add_argument("arguments", metavar="ARGUMENT", nargs="*", help="of the function: 7, or number=7")
        command.add_argument("--channel", help="the channel, if the cache's methods were given one")
    return made


def parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    """Read the command line. Options may stand between the words of `throttle`, which argparse does not allow."""
    made = parser()
    options, rest = made.parse_known_args(arguments)
    if options.run is throttle and not any(word.startswith("-") for word in rest):
        options.arguments += rest
    elif rest:
        made.error(printable(f"unrecognized arguments: {' '.join(rest)}"))
    return options


def run(options: argparse.Namespace) -> int:
    for name in vars(options).keys() & {"cache", "cache_version", "channel", "key", "name"}:
        setattr(options, name, environment.as_utf8(getattr(options, name)))
    options.arguments = [environment.as_utf8(word) for word in getattr(options, "arguments", ())]
    env = dict(os.environ)
    if getattr(options, "env_file", None):
        of_file = read_env_file(options.env_file)
        if of_file.get("PEER_SECRET") or of_file.get("PEER_SECRET_FILE"):       # either replaces both
            env |= {"PEER_SECRET": "", "PEER_SECRET_FILE": ""}
        env |= of_file
    if getattr(options, "peers", None) is not None:
        env["PEERS"] = options.peers
    log = logging.getLogger("peerage")
    if getattr(options, "verbose", False):
        logging.basicConfig(level=logging.INFO, stream=sys.stderr, format="%(message)s")
    else:
        log.addHandler(logging.NullHandler())
        log.propagate = False
    command: Callable[..., int] = options.run
    return command(options, env)


def main(arguments: Sequence[str] | None = None) -> int:
    escape_what_the_locale_lacks()
    options = parse(arguments)
    try:
        return run(options)
    except (Wrong, SettingError) as error:
        say(f"peerage: {error}", sys.stderr)
        return WRONG
    except Nobody as advice:
        if options.json:
            print_json({"error": "no peer answers"})
        else:
            print(f"peerage: no peer answers; `peerage doctor` finds out why{advice}", file=sys.stderr)
        return NOT_WELL
    except (Error, OSError) as error:
        say(f"peerage: {error}", sys.stderr)
        return NOT_WELL
    except ModuleNotFoundError as error:
        if not is_absent_feature(error):
            raise
        say(f"peerage: this command needs {error.name}, which this installation of peerage lacks", sys.stderr)
        return WRONG
    except KeyboardInterrupt:
        return 130
