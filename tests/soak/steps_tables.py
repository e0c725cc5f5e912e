# SPDX-License-Identifier: MIT
"""What operators do with tables. Clients use the first ones; notes-* come and go."""
from __future__ import annotations

import json
import shutil
import time
from random import Random

from archives import wait_for_archive
from machines import MEMORY_LIMIT_BYTES
from registry import all_well, can_spare_one, step
from verdict import check, soon
from world import Table, World

NOTES = ("notes-1", "notes-2")
INDEX, COMPOUND_INDEX = "n:number:/n", "n:number,string:$.n,$.of"
REDIS = ("--partitions", 1, "--max-value-bytes", "16MiB")
UNIQUE_MAIL = {"name": "mail", "path": "$.mail", "type": "string", "unique": "table"}
EVICT = ("--when-full", "evict")


def create(w: World, table: Table, *options: object) -> None:
    name = table.name
    if table.factor < 3 and "--replication-factor" not in options:
        options += (
            "--replication-factor",
            table.factor,
        )  # or it grows with the cluster
    w.kvsctl("tables", "create", name, *options, is_done=lambda: w.has_table(name))
    w.tables[name] = table


def delete(w: World, name: str) -> None:
    w.tables.pop(name, None)
    words: tuple[str, ...] = ("tables", "delete", name, "--confirm", name)
    # These may just have lost a name to another table, which needs them for retries.
    if name.endswith(("_replaced", "_restored", "redis-2", *NOTES)):
        words += ("--force",)
    w.kvsctl(*words, is_done=lambda: not w.has_table(name))

    def is_forgotten() -> None:
        for server in w.well():
            answer = w.links.http(server, f"GET /v1/tables/{name}", also=[404])
            soon(answer.status == 404, f"{server.name} still has the table {name}")

    if w.options.is_patient:  # the command waits only two seconds for the servers
        w.patiently(is_forgotten)


def set_factor(w: World, table: Table, factor: int) -> None:
    w.kvsctl("tables", "change", table.name, "--replication-factor", factor)
    table.factor = factor


def write_notes(w: World, table: Table, rng: Random, count: int) -> None:
    assert table.items is not None
    keys = {f"note-{rng.randrange(3000)}" for _ in range(count)}
    new = {key: json.dumps({"n": w.step, "of": key * 20}) for key in sorted(keys)}
    gone = rng.sample(sorted(table.items.keys() - keys), len(table.items) // 50)
    w.site.note(f"# put {len(new)} items into {table.name}, and delete {len(gone)}")
    common = {"op": "put", "content_type": "application/json"}
    puts = [common | {"key": key, "value": value} for key, value in new.items()]
    w.batch(table.name, puts + [{"op": "delete", "key": key} for key in gone])
    table.items = {k: v for k, v in (table.items | new).items() if k not in gone}


def add_unique_mail(w: World, name: str) -> None:
    def is_checked() -> None:
        table = w.get(f"tables/{name}")
        soon("unchecked_from" not in table, f"the items of {name} are still examined")
        check(
            "mail" in (i["name"] for i in table["indexes"]), f"it is refused: {table}"
        )

    w.http(f"PATCH /v1/tables/{name}", {"add_indexes": [UNIQUE_MAIL]}, also=[409])
    w.patiently(is_checked)


def create_users(w: World) -> None:
    """The last release has no unique indexes, so this follows the upgrade."""
    create(w, Table("users", w.tables["orders"].factor), "--partitions", 3)
    add_unique_mail(w, "users")


def create_first_tables(w: World, rng: Random) -> None:
    orders = Table("orders", 1, {}, {"n"}, is_archived=True)
    create(w, orders, "--partitions", 4, "--index", INDEX)
    create(w, Table("registers", 1), "--partitions", 4)
    create(w, Table("thumbnails", 1), "--partitions", 2, "--max-items", 100, *EVICT)
    create(w, Table("pages", 1), "--partitions", 2, *EVICT)
    create(w, Table("redis-0", 1, is_archived=True), *REDIS)
    create(w, Table("redis-1", 1), *REDIS, *EVICT)
    create(w, Table("redis-channels", 1), "--partitions", 1)
    create_notes(w, rng, NOTES[0])
    if w.is_upgraded():
        create_users(w)


def create_notes(w: World, rng: Random, name: str) -> None:
    """With the default number of replicas, unless another is asked for."""
    if name in w.tables:
        delete(w, name)
    table = Table(name, min(3, len(w.servers)), {}, is_archived=True)
    options: list[object] = ["--partitions", rng.choice([1, 3, 8])]
    if not w.trouble and rng.random() < 0.5:
        table.factor = rng.randint(1, table.factor)
        options += ["--replication-factor", table.factor]
    create(w, table, *options)
    write_notes(w, table, rng, 1000)


def notes(w: World) -> list[Table]:
    """Those that serve, and whose items are known."""
    return [t for t in w.serving() if t.name in NOTES and t.items is not None]


@step(all_well, cards=2, before_upgrade=True)
def recreate_table(w: World, rng: Random) -> None:
    create_notes(w, rng, rng.choice(NOTES))


@step(lambda w: w.trouble)
def recreate_table_in_trouble(w: World, rng: Random) -> None:
    create_notes(w, rng, rng.choice(NOTES))


@step(notes, cards=2)
def edit_notes(w: World, rng: Random) -> None:
    write_notes(w, rng.choice(notes(w)), rng, 200)


@step(notes)
def change_index(w: World, rng: Random) -> None:
    table = rng.choice(notes(w))
    option = ("--drop-index", "n") if table.indexes else ("--add-index", COMPOUND_INDEX)
    table.indexes ^= {"n"}

    def is_done() -> bool:
        return bool(w.get(f"tables/{table.name}")["indexes"]) == bool(table.indexes)

    w.kvsctl("tables", "change", table.name, *option, is_done=is_done)


@step(notes)
def turn_into_cache(w: World, rng: Random) -> None:
    table = rng.choice(notes(w))
    table.items = None
    w.kvsctl("tables", "change", table.name, "--max-items", 100, *EVICT)


@step(can_spare_one, notes)
def change_factor(w: World, rng: Random) -> None:
    table = rng.choice(notes(w))
    set_factor(w, table, rng.choice([n for n in (1, 2, 3) if n != table.factor]))


@step(can_spare_one, notes)
def cancel_and_repeat(w: World, rng: Random) -> None:
    """Replicas are filled slowly, so that the job is cancelled before its end."""
    table, rate = rng.choice(notes(w)), "--replica-move-bytes-per-second"
    set_factor(w, table, 1)
    w.kvsctl("settings", "change", rate, rng.choice([10_000, 200_000]))
    w.kvsctl("tables", "change", table.name, "--replication-factor", 3, "--no-wait")
    for job in w.get("jobs")["jobs"]:
        if job["state"] == "running":
            cancel(w, job["id"])
    w.kvsctl("settings", "change", rate, 64 << 20)
    set_factor(w, table, 3)


def cancel(w: World, job: object) -> None:
    w.site.note(f"kvsctl jobs cancel {job}")
    w.http(f"POST /v1/jobs/{job}/cancel", also=[409])  # it may have ended


def restore(w: World, source: str, table: str, name: str, *options: object) -> None:
    """A restore that a failover has interrupted is begun again."""

    def start_anew() -> bool:
        if w.has_table(name):
            delete(w, name)
        return False

    options += (*w.site.key_options(),)
    w.kvsctl("restore", source, f"{table}={name}", *options, is_done=start_anew)


@step(all_well, notes)
def go_back_to_backup(w: World, rng: Random) -> None:
    table = rng.choice(notes(w))

    def start_anew() -> bool:
        shutil.rmtree(w.site.work / "monday", ignore_errors=True)
        return False

    start_anew()
    w.kvsctl("backup", "monday", table.name, "--unencrypted", is_done=start_anew)
    delete(w, table.name)
    restore(w, "monday", table.name, table.name, "--partitions", rng.choice([1, 5]))
    w.tables[table.name] = table


@step(all_well)
def restore_members(w: World, rng: Random) -> None:
    """In an archive, binary keys follow the markers of their collections. The strings come
    in between, so that the server has time to look for collections without a head."""
    keys = [b"\xac\xed%d" % n for n in range(20)]
    strings = [b"\x80%d" % n for n in range(50_000)]
    members = [b"%d" % n for n in range(rng.choice([200, 2000]))]
    w.site.note(f"# {len(keys)} sets and lists of {len(members)}, with binary keys")
    sets, lists = keys[::2], keys[1::2]
    fill = [("SADD" if key in sets else "RPUSH", key, *members) for key in keys]
    w.redis(0, ("MULTI",), ("DEL", *keys), *fill, ("EXEC",))
    w.redis(0, ("MSET", *(word for key in strings for word in (key, 1))))
    archive = wait_for_archive(w, "redis-0", time.time_ns() // 1_000_000)
    restore(w, archive, "redis-0", "redis-2", *w.archive.options)
    for key in keys:
        read = ("LRANGE", key, 0, -1) if key in lists else ("SMEMBERS", key)
        (found,) = w.redis(2, read)
        found = found if key in lists else sorted(found, key=int)
        check(found == members, f"the restored {key!r} differs: it has {len(found)}")
    delete(w, "redis-2")
    w.redis(0, ("DEL", *keys, *strings))


@step(all_well)
def start_cache(w: World, rng: Random) -> None:
    """A new cache that is written takes memory from a full one that is idle."""
    value, at_once = "v" * 20_000, 50

    def fill(table: str) -> None:
        w.site.note(f"# put as much into {table} as a server may hold")
        for first in range(0, MEMORY_LIMIT_BYTES // len(value), at_once):
            keys = (f"{w.step}-{n}" for n in range(first, first + at_once))
            puts = [{"op": "put", "key": key, "value": value} for key in keys]
            w.patiently(lambda: w.batch_at(w.anyone(), table, puts))

    def has_grown() -> None:
        fill("previews")
        size = len(value) * len(w.items("previews"))
        soon(size > MEMORY_LIMIT_BYTES // 8, f"a busy cache has only {size} bytes")

    factor = w.tables["pages"].factor
    options = ("--partitions", 2, "--replication-factor", factor, *EVICT)
    fill("pages")
    create(w, Table("previews", factor), *options)
    w.patiently(has_grown)  # how soon depends on the machine
    delete(w, "previews")


@step(can_spare_one)
def compare_replicas(w: World, rng: Random) -> None:
    """A partition cannot be compared while the archive copies it, or while it moves."""
    words = ("check", "orders", "registers", *(table.name for table in notes(w)))

    def compare() -> None:
        status, rows, said = w.try_kvsctl(*words)
        found = [trouble["text"] for row in rows for trouble in row["trouble"]]
        wrong = [text for text in found if "differs" in text or "wrong" in text]
        check(not wrong, f"kvsctl check finds: {wrong}")
        soon(status == 0, said)

    w.site.note(f"kvsctl {' '.join(words)}")
    w.patiently(compare)
