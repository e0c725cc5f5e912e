# SPDX-License-Identifier: MIT
"""A cache keeps what is used, also if that is only written."""
import random
from collections import OrderedDict

import pytest

ROOM, KEYS, BATCH = 2000, 20_000, 50
# Each replies with 1 for a miss.
USES = {
    "changes": ["INCR"],
    "adds nothing": ["SADD", "a"],
    "fields": ["HINCRBY", "n", 1],
}


def traffic():
    """By Zipf's law. The busiest keys are neighbours."""
    weights = [(n + 1) ** -0.9 for n in range(KEYS)]
    return [
        f"k{n:05}" for n in random.Random(1).choices(range(KEYS), weights, k=60_000)
    ]


def hit_rate(db, name, *words):
    commands, hits = [[name, key, *words] for key in traffic()], 0
    for at in range(0, len(commands), BATCH):
        hits += sum(int(r) != 1 for r in db.pipeline(commands[at : at + BATCH]))
    return hits / len(commands)


def exact_lru(room):
    kept, hits, keys = OrderedDict(), 0, traffic()
    for key in keys:
        hits += kept.pop(key, 0)
        kept[key] = 1
        if len(kept) > room:
            kept.popitem(last=False)
    return hits / len(keys)


@pytest.mark.parametrize("use", USES)
def test_skewed_writes(database, peer, use):
    """The peer is limited by bytes, so each is measured against LRU of its own size."""
    used = int(peer("INFO", "memory").split(b"used_memory:")[1].split()[0])
    peer(
        "CONFIG",
        "SET",
        "maxmemory",
        used + 150 * ROOM,
        "maxmemory-policy",
        "allkeys-lru",
    )
    theirs = hit_rate(peer, *USES[use]) - exact_lru(peer("DBSIZE"))
    db = database(max_items=ROOM, when_full="evict")
    ours = hit_rate(db, *USES[use]) - exact_lru(ROOM)
    print(f"above LRU: {ours:.3f}, and the peer {theirs:.3f}")
    assert ours > max(theirs - 0.03, -0.01)


def test_many_busy_neighbours_stay(database):
    db = database(max_items=ROOM, when_full="evict")
    for turn in range(1, 100):
        assert set(db.pipeline([["INCR", f"n{n}"] for n in range(600)])) == {turn}
        db.pipeline([["SET", f"p{random.random()}", 1] for _ in range(BATCH)])


def test_items_that_are_only_replaced_stay(cluster):
    c = cluster(1, transports=["resp"])
    s = c.servers[0]
    s.start()
    c.create("redis-0", max_items=500, when_full="evict")
    db = s.redis()
    for turn in range(60):
        assert len(db("KEYS", "by-*")) == (2 if turn else 0)
        s.must("PUT", "/v1/tables/redis-0/items/by-http", 1)
        db.pipeline(
            [["SET", "by-set", 1]]
            + [["SET", f"p{random.random()}", 1] for _ in range(BATCH)]
        )
