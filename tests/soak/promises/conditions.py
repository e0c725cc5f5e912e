# SPDX-License-Identifier: MIT
"""A new cluster with its tables, filled in one of three ways."""
from __future__ import annotations

import base64
import secrets
from collections.abc import Callable
from random import Random
from typing import Any

from archives import wait_for_archive
from cells import Scene, Tables
from machines import Server
from steps_servers import start_new, wait_for_voters
from steps_tables import EVICT, REDIS, add_unique_mail, create
from witnesses_archives import now_ms
from witnesses_tables import CACHED_SIZE, GROUP
from world import Table, World

MIB = 1 << 20
QUOTA_BYTES = 4 * MIB
TIGHT: dict[str, Any] = {
    "service": {"storage": {"memory_limit": "64MiB"}},
    "persistence": {
        "wal": {"keep_size": "40MiB", "segment_size": "1MiB", "snapshot_interval": "2s"}
    },
}


def create_tables(w: World, tables: Tables) -> None:
    """Each setting that a table has differs from its default somewhere."""
    options = ("--partitions", 2, "--index", "of:string:/of", "--ttl", "3h")
    more = ("--max-value-bytes", "2MiB", "--unclean-recovery", "manual")
    create(w, Table(tables.table, 3, is_archived=True), *options, *more)
    if w.is_upgraded():
        add_unique_mail(w, tables.table)
    create(
        w, Table(tables.cache, 3), "--partitions", 2, "--durability", "interval", *EVICT
    )
    limits = ("--max-bytes", QUOTA_BYTES, "--max-items", 1_000_000)
    options = ("--partitions", 2, "--compression", "zlib", "--keys", "hash")
    create(w, Table(tables.quota, 3, is_archived=True), *options, *limits)
    tables.first_cursor = w.get(f"tables/{tables.table}/changes?prefix=history/")[
        "next"
    ]


def fill(w: World, table: str, size: int, each: int, **members: str) -> None:
    puts = [
        {"op": "put", "key": f"filled-{n}", "value": "v" * each} | members
        for n in range(size // each)
    ]
    for first in range(0, len(puts), 500):
        w.patiently(lambda: w.batch_at(w.anyone(), table, puts[first : first + 500]))


def overwrite(w: World, rng: Random, tables: Tables, size: int) -> None:
    """A few items get so much history, which does not compress."""
    for _ in range(size // 200_000):
        values = (base64.b64encode(rng.randbytes(7500)).decode() for _ in range(20))
        puts = [
            {"op": "put", "key": f"history/{n}", "value": value}
            for n, value in enumerate(values)
        ]
        tables.history_count += len(w.batch(tables.table, puts))


def remember(w: World, table: str, size: int) -> None:
    """So many bytes of responses, for many partition keys."""
    for n in range(size // 100_000):
        request = f"POST /v1/tables/{table}/procedures/redis/run?partition_key=r{n}"
        headers = {"Idempotency-Key": secrets.token_hex(16)}
        w.http(request, "EVAL \"return string.rep('r', 100000)\" 0", headers)


def roomy(w: World, s: Scene) -> None:
    for tables in s.subjects, s.bystanders:
        overwrite(w, s.rng, tables, 400_000)
        fill(w, tables.cache, MIB, CACHED_SIZE)


def tight(w: World, s: Scene) -> None:
    """Memory, keep_size, max_bytes and the share of responses are more than half used."""
    for tables, cached in (s.subjects, 22 * MIB), (s.bystanders, 6 * MIB):
        overwrite(w, s.rng, tables, 11 * MIB)
        fill(w, tables.cache, cached, CACHED_SIZE)
        fill(w, tables.quota, QUOTA_BYTES * 11 // 20, 1000)
    remember(w, s.subjects.table, 9 * MIB)


def skewed(w: World, s: Scene) -> None:
    """One partition key or tag has most of the data."""
    roomy(w, s)
    fill(w, s.subjects.table, 4 * MIB, 10_000, partition_key=GROUP)
    fill(w, s.subjects.quota, QUOTA_BYTES * 3 // 10, 1000, partition_key=GROUP)
    w.redis(0, *(("SET", f"{{{GROUP}}}{n}", "v" * 10_000) for n in range(400)))


CONDITIONS: dict[str, Callable[[World, Scene], None]] = {
    run.__name__: run for run in (roomy, tight, skewed)
}


def start_spare(w: World) -> Server:
    spare = Server(w.site, "spare", w.options.version)
    w.machines.append(spare)
    spare.configure_as_the_manual_says()
    spare.start()
    w.wait_ready(spare)
    return spare


def set_scene(w: World, rng: Random, condition: str, has_slots: bool) -> Scene:
    w.settings = TIGHT if condition == "tight" else {}
    for _ in range(3):
        start_new(w, w.options.former or w.options.version)
    wait_for_voters(w)
    subjects = Tables("notes-main", "pages", "notes-quota")
    bystanders = Tables("notes-aside", "previews", "notes-aside-quota")
    for tables in subjects, bystanders:
        create_tables(w, tables)
    slots = ("--slots", "on" if has_slots else "off")
    create(w, Table("redis-0", 3, is_archived=True), *REDIS, *slots)
    create(w, Table("redis-channels", 3), "--partitions", 1)
    create(w, Table("registers", 3), "--partitions", 2)
    w.wait_healthy()
    leader = w.get("tables/redis-0/partitions")["partitions"][0]["leader"]
    anchor = rng.choice([server for server in w.servers if server.name != leader])
    scene = Scene(w, rng, subjects, bystanders, anchor, start_spare(w))
    CONDITIONS[condition](w, scene)
    for table in w.tables.values():
        if table.is_archived:
            wait_for_archive(w, table.name, now_ms())
    return scene
