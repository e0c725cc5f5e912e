# SPDX-License-Identifier: MIT
"""Answers stay complete and right, whatever happens to the servers and tables."""
import signal
import subprocess

import pytest
import resp
from harness import kvsctl, until
from searching import SLOTS, cluster_of, must, refused, search

INDEX = "FT.CREATE i PREFIX 1 k: SCHEMA kind TAG n NUMERIC text TEXT"
INCOMPLETE = "search_index_incomplete"


def fill(r, numbers, word_count=1):
    def words(n):
        return " ".join(f"w{n}x{i}" for i in range(word_count))

    hashes = [
        ("HSET", f"k:{n}", "kind", n % 3, "n", n, "text", words(n)) for n in numbers
    ]
    assert r.pipeline(hashes) == [3] * len(hashes)


def found(r):
    """The numbers of the keys of one kind."""
    options = "NOCONTENT", "SORTBY", "n", "LIMIT", 0, 10000
    return [int(key[2:]) for key in search(r, "i", "@kind:{1}", *options)[1:]]


def index_size(server):
    return server.metric("kvs_memory_bytes", 'tag="command.search"')


def is_in_sync(c):
    return all(len(p["isr"]) == 3 for p in c.partitions("redis-0"))


def reported_bytes(server):
    return server.must("GET", "/v1/nodes")["nodes"][0].get("memory_bytes", 0)


def test_a_full_server_gives_up_its_index_before_it_refuses_writes(source, build):
    def is_incomplete():
        return INCOMPLETE in {code for _, code in server.reasons()}

    limit = "plugins.service.storage.memory_limit=48MiB"
    with cluster_of(source, build, 1, limit) as c:
        server, wanted = c.servers[0], list(range(1, 3000, 3))
        r = server.redis()
        must(r, INDEX)
        fill(r, range(3000), word_count=50)
        assert found(r) == wanted and index_size(server) > 8_000_000
        # So much fits only in the place of the index.
        for n in range(400):
            assert r("SET", f"ballast:{n}", "x" * 100_000) == "OK"
        until("the status tells of it", is_incomplete)
        until("the index has shrunk", lambda: index_size(server) < 8_000_000)
        assert found(r) == wanted
        r.pipeline([("DEL", f"ballast:{n}") for n in range(400)])
        until("the index is complete again", lambda: not is_incomplete())
        assert index_size(server) > 8_000_000 and found(r) == wanted
        must(r, "FT.DROPINDEX i")
        until("its memory is free", lambda: index_size(server) == 0)
        must(r, INDEX)
        assert found(r) == wanted and index_size(server) > 0
        must(r, "FLUSHDB")
        until("the closed state is free", lambda: index_size(server) == 0)


@pytest.mark.parametrize("need", ["split", "restore", "SET"])
def test_an_index_gives_way_to_what_needs_its_room(source, build, tmp_path, need):
    """The index fills most of the server, but stays below where it would shrink unasked."""
    limit = "plugins.service.storage.memory_limit=64MiB"
    with cluster_of(source, build, 1, limit) as c:
        c.create("redis-0", **SLOTS, max_value_bytes=16 << 20)
        server, count = c.servers[0], 0
        r = server.redis()
        must(r, INDEX)
        while index_size(server) < 50 << 20:
            fill(r, range(count, count := count + 200), word_count=50)
            must(r, "FT.INFO i")
        until("the planner knows", lambda: reported_bytes(server) > 54 << 20)
        if need == "split":
            kvsctl(server, "tables", "change", "redis-0", "--partitions", "8")
            until("the split", lambda: len(c.partitions("redis-0")) == 8)
        elif need == "restore":
            kvsctl(server, "backup", str(tmp_path / "backup"), "redis-0")
            kvsctl(server, "restore", str(tmp_path / "backup"), "redis-0", "--replace")
        else:
            assert r("SET", "large", "x" * (15 << 20)) == "OK"
        assert found(r) == list(range(1, count, 3))


def test_empty_indexes_take_little_memory(source, build):
    with cluster_of(source, build, 1) as c:
        c.create("redis-0", **SLOTS)
        r = c.servers[0].redis()
        for n in range(100):
            must(
                r, f"FT.CREATE i{n} PREFIX 1 k{n}: SCHEMA kind TAG n NUMERIC text TEXT"
            )
        assert index_size(c.servers[0]) / 100 / SLOTS["partitions"] < 700


def test_a_search_reads_only_the_documents_of_its_page(source, build):
    """The skipped ones would exceed the 64 MiB that a reply may have."""
    with cluster_of(source, build, 1) as c:
        c.create("redis-0", **SLOTS)
        r = c.servers[0].redis()
        must(r, "FT.CREATE i SCHEMA n NUMERIC")
        r.pipeline([("HSET", n, "n", n, "text", "x" * 1000) for n in range(800)])
        returned = "RETURN", 100, *["text"] * 100
        reply = search(r, "i", "*", "SORTBY", "n", "LIMIT", 798, 10, *returned)
        assert reply[1::2] == [b"798", b"799"] and len(reply[2]) == 200


@pytest.mark.parametrize("table", [{}, SLOTS], ids=["one", "slots"])
def test_a_new_leader_builds_its_index_unasked(source, build, table):
    with cluster_of(source, build, 1) as c:
        c.create("redis-0", **table)
        server = c.servers[0]
        r = server.redis()
        must(r, INDEX)
        fill(r, range(2000))
        must(r, "FT.INFO i")
        whole = index_size(server)
        server.stop()
        server.start()
        server.must("GET", "/readyz")
        until("the index is built", lambda: index_size(server) > 0.9 * whole)


def test_the_successor_of_any_leader_builds_its_index_unasked(source, build):
    def size_of(servers):
        return sum(index_size(server) for server in servers)

    with cluster_of(source, build, 3) as c:
        c.create("redis-0", **SLOTS)
        until("all are in sync", lambda: is_in_sync(c))
        first = c.leader("redis-0")
        r = first.redis()
        must(r, INDEX)
        fill(r, range(2000))
        must(r, "FT.INFO i")
        whole = size_of(c.servers)
        victim = next(s for s in c.servers if s is not first and index_size(s) > 0)
        victim.stop(signal.SIGKILL)
        others = [server for server in c.servers if server is not victim]
        until("the index is built", lambda: size_of(others) > 0.95 * whole)


def test_evicted_keys_leave_the_index_and_it_stays(source, build):
    with cluster_of(source, build, 1) as c:
        c.create("redis-0", max_items=300, when_full="evict", partitions=1)
        r = c.servers[0].redis()
        must(r, INDEX)
        for first in range(0, 1500, 100):
            fill(r, range(first, first + 100))
            assert isinstance(r("FT.SEARCH", "i", "*"), list)
        until("the table is within its limit", lambda: r("DBSIZE") <= 300)
        left = sorted(int(key[2:]) for key in r("KEYS", "*"))
        assert found(r) == [n for n in left if n % 3 == 1] != []


def test_indexes_travel_with_backups_and_exports(source, build, tmp_path):
    with cluster_of(source, build, 1) as c:
        c.create("redis-0", **SLOTS)
        server, wanted = c.servers[0], list(range(1, 300, 3))
        r = server.redis()
        must(r, INDEX)
        fill(r, range(300))
        kvsctl(server, "backup", str(tmp_path / "backup"), "redis-0")
        lines = server.kvsctl("export", "redis-0", text=True).stdout
        fill(r, range(300, 400))
        assert len(found(r)) > len(wanted)
        kvsctl(server, "restore", str(tmp_path / "backup"), "redis-0", "--replace")
        until("the former keys", lambda: r("DBSIZE") == 300)
        assert found(r) == wanted

        must(r, "FLUSHDB")
        assert refused(r("FT.SEARCH", "i", "*"), "No such index")
        assert server.ctl("import", "redis-0", lines=lines)[0] == 0
        assert found(r) == wanted


def test_answers_are_right_or_errors_through_a_failover_and_a_split(source, build):
    def is_answered():
        reply = r("FT.SEARCH", "i", "@kind:{1}", "LIMIT", 0, 0)
        assert isinstance(reply, resp.Error) or reply == [len(wanted)]
        page = r(
            "FT.SEARCH", "i", "w1x0 | w7x0 | w4x0", "RETURN", 1, "n", "LIMIT", 1, 1
        )
        assert isinstance(page, resp.Error) or page == [3, b"k:4", [b"n", b"4"]]
        return isinstance(reply, list) and isinstance(page, list)

    with cluster_of(source, build, 3) as c:
        c.create("redis-0", **SLOTS)
        until("all are in sync", lambda: is_in_sync(c))
        leader, wanted = c.leader("redis-0"), list(range(1, 6000, 3))
        other = next(s for s in c.servers if s is not leader)
        r = other.redis()
        must(r, INDEX)
        fill(r, range(6000))
        assert is_answered()
        leader.stop(signal.SIGKILL)
        until("an answer", is_answered)
        must(r, f"DEL k:{wanted.pop()}")
        leader.start()
        until("all are in sync", lambda: is_in_sync(c))
        kvsctl(other, "tables", "change", "redis-0", "--partitions", "8")
        until("the split", lambda: is_answered() and len(c.partitions("redis-0")) == 8)
        assert found(r) == wanted
        must(r, "FT.DROPINDEX i DD")
        assert r("DBSIZE") == 0


def test_a_token_that_may_not_flush_cannot_delete_documents(source, build, tmp_path):
    def token(name, *words):
        new = [build / "bin/kvsd", "token", "new", "--file", file, "--name", name]
        new += ["--role", "admin", *words]
        return subprocess.check_output(new, text=True).strip()

    file = tmp_path / "tokens"
    admin = token("admin")
    limited = token("a", "--deny", "flushdb"), token("b", "--deny", "@dangerous")
    with cluster_of(source, build, 1, f"node.access.tokens_file={file}") as c:
        r = c.servers[0].redis(admin)
        fill(r, range(3))
        for one in limited:
            assert r("AUTH", one) == "OK"
            must(r, INDEX)
            assert refused(r("ft.DropIndex", "i", "Dd"), "NOPERM")
            assert r("FT.DROPINDEX", "i") == "OK" and r("DBSIZE") == 3
            must(r, INDEX)
            assert r("FT.DROPINDEX", "i", "") == "OK" and r("DBSIZE") == 3  # redis-py
        assert r("AUTH", admin) == "OK"
        must(r, INDEX)
        assert r("FT.DROPINDEX", "i", "DD") == "OK" and r("DBSIZE") == 0
