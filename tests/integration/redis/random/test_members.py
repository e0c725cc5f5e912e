# SPDX-License-Identifier: MIT
"""Random members and keys are uniform and independent.

The data is seeded, and the servers' draws are not. So the bounds are so wide that a
fair server fails less than once in a billion runs."""
import random
from collections import Counter

import pytest

DRAWS = 60  # for each member
LENGTHS = {"short": [0], "mixed": [0] * 6 + [20, 100, 200, 600], "long": [130]}
COMMANDS = {
    "set": ("SRANDMEMBER", "SREM", lambda name: ["SADD", "k", name]),
    "hash": ("HRANDFIELD", "HDEL", lambda name: ["HSET", "k", name, 1]),
    "zset": ("ZRANDMEMBER", "ZREM", lambda name: ["ZADD", "k", 1, name]),
}


def unevenness(drawn, members):
    """Pearson's statistic, in standard deviations above that of fair draws."""
    counts, mean, n = Counter(drawn), len(drawn) / len(members), len(members)
    assert set(counts) == set(members)
    return (sum((c - mean) ** 2 for c in counts.values()) / mean - n) / (2 * n) ** 0.5


def names(kind, count=900):
    rng = random.Random(1)
    return [b"%d" % n + b"x" * rng.choice(LENGTHS[kind]) for n in range(count)]


def in_fours(db, draw, count, members):
    return db.pipeline([[draw, "k", count]] * (DRAWS * len(members) // 4))


@pytest.mark.parametrize("packing", ["leaves", "blocks"])
@pytest.mark.parametrize("kind", COMMANDS)
def test_members_after_deletions(database, packing, kind):
    db, (draw, delete, add) = database(packing=packing), COMMANDS[kind]
    for lengths in LENGTHS:
        db.pipeline([["DEL", "k"], *map(add, names(lengths))])
        if kind != "hash":  # this makes blocks
            db("RESTORE", "k", 0, db("DUMP", "k"), "REPLACE")
        page = db(draw[0] + "SCAN", "k", 0, "COUNT", 300)[1]
        gone = page if kind == "set" else page[::2]  # neighbours
        db(delete, "k", *gone)
        members = set(names(lengths)) - set(gone)
        for count in 4, -4:
            hands = in_fours(db, draw, count, members)
            assert unevenness([m for hand in hands for m in hand], members) < 8
            assert len(set(map(frozenset, hands))) > 0.99 * len(hands)
            repeats = sum(len(set(hand)) < 4 for hand in hands)
            assert repeats == 0 if count > 0 else 20 < repeats < 200


def test_a_raffle_is_as_fair_as_that_of_the_peer(database, peer):
    def raffle(db):
        db("SADD", "k", *range(1000))
        first = db("SPOP", "k", 200)
        left = db("SMEMBERS", "k")
        assert sorted(map(int, first + left)) == list(range(1000))
        return unevenness(db.pipeline([["SRANDMEMBER", "k"]] * 100_000), left)

    assert raffle(database()) < min(8, raffle(peer) + 10)


@pytest.mark.parametrize("live", [20, 300])
def test_expired_fields_pass_on_no_chance(database, live):
    db, fields = database(), names("short")
    db.pipeline([["HSET", "k", field, 1] for field in fields])
    db("HPEXPIRE", "k", 1, "FIELDS", len(fields) - live, *fields[live:])
    while db("HLEN", "k") > live:
        pass
    hands = in_fours(db, "HRANDFIELD", -4, fields[:live])
    assert unevenness([m for hand in hands for m in hand], fields[:live]) < 11


@pytest.mark.parametrize("settings", [{}, {"slots": "on", "partitions": 4}])
def test_keys(database, settings):
    db = database(**settings)
    keys = (
        [b"{tag}%d" % n for n in range(200)] + names("short", 20) + [b"", b"k" * 2000]
    )
    assert db("RANDOMKEY") is None
    db.pipeline([["SADD", key, *range(len(key) % 2 * 300 + 1)] for key in keys])
    db.pipeline([["DEL", key] for key in keys[:50]])
    assert unevenness(db.pipeline([["RANDOMKEY"]] * DRAWS * 170), keys[50:]) < 8


def test_pops_from_blocks_fill_no_table(database):
    db = database(packing="blocks", max_bytes="4MiB")
    db.pipeline([["SADD", "all", *range(10_000)], ["SUNIONSTORE", "k", "all"]])
    before, popped = db("MEMORY", "USAGE", "k"), db("SPOP", "k", 200)
    assert db("MEMORY", "USAGE", "k") < 1.1 * before
    assert sorted(map(int, popped + db("SMEMBERS", "k"))) == list(range(10_000))
