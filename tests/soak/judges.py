# SPDX-License-Identifier: MIT
"""What must be true after every step."""
from __future__ import annotations

import json
import shlex
from collections.abc import Mapping
from random import Random

from archives import promises, wait_for_archive
from clients import read_changes, read_register
from machines import MEMORY_LIMIT_BYTES
from protocols import Redis
from registry import judge
from steps_programs import KINDS
from steps_tables import delete, restore
from verdict import Failure, check, soon
from world import Table, World

# The chart gives a pod a third more than the limit. The rest is what does not grow
# with the limit: the program itself, its connections and buffers.
RESIDENT_BYTES_MAX = MEMORY_LIMIT_BYTES * 4 // 3 + (30 << 20)
LOOP_BYTES = 1 << 20


def difference(found: Mapping[str, str], expected: Mapping[str, str]) -> str:
    keys = sorted(k for k in {*found, *expected} if found.get(k) != expected.get(k))
    if not keys:
        return ""
    key = keys[0]
    example = f"{key} is {found.get(key)!r:.80}, not {expected.get(key)!r:.80}"
    return f"{len(keys)} of {len(expected)} items differ: {example}"


@judge
def servers_live(w: World, rng: Random) -> None:
    for server in w.machines:
        server.check_alive()


@judge
def requests_are_served(w: World, rng: Random) -> None:
    """Each server that is well writes to, and reads from, nearly every partition."""
    keys = [f"probe-{n}" for n in range(24)]
    for server in w.well():
        w.wait_ready(server)
        for op in ({"op": "put", "value": "1"}, {"op": "get"}):
            operations = [op | {"key": key} for key in keys]
            w.patiently(lambda: w.batch_at(server, "registers", operations))
        for database in 0, 1:
            commands = [("SET", "probe", 1), ("GET", "probe")]
            w.patiently(lambda: w.links.redis(server, database, commands))


@judge
def history_is_linearizable(w: World, rng: Random) -> None:
    for key in sorted({line.split()[4] for line in w.traffic.history}):
        read_register(w, 0, key)
    (w.site.work / "history").write_text("".join(f"{x}\n" for x in w.traffic.history))
    done = w.site.run(w.options.tools.build / "tests/check_history", "history")
    check(done.returncode == 0, done.stdout + done.stderr)


@judge
def tables_have_their_items(w: World, rng: Random) -> None:
    for table in w.serving():
        if table.items is not None:
            wrong = difference(w.items(table.name), table.items)
            check(not wrong, f"{table.name}: {wrong}")
            indexed = {k: v for k, v in table.items.items() if v.startswith("{")}
            for index in table.indexes:
                wrong = difference(w.items(table.name, index), indexed)
                check(not wrong, f"the index {index} of {table.name}: {wrong}")


@judge
def filters_find_their_items(w: World, rng: Random) -> None:
    for table in w.serving():
        if table.items is None:
            continue
        least = rng.randrange(w.step + 1)
        numbers = {k: json.loads(v)["n"] for k, v in table.items.items() if v[0] == "{"}
        expected = {key: str(n) for key, n in numbers.items() if n >= least}
        query = {"where": f"@.n>={least}", "select": "$.n", "order": "desc"}
        index = rng.choice(["", *table.indexes])
        pages = w.pages(table.name, index, max_examined=500, limit=300, **query)
        found = {i["key"]: str(i["json"]["n"]) for page in pages for i in page["items"]}
        wrong = difference(found, expected)
        check(not wrong, f"{table.name} with {query} and the index {index!r}: {wrong}")


@judge
def follower_misses_nothing(w: World, rng: Random) -> None:
    def catch_up() -> None:
        while read_changes(w, "0s"):
            pass
        wrong = difference(w.mirror, w.tables["orders"].items or {})
        soon(not wrong, f"in the copy of a follower, {wrong}")

    w.patiently(catch_up)


@judge
def jobs_are_there_once(w: World, rng: Random) -> None:
    lists = [("LRANGE", key, 0, -1) for key in w.queues()]
    waiting, taken = w.redis(0, ("MULTI",), *lists, ("EXEC",))[-1]
    found = [job.decode() for job in reversed(waiting + taken)]
    check(found == w.traffic.jobs, f"the jobs are {found}, not {w.traffic.jobs}")
    w.redis(0, ("DEL", *w.queues()))


def is_disconnected(link: Redis) -> bool:
    """The leader of the channels takes some seconds to miss a server that has failed."""
    try:
        while True:
            link.read()
    except OSError as error:
        return not isinstance(error, TimeoutError)


@judge
def subscriber_misses_nothing(w: World, rng: Random) -> None:
    """It gets the news of every job, or is disconnected."""
    link, heard, end = w.subscriber, set[str](), f"end of {w.step}"
    if link is not None:
        w.redis(0, ("PUBLISH", "news", end))
        try:
            while end not in heard and link.name in (s.name for s in w.well()):
                heard.add(link.read()[2].decode())
        except TimeoutError:
            raise Failure(f"a subscriber of {link.name} hears nothing") from None
        except OSError:
            pass
        missed = [job for job in w.traffic.jobs if job not in heard and end in heard]
        is_told = not missed or is_disconnected(link)
        check(is_told, f"a subscriber of {link.name} has missed {missed}")

    def subscribe() -> None:
        w.subscriber = w.links.new_redis(w.anyone())
        w.subscriber.ask([("SUBSCRIBE", "news")])

    if link is not None:
        link.close()
    w.patiently(subscribe)


@judge
def collections_have_their_sizes(w: World, rng: Random) -> None:
    for key, size in w.collections.items():
        (found,) = w.redis(0, (KINDS[key].count, key))
        check(found == size, f"{key} has {found} members, not {size}")


@judge
def backlog_is_whole(w: World, rng: Random) -> None:
    if w.backlog:
        (found,) = w.redis(0, ("LRANGE", "backlog", 0, -1))
        check(found == w.backlog, f"the backlog has other jobs, {len(found)} in all")


@judge
def entries_stay_pending(w: World, rng: Random) -> None:
    if w.pending:
        (rows,) = w.redis(0, ("XPENDING", "events", "workers", "-", "+", 100_000))
        found = [int(row[0].split(b"-")[0]) for row in rows]
        check(found == w.pending, f"{len(found)} are pending, not {len(w.pending)}")


@judge
def advice_works(w: World, rng: Random) -> None:
    """A command that the status names succeeds, unless a server is still in trouble."""
    for reason in [] if w.trouble else w.reasons():
        words = shlex.split(reason.get("advice", "").replace("'", ""))
        if words[:1] == ["kvsctl"] and words[1:3] != ["archive", "status"]:
            w.kvsctl(*words[1:])


@judge
def status_is_true(w: World, rng: Random) -> None:
    def names_trouble() -> None:
        assert w.trouble is not None
        name, reasons = w.trouble.server.name, w.reasons()
        is_named = any(name in r["subject"] + r["text"] for r in reasons)
        soon(is_named, f"{name} is {w.trouble.kind}, but the reasons are {reasons}")

    if w.trouble:
        w.patiently(names_trouble)
    else:
        w.wait_healthy()


@judge
def tables_are_as_safe_as_asked(w: World, rng: Random) -> None:
    def compare(table: Table) -> None:
        shown = w.get(f"tables/{table.name}")
        partitions = w.get(f"tables/{table.name}/partitions")["partitions"]
        in_sync = min(len(partition["isr"]) for partition in partitions)
        found = shown["replication_factor"], in_sync, shown["min_in_sync_replicas"]
        asked = table.factor, table.factor, min(table.factor, 2)
        what = "factor, replicas in sync and min_in_sync_replicas"
        soon(found == asked, f"{what} of {table.name} are {found}, not {asked}")

    for table in [] if w.trouble else w.serving():
        w.patiently(lambda: compare(table))


@judge
def items_fit_the_limit(w: World, rng: Random) -> None:
    def compare() -> None:
        for node in w.get("nodes")["nodes"]:
            used = node.get("bytes", 0)
            soon(used <= MEMORY_LIMIT_BYTES, f"{node['id']} holds {used} bytes")

    w.patiently(compare)


@judge
def processes_fit_the_limit(w: World, rng: Random) -> None:
    def compare() -> None:
        for server in w.well():
            used = server.resident_bytes()
            soon(
                used <= RESIDENT_BYTES_MAX + w.site.loops * LOOP_BYTES,
                f"{server.name} has {used >> 20} MiB resident, "
                f"with a memory_limit of {MEMORY_LIMIT_BYTES >> 20} MiB",
            )

    w.patiently(compare)


@judge
def archive_keeps_up(w: World, rng: Random) -> None:
    moment = w.record_moment()
    for table in w.serving():
        if table.is_archived:
            wait_for_archive(w, table.name, moment)


@judge
def promised_moment_restores(w: World, rng: Random) -> None:
    """Chooses one of the last moments. A trouble leaves too few servers for the replicas."""
    choices = [
        (promise.archive, at, table)
        for promise in promises(w)
        for at, table in w.moments
        if promise.table == table.name and at in promise.moments
    ]
    if w.trouble or not choices:
        return
    archive, at, table = rng.choice(choices)
    restore(w, archive, table.name, "restored", "--at", at, *w.archive.options)
    what = f"{table.name} as of {at}"
    wrong = difference(w.items("restored"), table.items or {})
    check(not wrong, f"{what}: {wrong}")
    shown = w.get("tables/restored")
    check(not shown.get("max_items"), f"{what} has a max_items that was set later")
    lost = table.indexes - {index["name"] for index in shown["indexes"]}
    check(not lost, f"{what} lacks the indexes {lost}")
    delete(w, "restored")
