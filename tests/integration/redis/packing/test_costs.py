# SPDX-License-Identifier: MIT
"""What leaves save, and what they cost."""
import itertools
import random

import pytest
import resp
from harness import shortly
from databases import SHAPES, load, noise, scattered

COUNT = 6000


def journal_bytes(db, commands):
    before = db.server.metric("kvs_wal_write_bytes_total")
    load(db, commands)
    return db.server.metric("kvs_wal_write_bytes_total") - before


@pytest.mark.parametrize(
    ("shape", "most_bytes"),
    [("carts", 22), ("buckets", 13), ("follows", 8), ("set", 25), ("feeds", 16)],
)
def test_memory_stays_low_while_members_are_replaced(db, shape, most_bytes):
    load(db, map(SHAPES[shape], range(COUNT)))
    assert db.usage() < COUNT * most_bytes
    commands = []
    for i in random.Random(1).sample(range(COUNT), COUNT):
        name, key, *words = SHAPES[shape](i)
        removal = {"HSET": "HDEL", "SADD": "SREM", "ZADD": "ZREM"}[name]
        commands.append([removal, key, words[name == "ZADD"]])
        commands.append([name, key, *SHAPES[shape](COUNT + i)[2:]])
    assert journal_bytes(db, commands) < 300 * len(commands)
    assert db.usage() < COUNT * most_bytes
    db.check()


def test_a_command_writes_each_leaf_once(db):
    ids = [scattered(i) for i in range(40000)]
    for name, some in (("SADD", ids[::2]), ("SADD", ids), ("SREM", ids[4000:])):
        assert journal_bytes(db, [[name, "s", *some]]) < 8 * len(ids)
    assert db.usage() < 9 * 4000
    db.check()


def test_a_full_server_reads_removes_and_packs(small_server):
    db, former = small_server.database(), small_server.database(packing="blocks")
    for first in range(0, 100000, 10000):
        assert db("SADD", "s", *range(first, first + 10000)) == 10000
    load(db, [["HSET", "h", "long", "x" * 500, *range(1000)]])
    load(db, [["ZADD", "z", *range(20000)], ["ZADD", "few", *range(200)]])
    load(former, map(SHAPES["follows"], range(COUNT)))
    load(db, [["SET", i, random.randbytes(100000)] for i in range(30)])
    small_server.stop()
    small_server.start("plugins.service.storage.memory_limit=4MiB")
    db, former = (type(db)(small_server, each.number) for each in (db, former))
    shortly("the server is full", lambda: isinstance(db("SET", "a", 1), resp.Error))

    assert "OOM" in db("SADD", "s", "new")
    assert len(db("SMEMBERS", "s")) == 100000
    assert db("HDEL", "h", *range(0, 600, 2)) == 300
    assert db("SREM", "s", *range(3000)) == 3000
    assert len(db("ZPOPMIN", "few", 60)) == 120
    assert db("ZREMRANGEBYRANK", "z", 100, 5099) == 5000
    popped = db("SPOP", "s", 20000)
    assert sorted(map(int, popped + db("SMEMBERS", "s"))) == [*range(3000, 100000)]
    assert db("ZCARD", "z") == 5000
    assert former.pack()["packed"] == COUNT
    db.check()


@pytest.mark.parametrize("limit", ["max_bytes", "max_items"])
@pytest.mark.parametrize("packing", ["leaves", "blocks"])
def test_a_full_table_takes_values_that_are_no_longer(server, packing, limit):
    db, fields, keys = server.database(packing=packing), range(300), itertools.count()
    for key, value in (("times", 1700000000), ("counts", 111), ("long", "x" * 200)):
        load(db, [["HSET", key, i, value] for i in fields])
    db.http("PATCH", "", {"packing": "leaves", limit: 5})
    shortly("the table is full", lambda: db("SET", next(keys), 1) != "OK")
    load(db, [["HSET", key, i, "expired"] for i in fields for key in ("times", "long")])
    load(db, [["HINCRBY", "counts", i, 1] for i in fields])
    assert "OOM" in db("HSET", "counts", *range(1000, 2000))
    db.check()


def test_leaves_follow_a_lower_max_value_bytes(db):
    load(db, [["HSET", "h", *range(1000)], ["ZADD", "z", *range(200)]])
    db.http("PATCH", "", {"max_value_bytes": 60})
    shortly("the limit holds", lambda: db("SET", "a", "x" * 61) != "OK")
    load(db, [["HDEL", "h", 2], ["HSET", "h", "new", 1], ["ZPOPMIN", "z"]])
    db.check()


def test_long_members_come_and_go_cheaply(db):
    load(db, [["ZADD", "z", 9, noise(20)] for _ in range(100)])
    jobs = [["ZADD", "z", 1, noise(size)] for size in (50, 130) * 1000]
    commands = [command for job in jobs for command in (job, ["ZPOPMIN", "z"])]
    assert journal_bytes(db, commands) < 700 * len(commands)


def test_a_large_restore_needs_little_memory(db, small_server):
    db("SADD", "s", *(f"member{i:09}" for i in range(75000)))
    assert small_server.database()("RESTORE", "s", 0, db("DUMP", "s")) == "OK"
