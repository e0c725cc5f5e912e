# SPDX-License-Identifier: MIT
"""Tables and a Redis database get more partitions while their clients work."""
from __future__ import annotations

from random import Random

from registry import all_well, step
from steps_tables import REDIS, create, delete, notes
from verdict import check
from world import Table, World

PARTITIONS_MAX = 24
RATE = "--replica-move-bytes-per-second"


def count_of(w: World, name: str) -> int:
    return int(w.get(f"tables/{name}")["partitions"])


def splittable(w: World) -> list[str]:
    names = ["orders", "registers", "thumbnails", *(table.name for table in notes(w))]
    names += w.tables.keys() & {"users"}
    return [name for name in names if 2 * count_of(w, name) <= PARTITIONS_MAX]


def split(w: World, name: str, count: int, *options: object) -> None:
    """With the present count, it cancels a split."""
    words = ("tables", "change", name, "--partitions", count, "--confirm", name)
    w.kvsctl(*words, *options)


@step(all_well, splittable, cards=2)
def split_table(w: World, rng: Random) -> None:
    name = rng.choice(splittable(w))
    count = count_of(w, name)
    split(w, name, count * rng.randint(2, min(4, PARTITIONS_MAX // count)))


@step(all_well, notes)
def cancel_split(w: World, rng: Random) -> None:
    """The copy is slow, so that the job is usually cancelled before its end."""
    name = rng.choice(notes(w)).name
    count = count_of(w, name)
    w.kvsctl("settings", "change", RATE, 10_000)
    split(w, name, 2 * count, "--no-wait")
    w.site.note(f"kvsctl tables change {name} --partitions {count}")
    w.http(f"PATCH /v1/tables/{name}", {"partitions": count}, also=[400])
    w.kvsctl("settings", "change", RATE, 64 << 20)


@step(all_well)
def split_database(w: World, rng: Random) -> None:
    """The members of a renamed collection are in another slot than its key."""
    keys = [f"list-{n}" for n in range(20)]
    members = [b"%d" % n for n in range(rng.choice([200, 2000]))]
    create(w, Table("redis-2", w.tables["redis-0"].factor), *REDIS)
    for key in keys:
        fill = ("DEL", "new"), ("RPUSH", "new", *members), ("RENAME", "new", key)
        w.redis(2, ("MULTI",), *fill, ("EXEC",))
    w.kvsctl("tables", "change", "redis-2", "--slots", "on")
    for count in 2, rng.choice([4, 6]):
        split(w, "redis-2", count)
        found = w.redis(2, *(("LRANGE", key, 0, -1) for key in keys))
        check(found == [members] * len(keys), f"lists differ in {count} partitions")
    delete(w, "redis-2")
