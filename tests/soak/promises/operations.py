# SPDX-License-Identifier: MIT
"""What an operator does, or what happens, as the manual describes it."""
from __future__ import annotations

import shutil
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from random import Random
from typing import Any

import clients
from archives import wait_for_archive
from cells import Scene, operation
from machines import Server
from steps_faults import crash_all
from steps_names import check_versions, new_versions, reading, rename, replace, undo
from steps_servers import holds, lose_voter, start_new, take_out, upgrade
from steps_servers import voters, wait_for_voters
from steps_splits import RATE, count_of, split
from steps_tables import delete, restore, set_factor
from verdict import check, soon
from witnesses_archives import now_ms
from world import Trouble, World


def names_of(s: Scene) -> list[str]:
    return [s.subjects.table, "redis-0", s.subjects.cache, s.subjects.quota]


def listen(w: World, s: Scene, *words: object) -> int:
    """Runs a command that changes nothing, and notes what it says."""
    kvsctl = w.options.version.build / "bin/kvsctl"
    done = w.site.run(kvsctl, *words, "-o", "table", KVS_ENDPOINTS=s.anchor.url)
    s.said += done.stdout + done.stderr
    return done.returncode


@contextmanager
def slowly(w: World) -> Iterator[None]:
    """Copies hardly progress."""
    w.kvsctl("settings", "change", RATE, 1000)
    yield
    w.kvsctl("settings", "change", RATE, 64 << 20)


def wait_for_jobs(w: World) -> None:
    def have_ended() -> None:
        jobs = w.get("jobs")["jobs"]
        check(
            all(job["state"] != "failed" for job in jobs), f"a job has failed: {jobs}"
        )
        soon(all(job["state"] != "running" for job in jobs), f"jobs run: {jobs}")

    w.patiently(have_ended)


# Servers


def one_by_one(w: World, s: Scene, end: Callable[[Server], None]) -> Iterator[str]:
    for number, server in enumerate(s.rng.sample(s.others(), 2)):
        w.trouble = Trouble(server, "down", server.start)
        end(server)
        if number == 0:
            yield "a server is down"
        server.start()
        w.wait_ready(server)
        w.trouble = None
        w.wait_healthy()


@operation("restart")
def restart(w: World, s: Scene) -> Iterator[str]:
    return one_by_one(w, s, Server.stop)


@operation("failover")
def failover(w: World, s: Scene) -> Iterator[str]:
    return one_by_one(w, s, Server.kill)


@operation("balance", server_count=4)
def balance(w: World, s: Scene) -> Iterator[str]:
    with slowly(w):
        w.kvsctl("nodes", "balance", "--no-wait")
        yield "replicas are moving"
    wait_for_jobs(w)


@operation("drain")
def drain(w: World, s: Scene) -> Iterator[str]:
    name = s.rng.choice(s.others()).name
    w.kvsctl("nodes", "drain", name)
    yield "a server is drained"
    w.kvsctl("nodes", "undrain", name)


@operation("repair", server_count=4)
def repair(w: World, s: Scene) -> Iterator[str]:
    server = s.rng.choice(s.others()[:2])
    w.kvsctl("settings", "change", "--repair-after", "3s")
    w.servers = [other for other in w.servers if other is not server]
    server.kill()
    w.patiently(lambda: soon(holds(w, server) == 0, f"{server.name} keeps replicas"))
    take_out(w, server)
    yield from ()


@operation("a new voter", server_count=4)
def replace_voter(w: World, s: Scene) -> Iterator[str]:
    before = voters(w)
    server = s.rng.choice([other for other in s.others() if other.name in before])
    w.kvsctl("settings", "change", "--repair-after", "3s")
    lose_voter(w, server)
    w.kvsctl("settings", "change", "--repair-after", "15m")
    yield "a standby has the seat"
    server.start()
    w.wait_ready(server)
    w.servers = [*w.servers, server]
    w.wait_healthy()
    check(server.name not in voters(w), f"{server.name} votes again")


# Tables


@operation("replication factor", is_of_tables=True)
def change_factor(w: World, s: Scene) -> Iterator[str]:
    s.changed |= {"replication_factor", "min_in_sync_replicas"}
    for name in names_of(s):
        set_factor(w, w.tables[name], 2)
    with slowly(w):
        for name in names_of(s):
            w.kvsctl("tables", "change", name, "--replication-factor", 3, "--no-wait")
            w.tables[name].factor = 3
        yield "replicas are being added"
    wait_for_jobs(w)


@operation("index build", is_of_tables=True)
def build_index(w: World, s: Scene) -> Iterator[str]:
    s.changed.add("indexes")
    for name in s.subjects.table, s.subjects.cache:
        w.kvsctl("tables", "change", name, "--add-index", "n:number:/n")
    yield from ()


@operation("slots", is_of_tables=True)
def turn_slots_on(w: World, s: Scene) -> Iterator[str]:
    w.kvsctl("tables", "change", "redis-0", "--slots", "warn")
    yield "slots only warn"
    w.kvsctl("tables", "change", "redis-0", "--slots", "on")


def split_some(w: World, s: Scene, name: str, factor: int, *options: object) -> None:
    """A split that is refused must say why. Then a smaller one is tried."""
    s.changed.add("partitions")
    while factor > 1:
        count = factor * count_of(w, name)
        if (
            listen(w, s, "tables", "change", name, "--partitions", count, "--dry-run")
            == 0
        ):
            return split(w, name, count, *options)
        check("needs room" in s.said[-400:], f"a split is refused: {s.said[-400:]}")
        factor //= 2


def split_all(w: World, s: Scene) -> Iterator[str]:
    first, *others = names_of(s)
    with slowly(w):
        split_some(w, s, first, s.rng.choice([3, 4, 8]), "--no-wait")
        yield "the table is being copied"
    wait_for_jobs(w)
    for name in *others, first:
        split_some(w, s, name, 2 if name == first else s.rng.choice([2, 3, 4]))


@operation("split", is_of_tables=True)
def split_in_place(w: World, s: Scene) -> Iterator[str]:
    return split_all(w, s)


@operation("split to a new server", is_of_tables=True, server_count=4)
def split_and_spread(w: World, s: Scene) -> Iterator[str]:
    yield from split_all(w, s)
    check(holds(w, w.servers[-1]) > 0, "the new server has got no partition")


@operation("cancelled split", is_of_tables=True)
def cancel_split(w: World, s: Scene) -> Iterator[str]:
    names = s.subjects.table, s.subjects.cache
    with slowly(w):
        for name in names:
            split_some(w, s, name, 4, "--no-wait")
            if name == names[-1]:
                yield "a cache is being copied"
            split(w, name, 2)
    s.changed.clear()


def recreate_all(
    w: World, s: Scene, bring_back: Callable[[str], None]
) -> Iterator[str]:
    for name in names_of(s):
        table = w.tables[name]
        check(listen(w, s, "tables", "delete", name) != 0, "it deletes without asking")
        delete(w, name)
        bring_back(name)
        w.tables[name] = table
    for name in names_of(s):
        if w.tables[name].is_archived:  # a new table first needs a backup of its own
            wait_for_archive(w, name, now_ms())
    yield from ()


@operation("restore", is_of_tables=True)
def restore_backup(w: World, s: Scene) -> Iterator[str]:
    w.kvsctl("backup", "monday", *names_of(s), *w.site.key_options())
    return recreate_all(w, s, lambda name: restore(w, "monday", name, name))


@operation("restore over HTTP", is_of_tables=True)
def restore_over_http(w: World, s: Scene) -> Iterator[str]:
    backups = {n: w.http(f"POST /v1/tables/{n}/backup").body for n in names_of(s)}

    def bring_back(name: str) -> None:
        request = f"POST /v1/restore?table={name}"
        w.links.http(s.anchor, request, backups[name], wait_s=w.patiently.seconds)

    return recreate_all(w, s, bring_back)


@operation("restore to a moment", is_of_tables=True)
def restore_moment(w: World, s: Scene) -> Iterator[str]:
    """Caches are not archived."""
    moment, cache = now_ms(), s.subjects.cache
    archives = {n: wait_for_archive(w, n, moment) for n in names_of(s) if n != cache}
    w.kvsctl("backup", "monday", cache, *w.site.key_options())

    def bring_back(name: str) -> None:
        options = () if name == cache else ("--at", moment, *w.archive.options)
        restore(w, archives.get(name, "monday"), name, name, *options)

    return recreate_all(w, s, bring_back)


@contextmanager
def exchanging(w: World, s: Scene) -> Iterator[None]:
    """No reader misses anything meanwhile, and later versions are higher."""

    def redis_reader(w: World, rng: Random) -> Iterator[None]:
        while True:
            check(w.redis(0, ("GET", "always")) == [b"1"], "a key is missing")
            yield

    versions = new_versions(w, s.subjects.table)
    with reading(w, s.subjects.table, "history%2F0"):
        with clients.running(w, [], redis_reader=redis_reader):
            yield
    check_versions(w, s.subjects.table, versions)


def back_up(w: World, *names: str) -> None:
    w.redis(0, ("SET", "always", 1))
    w.kvsctl("backup", "monday", *names, *w.site.key_options())


def replace_one(w: World, s: Scene, source: str, name: str, *options: object) -> None:
    words = ("restore", source, name, *options, *w.site.key_options())
    listen(w, s, *words, "--replace", "--dry-run")
    replace(w, source, name, *options)


def replace_all(w: World, s: Scene) -> None:
    back_up(w, *names_of(s))
    with exchanging(w, s):
        for name in names_of(s):
            replace_one(w, s, "monday", name)


@operation("replace", is_of_tables=True)
def replace_by_backup(w: World, s: Scene) -> Iterator[str]:
    replace_all(w, s)
    yield "the former tables are kept"


@operation("replace to a moment", is_of_tables=True)
def replace_by_moment(w: World, s: Scene) -> Iterator[str]:
    """Caches are not archived."""
    back_up(w, s.subjects.cache)
    moment = now_ms()
    with exchanging(w, s):
        for name in names_of(s):
            if name == s.subjects.cache:
                replace_one(w, s, "monday", name)
            else:
                archive = wait_for_archive(w, name, moment)
                replace_one(w, s, archive, name, "--at", moment, *w.archive.options)
    yield from ()


@operation("replace with fewer partitions", is_of_tables=True)
def replace_by_smaller(w: World, s: Scene) -> Iterator[str]:
    """The way back from a split."""
    counts = {name: count_of(w, name) for name in (s.subjects.table, "redis-0")}
    for name in counts:
        split_some(w, s, name, 4)
    yield "the tables are split"
    back_up(w, *counts)
    with exchanging(w, s):
        for name, count in counts.items():
            replace_one(w, s, "monday", name, "--partitions", count)


@operation("undone replace", is_of_tables=True)
def replace_and_undo(w: World, s: Scene) -> Iterator[str]:
    replace_all(w, s)
    with exchanging(w, s):
        for name in names_of(s):
            undo(w, name)
    yield from ()


@operation("rename and back", is_of_tables=True)
def rename_and_back(w: World, s: Scene) -> Iterator[str]:
    """A Redis client that waits may create its database again meanwhile."""
    for name in names_of(s):
        rename(w, name, f"{name}-away", f"{name}-unused")
        rename(w, f"{name}-away", name, f"{name}-between")
    yield from ()


# The whole cluster


@operation("power failure")
def lose_power(w: World, s: Scene) -> Iterator[str]:
    crash_all(w, s.rng)
    yield from ()


@operation("upgrade")
def upgrade_all(w: World, s: Scene) -> Iterator[str]:
    upgrade(w, s.rng)
    yield from ()


@operation("a new key")
def change_key(w: World, s: Scene) -> Iterator[str]:
    """If there was none, this turns encryption on."""

    def statuses() -> list[Any]:
        return [w.links.http(one, "GET /v1/encryption").json() for one in w.servers]

    def all_have_it() -> None:
        found = [len(status["keys"]) for status in statuses()]
        soon(min(found) > count, f"the servers have {found} keys")

    count = len(w.patiently(statuses)[0]["keys"])
    w.site.add_key()
    for server in w.servers:
        server.configure_keys()
        server.signal(signal.SIGHUP)
    w.patiently(all_have_it)
    yield "older files are not yet rewritten"
    w.kvsctl("encryption", "rewrite")
    left = [status["to_rewrite"] for status in w.patiently(statuses)]
    check(not any(rest["files"] for rest in left), f"a rewrite has left {left}")


@contextmanager
def all_stopped(w: World) -> Iterator[None]:
    for server in w.servers:
        server.stop()
    yield
    for server in w.servers:
        server.start()


def wait_for_reason(w: World, code: str) -> None:
    def has_reason() -> None:
        reasons = w.get("cluster")["reasons"]
        soon(any(r["code"] == code for r in reasons), f"the reasons are {reasons}")

    w.patiently(has_reason)


@operation("cluster recover")
def recover(w: World, s: Scene) -> Iterator[str]:
    """The metadata is set back to before a table was created."""
    with all_stopped(w):
        for server in w.servers:
            shutil.copytree(server.home / "data/consensus", server.home / "older")
    w.wait_healthy()
    w.kvsctl("tables", "create", "later", is_done=lambda: w.has_table("later"))
    w.http("PUT /v1/tables/later/items/a", "1")
    with all_stopped(w):
        for server in w.servers:
            shutil.rmtree(server.home / "data/consensus")
            (server.home / "older").rename(server.home / "data/consensus")
    wait_for_reason(w, "metadata_set_back")
    check(listen(w, s, "cluster", "recover") != 0, "it recovers without asking")
    w.kvsctl("cluster", "recover", "--accept-data-loss")
    yield from ()


@operation("cluster rebuild")
def rebuild(w: World, s: Scene) -> Iterator[str]:
    with all_stopped(w):
        for server in w.servers:
            shutil.rmtree(server.home / "data/consensus")
    wait_for_reason(w, "metadata_lost")
    wait_for_voters(w)
    listen(w, s, "cluster", "status")
    w.kvsctl("cluster", "rebuild")
    yield from ()


def add_servers(w: World, count: int) -> None:
    while len(w.servers) < count:
        start_new(w, w.options.version)
    w.wait_healthy()
