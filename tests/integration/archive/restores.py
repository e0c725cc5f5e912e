# SPDX-License-Identifier: MIT
"""Backups and restores beside what else a server does: it cleans up collections, overwrites items, and runs out of memory.

    restores.py SOURCE_DIR BUILD_DIR"""
import json
import os
import shlex
import sys

from world import WORK, Folder, Server, check, shortly, wire


def markers_may_come_first():
    """Outside a restore, a marker without its head would lose its members. An archive has binary keys after the markers."""
    archive = Folder("archive")
    server = Server(archive)
    server.send("POST", "/v1/tables", {"name": "redis-0", "partitions": 1}, 201)
    for key, kind in (("%FFc12345678", "x.kvs-part"), ("%FFm12345678", "x.kvs-part"), ("%AC%ED", "x.redis-set")):
        wire.expect(server.ask("PUT", "/v1/tables/redis-0/items/" + key, "v", (("Content-Type", "application/" + kind),)), 201)
    server.archived("redis-0")
    server.ctl("restore", archive.where, "redis-0=redis-1")
    check(server.items("redis-1") == server.items("redis-0"), "the items differ")

    for says, *words in (("not a valid table name", "redis-0=Old"), ("one server is active", "redis-0=old", "--replication-factor", 3),
                         ("--partitions must be", "redis-0=old", "--partitions", 5000)):
        server.ctl("restore", archive.where, *words, "--dry-run", status=1, says=says)
    server.stop()


def pages_stay_small(server):
    """Items that are overwritten during a backup pile up. The reader gets them in pages of ordinary size."""
    server.send("POST", "/v1/tables", {"name": "cache", "partitions": 1, "when_full": "evict", "durability": "interval"}, 201)

    def write(value):
        for key in range(8):
            check(server.ask("PUT", f"/v1/tables/cache/items/{key}", value * 1000000).status < 300, "a write is refused")
    write("a")
    cursor, items = server.send("POST", "/v1/tables/cache/backup?partition=0", status=201)["cursor"], []
    write("b")
    while cursor is not None:
        page = wire.expect(server.ask("GET", "/v1/tables/cache/backup?partition=0&cursor=" + cursor), 200)
        check(len(page.body) < 6 << 20, f"a page has {len(page.body)} bytes")
        check(server.ask("GET", "/v1/tables/cache/backup?partition=0&cursor=" + cursor).body == page.body, "a repeated page differs")
        items += map(json.loads, page.body.splitlines())
        cursor = page.header("KVS-Next")
    check(sorted((item["key"], item["value"]) for item in items) == [(str(key), "a" * 1000000) for key in range(8)], "the items differ")


def bitmaps_fit(server):
    """As JSON text, zeros take six times their size. Such a line is longer than a batch may be."""
    bitmap = b"\0" * 5600000
    for name in ("bitmaps", "imported"):
        server.send("POST", "/v1/tables", {"name": name, "partitions": 1, "max_value_bytes": "16MiB"}, 201)
    wire.expect(server.ask("PUT", "/v1/tables/bitmaps/items/k", bitmap), 201)
    wire.expect(server.ask("POST", "/v1/restore?table=restored", server.ask("POST", "/v1/tables/bitmaps/backup", "").body), 201)
    check(server.ask("GET", "/v1/tables/restored/items/k").body == bitmap, "the restored bitmap differs")
    server.ctl("import", "imported", "--timeout", "5m", text=json.dumps({"key": "k", "value_base64": "AAAA" * 1000000}))
    check(server.ask("GET", "/v1/tables/imported/items/k").body == bitmap[:3000000], "the imported bitmap differs")
    for name in ("bitmaps", "imported", "restored"):
        server.send("DELETE", "/v1/tables/" + name, status=204)


def restores_are_committed():
    """With acks=none and a slow disk, a write is acknowledged long before it can be read. A restore waits for that."""
    with open(WORK + "/disk", "wb", buffering=0) as disk:
        disk.write(b"--000000+00000000000-")
        server = Server(env={"LD_PRELOAD": sys.argv[2] + "/tests/shim.so", "KVS_SHIM": disk.name})
        server.send("POST", "/v1/tables", {"name": "pages", "partitions": 1, "acks": "none"}, 201)
        wire.expect(server.ask("PUT", "/v1/tables/pages/items/k?acks=all", "v"), 201)
        server.ctl("backup", WORK + "/pages")
        os.pwrite(disk.fileno(), b"000050", 2)
    server.ctl("restore", WORK + "/pages", "pages=by-kvsctl")
    wire.expect(server.ask("POST", "/v1/restore?table=by-http", server.ask("POST", "/v1/tables/pages/backup", "").body), 201)
    for name in ("by-http", "by-kvsctl"):
        check(server.items(name) == server.items("pages") and server.tables()[name]["acks"] == "none", f"{name} differs")
    server.kill()


def caches_come_last(server):
    """The cache does not fit. The advice names every table that is left."""
    for table in ({"name": "pages", "when_full": "evict"}, {"name": "users"}):
        server.send("POST", "/v1/tables", {"partitions": 1, **table}, 201)
    server.ctl("backup", WORK + "/monday")
    server.send("PATCH", "/v1/tables/cache", {"when_full": "refuse"})
    server.stop()
    server.start("plugins.service.storage.memory_limit=1MiB")
    shortly("the server is full", lambda: server.ask("PUT", "/v1/tables/users/items/k", "v").status == 507)
    for name in ("pages", "users"):
        server.send("DELETE", "/v1/tables/" + name, status=204)
    server.ctl("restore", WORK + "/monday", "cache=again", "pages", "users", status=6, says="memory_limit")
    check("users" in server.tables(), "the cache came before another table")
    check(shlex.split(server.complaint.splitlines()[-1])[-2:] == ["cache=again", "pages"], server.complaint)


markers_may_come_first()
restores_are_committed()
standalone = Server()
bitmaps_fit(standalone)
pages_stay_small(standalone)
caches_come_last(standalone)
standalone.stop()
print("restores are whole")
