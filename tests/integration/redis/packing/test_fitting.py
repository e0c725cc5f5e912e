# SPDX-License-Identifier: MIT
"""kvsctl says before a copy whether the keys will fit."""
import json

import pytest
from harness import shortly
from databases import SHAPES, load


@pytest.mark.parametrize("packing", ["leaves", "blocks"])
@pytest.mark.parametrize("shape", SHAPES)
def test_the_estimate_is_within_a_quarter(server, redis, shape, packing):
    db = server.database(packing=packing)
    load(redis, map(SHAPES[shape], range(2400)))
    words = redis.url, "--db", f"0={db.number}"
    report = json.loads(server.kvsctl("redis", "check", *words, status=None).stdout)
    server.kvsctl("redis", "copy", *words)
    assert 0.8 < report["memory_bytes"] / db.usage() < 1.25


def test_the_stated_cost_of_an_item_is_what_storage_counts(server):
    """MEMORY USAGE adds ITEM_COST to key and value."""

    def counted():
        partition = db.http("GET", "/partitions")["partitions"][0]
        return partition["replica_status"][0].get("memory_bytes", 0)

    db = server.database(first_epoch=125_000_000)  # as after any change of the leader
    load(db, (["SET", f"k{i * 7919 % 20000}", "v" * (i % 30)] for i in range(20000)))
    stated = db.usage()
    shortly("they agree", lambda: 0.93 < stated / (counted() + 1) < 1.07)


def test_a_copy_that_cannot_fit_writes_nothing(small_server, redis, tmp_path):
    def knows_limit():
        nodes = small_server.api("GET", "/v1/nodes")["nodes"]
        return nodes[0].get("memory_limit_bytes")

    kvsctl = small_server.kvsctl
    shortly("the server has reported its limit", knows_limit)
    load(redis, [["SETRANGE", i, 100000, "x"] for i in range(300)] + [["SAVE"]])
    assert "memory_limit" in kvsctl("redis", "check", redis.url, status=None).stderr
    for source in (redis.url, tmp_path / "dump.rdb"):
        assert "memory_limit" in kvsctl("redis", "copy", source, "--dry-run").stderr
        assert "memory_limit" in kvsctl("redis", "copy", source, status=1).stderr
    assert "warning" not in kvsctl("redis", "copy", redis.url, "--match", "?").stderr


def test_max_bytes_counts_too(server, redis):
    db = server.database(max_bytes=100000)
    db("SET", "kept", 1)
    load(redis, map(SHAPES["jobs"], range(1000)))
    words = "redis", "copy", redis.url, "--db", f"0={db.number}", "--replace"
    assert "max_bytes" in server.kvsctl(*words, status=1).stderr
    assert db("KEYS", "*") == [b"kept"]
    assert "OOM" in server.kvsctl(*words, "--no-estimate", status=1).stderr


def test_long_first_members_do_not_stop_a_copy(server, redis):
    db = server.database(max_bytes="16MiB")
    redis("RPUSH", "l", *["x" * 20000] * 10, *range(20000))
    server.kvsctl("redis", "copy", redis.url, "--db", f"0={db.number}")


def test_a_merge_counts_the_keys_that_stay(server, redis):
    db = server.database(max_bytes=100000)
    db("SET", "ours", "x" * 60000)
    redis("SET", "theirs", "x" * 60000)
    words = "redis", "copy", redis.url, "--db", f"0={db.number}", "--dry-run"
    shortly("a warning", lambda: "max_bytes" in server.kvsctl(*words, "--merge").stderr)
    assert "max_bytes" not in server.kvsctl(*words, "--replace").stderr
