# SPDX-License-Identifier: MIT
"""A transaction keeps one draft of a document, and each version is checked once."""
import json
import random

import pytest
import resp
from places import Server

LONG = json.dumps({"n": 0, "list": [], "pad": "x" * 3000}, separators=",:")
SCRIPT = (
    "for _, words in ipairs(cjson.decode(ARGV[1])) do redis.pcall(unpack(words)) end"
)


def transaction(db, commands):
    return db.pipeline([["MULTI"], *commands, ["EXEC"]])[-1]


def any_command(rng):
    k, other = rng.sample(["a", "b", "", "k" * 1100], 2)
    usual = [
        ["JSON.NUMINCRBY", k, "$.n", "1"],
        ["JSON.ARRAPPEND", k, "$.list", str(rng.random())],
        ["JSON.ARRPOP", k, "$.list"],
        ["JSON.SET", k, "$", LONG, "NX"],
        ["JSON.SET", k, "$.pad", json.dumps("y" * rng.randrange(6000))],
        ["JSON.MSET", k, "$.n", "5", other, "$.n", "6"],
        ["JSON.MGET", k, other, "$"],
    ]
    rare = [[name, k] for name in ("GET", "DEL", "JSON.DEL", "STRLEN", "PERSIST")] + [
        ["APPEND", k, rng.choice(" }")],
        ["SETRANGE", k, "0", rng.choice("{[")],
        ["SET", k, LONG[: rng.choice([2500, 9000])]],
        ["EXPIREAT", k, rng.choice(["1", "4000000000"])],
        ["RENAME", k, other],
        ["COPY", k, other, "REPLACE"],
    ]
    return rng.choice(usual * 6 + rare)


@pytest.mark.parametrize("seed", range(3))
def test_commands_do_together_what_they_do_alone(server, seed):
    def state(db):
        reads = "GET", "JSON.GET", "EXPIRETIME"
        documents = db("SCAN", 0, "TYPE", "ReJSON-RL")
        return documents, [(k, db(name, k)) for k in db("KEYS", "*") for name in reads]

    rng, (alone, queued, scripted) = random.Random(seed), [
        server.database() for _ in "123"
    ]
    for _ in range(30):
        commands = [any_command(rng) for _ in range(40)]
        assert transaction(queued, commands) == alone.pipeline(commands)
        assert scripted("EVAL", SCRIPT, 0, json.dumps(commands)) is None
        assert state(alone) == state(queued) == state(scripted)


@pytest.mark.parametrize("change", ["APPEND k }", "SETBIT k 1 0", "SET k { KEEPTTL"])
@pytest.mark.parametrize("run", [transaction, resp.Client.pipeline])
def test_a_changed_document_is_checked_again(db, change, run):
    writes = [["JSON.SET", "k", "$", LONG]] * 3
    last = run(db, [*writes, change.split(), ["JSON.GET", "k"]])[-1]
    assert last.startswith("WRONGTYPE") and db("JSON.GET", "k") == last


def test_an_undone_write_approves_no_other(server):
    db = server.database(max_value_bytes="4KiB")
    for _ in range(20):
        undone = [["JSON.SET", "k", "$", LONG], ["SET", "large", "x" * 5000]]
        assert isinstance(transaction(db, undone), resp.Error)
        headers = [("Content-Type", "text/plain")]
        server.ask("PUT", db.path + "/items/k", "[" + LONG[1:], headers)
        assert db("JSON.GET", "k").startswith("WRONGTYPE")
        db("DEL", "k")


def test_many_changes_need_the_room_of_few(source, build):
    s = Server(source, build, "plugins.service.storage.memory_limit=32MiB")
    db, add = s.database(), ["JSON.ARRAPPEND", "k", "$.list", "1"]
    db("JSON.SET", "k", "$", json.dumps({"list": [], "pad": "x" * 300_000}))
    assert transaction(db, [add] * 300)[-1] == [300]
    assert db("EVAL", SCRIPT, 0, json.dumps([add] * 300)) is None
    assert transaction(db, [["JSON.ARRPOP", "k", "$.list"]] * 500)[-1] == [b"1"]
    assert db("JSON.ARRLEN", "k", "$.list") == [100]
    lists = [[n] * (n % 7 * 300) for n in range(100)] * 3
    words = [["k", f"$.list[{n % 100}]", json.dumps(v)] for n, v in enumerate(lists)]
    assert db("JSON.MSET", *sum(words, []), "k", "$.list[99][0]", "7") == "OK"
    lists[99] = [7, *lists[99][1:]]
    assert json.loads(db("JSON.GET", "k", "$.list")) == [lists[:100]]
    s.stop()


def test_a_full_table_takes_drafts_that_shrink(server):
    db = server.database(max_bytes="16KiB")
    db("JSON.SET", "k", "$", json.dumps(["x" * 1000] * 15))
    pop, add = ["JSON.ARRPOP", "k"], ["JSON.ARRAPPEND", "k", ".", f'"{"x" * 1000}"']
    assert "OOM" in transaction(db, [pop, pop] + [add] * 9)
    assert transaction(db, [pop] * 5 + [["JSON.ARRLEN", "k"]])[-1] == 10


def test_a_full_table_has_the_room_that_a_draft_has_freed(server):
    db, element = server.database(max_bytes="16KiB"), json.dumps("x" * 1000)
    for key, count in ("a", 12), ("b", 4):
        db("JSON.SET", key, "$", f"[{','.join([element] * count)}]")
    move = [["JSON.ARRPOP", "a"], ["JSON.ARRAPPEND", "b", ".", element]]
    assert transaction(db, move * 5)[-1] == 9
    assert (
        transaction(db, [["JSON.ARRPOP", "b"]] * 5 + [["SET", "c", "x" * 4000]])[-1]
        == "OK"
    )
    same = ["JSON.SET", "a", "$[0]", element]
    grow = ["JSON.ARRAPPEND", "a", ".", *[element] * 5]
    for count in 11, 15:  # after a pop, a script may go on
        assert db("EVAL", SCRIPT, 0, json.dumps([same, same, move[0], grow])) is None
        assert db("JSON.ARRLEN", "a") == count
