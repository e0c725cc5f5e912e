#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""A damaged snapshot costs only the blocks that are damaged.

    salvage.py SOURCE_DIR BUILD_DIR [NAME..]"""
import glob
import os
import random
import re
import sys

from servers import WAL, Cluster, kill, kvsctl, named, reserve, run_tests, until

sys.path.insert(0, sys.argv[1] + "/tests/lib")
import resp

COUNT = 6000
DICE = random.Random(1)


def fill(c, table):
    items = {f"k{i:05}": DICE.randbytes(500).hex() for i in range(COUNT)}
    for first in range(0, COUNT, 500):
        c.any().must("POST", f"/v1/tables/{table}/batch",
                     [{"op": "put", "key": key, "value": items[key]} for key in list(items)[first:first + 500]])
    return items


def read(s, table):
    found = {}
    for first in range(0, COUNT, 500):
        keys = [f"k{i:05}" for i in range(first, first + 500)]
        results = s.must("POST", f"/v1/tables/{table}/batch", [{"op": "get", "key": key} for key in keys])
        assert {r["status"] for r in results} <= {200, 404}, results
        found |= {key: r["item"]["value"] for key, r in zip(keys, results) if r["status"] == 200}
    return found


def spoil(s, *places, is_unreadable=False):
    """Harms the largest snapshot of a stopped server, at these fractions of its size."""
    path = max(glob.glob(s.data + "/snapshots/*.snap"), key=os.path.getsize)
    for old in glob.glob(s.data + "/journal/*.old"):
        os.remove(old)
    with open(path, "r+b") as file:
        for at in (int(os.path.getsize(path) * place) for place in places):
            if is_unreadable:
                os.link(path, s.data + ".unreadable")  # the server renames it
                s.shim(KVS_SHIM_UNREADABLE=f"{at}:{s.data}.unreadable")
            else:
                os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, at)[0] ^ 1]), at)


def told_items(s, partition):
    """What kvsctl says before it does anything: the items of each replica."""
    def attempt():
        status, said = s.ctl("partitions", "recover", partition)
        found = re.findall(r"on (\w) has ([\d,]+) items; .* of its snapshot are lost", said)
        return status == 2 and len(found) == len(s.cluster.servers) and {name: int(n.replace(",", "")) for name, n in found}
    return until("the losses", attempt)


def alone():
    for index, is_unreadable in ("btree", False), ("hash", True):
        with Cluster(1, WAL + "keep_size=0") as c:
            s, = c.servers
            c.create("t", index=index)
            items = fill(c, "t")
            s.snapshot()
            later = {key: "later" for key in list(items)[::500]}
            s.must("POST", "/v1/tables/t/batch", [{"op": "put", "key": key, "value": value} for key, value in later.items()])
            s.must("DELETE", "/v1/tables/t/items/k00001")
            cursor = s.must("GET", "/v1/tables/t/changes")["next"]
            s.stop()
            spoil(s, 0.5, is_unreadable=is_unreadable)
            told = set()
            for _ in range(2):
                s.stop()
                s.start()
                named(s, "t/0", "no_leader")
                told.add(told_items(s, "t/0")["a"])
            kvsctl(s, "partitions", "recover", "t/0", "--accept-data-loss")
            left = read(s, "t")
            assert told == {len(left)} and COUNT * 0.7 < len(left) < COUNT - 1, (told, len(left))
            assert later.items() <= left.items() <= (items | later).items() and "k00001" not in left
            assert s.ask("GET", f"/v1/tables/t/changes?after={cursor}")[0] == 410
            kill(s)
            s.start()
            assert read(s, "t") == left


def replicas():
    """All three snapshots are damaged. The fullest replica leads, and the others get its items."""
    with Cluster(3, WAL + "keep_size=0") as c:
        c.create("t")
        items = fill(c, "t")
        until("all replicas", lambda: c.count("t") == COUNT)
        for s in c.servers:
            s.snapshot()
        kill(*c.servers)
        for s, places in zip(c.servers, ((0.1, 0.5, 0.9), (0.3,), (0.2, 0.7))):
            spoil(s, *places)
            s.start()
        a, b, _ = c.servers
        told = told_items(a, "t/0")
        kvsctl(a, "partitions", "recover", "t/0", "--accept-data-loss")
        until("equal replicas", lambda: c.count("t") == told["b"] and len(c.partition("t")["isr"]) == 3)
        left = read(a, "t")
        assert len(left) == max(told.values()) and left.items() <= items.items()
        b.stop()
        until("another leader", lambda: c.leader("t") is not b)
        assert read(a, "t") == left


def collections(place=0.5, filler=0):
    """A collection of Redis is whole, or gone and counted."""
    port = reserve()
    with Cluster(1, WAL + "keep_size=0", f"plugins.transport.resp.listen=127.0.0.1:{port}", "plugins.procedure.redis={}") as c:
        s, = c.servers
        s.must("GET", "/readyz")
        client, fields = resp.Client(("127.0.0.1", port), 30, None), {f"f{i}": DICE.randbytes(200).hex() for i in range(500)}
        kinds = {"HSET": ("HLEN", [word for pair in fields.items() for word in pair]), "RPUSH": ("LLEN", fields.values()),
                 "SADD": ("SCARD", fields.values()), "ZADD": ("ZCARD", [word for v in fields.values() for word in (1, v)])}
        keys = {f"{command}:{i}": command for i in range(12) for command in kinds}
        for key, command in keys.items():
            assert client(command, key, *kinds[command][1]) == len(fields)
        client.pipeline([("SET", f"z{i}", DICE.randbytes(1000)) for i in range(filler)])  # between heads and markers
        table, = (t["name"] for t in s.must("GET", "/v1/tables")["tables"])
        s.snapshot()
        s.stop()
        spoil(s, place)
        s.start()
        said = until("the names", lambda: "would be removed" in (text := s.ctl("partitions", "recover", table)[1]) and text)
        kvsctl(s, "partitions", "recover", table, "--accept-data-loss")
        client = resp.Client(("127.0.0.1", port), 30, None)
        gone = {key for key in keys if not client("EXISTS", key)}
        told = int(re.search(r"(\d+) collection", said)[1])
        assert 0 < len(gone) < len(keys) / 2 if place == 0.5 else len(gone) == len(keys), gone
        if place == 0.5 or filler:
            assert told == len(gone) and any(key in said for key in gone), said
        else:  # of some, nothing is left
            assert len(gone) / 2 < told <= len(gone) and "names are lost" in said, said
        assert client("DBSIZE") == len(keys) - len(gone) + len(client("KEYS", "z*"))
        for key, command in keys.items():
            if key in gone:
                assert client(command, key, *kinds[command][1]) == len(fields)
            assert client(kinds[command][0], key) == len(fields)
            assert client("COPY", key, "copy", "REPLACE") == 1 and client("DUMP", "copy")


def heads():
    collections(0.002)
    collections(0.002, filler=1500)


run_tests(alone, replicas, collections, heads)
