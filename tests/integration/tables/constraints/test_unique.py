# SPDX-License-Identifier: MIT
"""U14 to U18: no writer can take a unique value that is in use, also if the index is new."""
import json
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from harness import until
from constrained import MAIL, SEAT, SETTINGS, Table, put, send, servers

c = servers(1, 3)


def mail(key, address, **more):
    return put(key, {"mail": address}, **more)


def seat(key, show, number=None):
    return put(key, {"row": "f", "seat": number}, partition_key=show)


@contextmanager
def repeating(*steps):
    """Calls each step with a rising number, on a thread of its own."""
    over = threading.Event()

    def run(step):
        turn = 0
        while not over.is_set():
            step(turn := turn + 1)

    with ThreadPoolExecutor(len(steps)) as pool:
        jobs = [pool.submit(run, step) for step in steps]
        try:
            yield
        finally:
            over.set()
        for job in jobs:
            job.result()


@pytest.mark.parametrize("partitions", [1, 4])
def test_every_writer_is_refused(c, partitions):
    t = Table(c, partitions=partitions, indexes=[MAIL])
    t.fill(mail("ann", "a"), mail("bob", "b"), mail("x", None), mail("y", None))
    for problem in t.refusals("bob", {"mail": "a"}):
        assert (problem["code"], problem["index"]) == ("duplicate", "mail")
        assert "ann" not in problem["detail"]
    assert t.put("ann", {"mail": "a", "again": True})[0] == 204
    takers = [mail(f"k{i}", "c") for i in range(12)]
    assert t.commit(*takers[:2])[1]["code"] == "duplicate"
    assert sorted(r["status"] for r in t.batch(*takers)) == [201] + [409] * 11


def test_values_are_freed_and_swapped(c):
    t = Table(c, indexes=[MAIL])
    t.fill(mail("ann", "a"), mail("bob", "b"), mail("cy", "c", ttl="1ms"))
    assert t.commit(mail("ann", "b"), mail("bob", "a"))[0] == 200
    t.delete("ann")
    t.patch("bob", {"mail": "z"})
    until("the expiry", lambda: t.get("cy") is None)
    t.fill(*(mail("new" + address, address) for address in "abc"))


def test_partition_key_limits_the_scope(c):
    t = Table(c, indexes=[SEAT], durability="interval")
    t.fill(
        seat("a", "early", 1),
        seat("a", "late", 1),
        seat("b", "late"),
        seat("c", "late"),
    )
    assert t.batch(seat("b", "late", 1.0))[0]["problem"]["index"] == "seat"
    assert t.commit(seat("d", "late", 1))[1]["code"] == "duplicate"
    status, problem = t.server.ask("PATCH", t.path, {"add_indexes": [MAIL]})
    assert status == 400 and "durability" in problem["detail"]


def test_arrays_and_given_values_are_unique(c):
    tags = {"name": "tags", "path": "$.tags[*]", "unique": "table"}
    t = Table(c)
    t.fill(put("a", {"tags": ["p", "q", "q"]}), put("b", {"tags": ["r"]}))
    assert (
        len(t.change(indexes=[tags, {"name": "code", "unique": "table"}])["indexes"])
        == 2
    )
    assert t.put("b", {"tags": ["r", "q"]})[1]["index"] == "tags"
    given = [put(key, {}, indexes={"code": "x"}) for key in "cd"]
    assert sorted(r["status"] for r in t.batch(*given)) == [201, 409]
    assert t.server.ask("PATCH", t.path, {"durability": "interval"})[0] == 400
    status, problem = t.server.ask("PATCH", t.path, {"indexes": [{"name": "code"}]})
    assert status == 400 and "would lose its entries" in problem["detail"]


def test_procedure_cannot_take_a_value(c):
    t = Table(c, partitions=1, indexes=[MAIL])
    t.fill(mail("ann", "a"))

    def redis_set(key, address):
        words = "SET", key, json.dumps({"mail": address})
        command = "*3\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
        return send(t.server, "POST", t.path + "/procedures/redis/run", command)[1]

    assert b"+OK" in redis_set("ann", "a")
    assert b"+OK" not in redis_set("bob", "a")
    assert t.get("bob") is None


def test_new_index_is_refused_over_duplicates(c):
    """The pair lies beyond the first pages of the scan."""
    t = Table(c, indexes=[{"name": "mail", "path": "$.mail"}])
    t.fill(*(mail(f"k{i}", f"m{i:04}") for i in range(4000)), mail("twin", "m3500"))
    before = t.settled()
    after = t.change(indexes=[MAIL], ttl="1h")
    (refusal,) = after.pop("refused_indexes")
    assert after == before
    assert "'k3500'" in refusal["reason"] and "'twin'" in refusal["reason"]
    t.delete("twin")
    assert t.change(indexes=[MAIL])["indexes"][0]["unique"] == "table"
    assert t.put("twin", {"mail": "m0007"})[1]["code"] == "duplicate"


@pytest.mark.parametrize("scope", ["table", "partition_key"])
def test_scan_exempts_missing_members_and_other_partition_keys(c, scope):
    t, index = Table(c), SEAT | {"unique": scope}
    t.fill(*(seat(f"k{i}", "standing") for i in range(900)))
    t.fill(*(seat("k", f"s{i}", i if scope == "table" else 7) for i in range(3000)))
    assert t.change(add_indexes=[index])["indexes"]
    t.change(drop_indexes=["seat"])
    t.fill(seat("twin", "s7", 7))
    reason = t.change(add_indexes=[index])["refused_indexes"][0]["reason"]
    assert (
        "'k' (partition key 's7')" in reason and "'twin' (partition key 's7')" in reason
    )


def test_value_that_moves_during_the_scan_is_no_duplicate(c):
    t = Table(c, indexes=[MAIL])

    def mover(name):
        def step(turn):
            gone, new = f"{name}{(turn - 1) % 2}", f"{name}{turn % 2}"
            assert t.commit({"op": "delete", "key": gone}, mail(new, name))[0] == 200

        return step

    with repeating(*map(mover, "abcdef")):
        for _ in range(3):
            assert "duplicates" not in t.change(scan_indexes=True)


def test_duplicates_that_never_rest_are_found(c):
    t = Table(c)
    t.fill(mail("ann", "a"), mail("bob", "a"))
    with repeating(
        lambda n: t.patch("ann", {"n": n}), lambda n: t.patch("bob", {"n": n})
    ):
        assert t.change(add_indexes=[MAIL])["indexes"] == []


def test_index_that_is_added_during_writes_leaves_no_duplicates(c):
    """The writers begin to collide as soon as the table has the index, at any stage."""
    t = Table(c)

    def writer(name):
        def step(turn):
            if t.server.must("GET", t.path).get("scan") or stays.is_set():
                t.put(f"{name}{turn % 50}", {"mail": f"m{turn % 7}"})

        return step

    stays = threading.Event()
    with repeating(*map(writer, "abc")):
        after = t.change(add_indexes=[MAIL])
        stays.set()
        until("a write", lambda: t.server.must("GET", t.path + "/items")["items"])
    items = t.server.must("GET", t.path + "/items?limit=1000")["items"]
    most = max(Counter(item["value"] for item in items).values())
    assert most == 1 if after["indexes"] else most > 1


def test_kvsctl_makes_indexes_unique(c):
    s, name = c.any(), f"by-kvsctl-{len(c.servers)}"
    words = "--index", "seat:number:/seat", "--unique", "seat:partition_key"
    assert (
        s.ctl("tables", "create", name, *words, "--index", "mail:string:/mail")[0] == 0
    )
    assert s.ctl("tables", "create", "other", "--unique", "mail")[0] == 2
    t = Table(c, name)
    c.wait_for_all("knows it", lambda x: x.ask("GET", t.path + "/items")[0] == 200)
    t.fill(
        put("ann", {"mail": "a", "nick": "n"}), put("bob", {"mail": "a", "nick": "n"})
    )
    nick = "--add-index", "nick:string:/nick", "--unique", "nick"
    for words in ("--unique", "mail"), nick:
        status, said = s.ctl("tables", "change", name, *words)
        assert status == 1 and "'ann'" in said and "'bob'" in said, said
    t.delete("bob")
    assert s.ctl("tables", "change", name, "--unique", "mail", *nick)[0] == 0
    shown = s.ctl("tables", "show", name, "-o", "table")[1]
    assert "/mail, unique\n" in shown and "/seat, unique in each partition key" in shown


def test_retry_of_a_batch_keeps_its_order_after_a_partition_was_away(cluster):
    c = cluster(3, *SETTINGS)
    here, _, away = c.servers
    for server in c.servers:
        server.start()
    c.wait_level()
    until("all are known", lambda: len(here.must("GET", "/v1/nodes")["nodes"]) == 3)
    t = Table(c, partitions=6, replication_factor=1, indexes=[MAIL])
    c.wait_whole()
    keys = [f"k{n}" for n in range(20)]
    batch = [o for k in keys for o in (mail(k, k), {"op": "delete", "key": k})]
    away.stop()
    once = {"Idempotency-Key": "once"}
    _, results = here.ask("POST", t.path + "/batch", batch, once)
    assert {result["status"] for result in results} == {503}
    away.start()
    _, results = t.ask("POST", t.path + "/batch", batch, once="once")
    assert [result["status"] for result in results] == [201, 204] * len(keys)


def test_many_values_in_many_partitions_fit_into_little_memory(cluster):
    c = cluster(1, *SETTINGS, "plugins.service.storage.memory_limit=128MiB")
    c.servers[0].start()
    c.wait_level()
    t = Table(c, partitions=128, indexes=[MAIL])
    puts = [mail(f"k{n}", f"{n:0200}") for n in range(5000)]
    _, results = t.ask("POST", t.path + "/batch?atomic=true", puts)
    assert {result["status"] for result in results} == {201}
