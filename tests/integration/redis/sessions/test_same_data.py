# SPDX-License-Identifier: MIT
"""Redis clients and HTTP clients get the right data of a database, or an error."""
import random
import urllib.request

import pytest
from harness import SmallCluster, until
from resp import Error


@pytest.fixture(scope="module")
def server(source, build):
    patient = "plugins.transport.resp.retry_timeout=1m"
    with SmallCluster(1, patient, version=(source, build), transports=["resp"]) as c:
        assert c.servers[0].redis()("SET", "first", "1") == "OK"
        yield c.servers[0]


@pytest.mark.parametrize("count", [5, 400])
def test_long_members_are_in_the_order_of_their_bytes(server, count):
    r, chance, key = server.redis(), random.Random(count), f"names{count}"
    beginnings = [b"a" * n for n in (3, *range(498, 513), 600)] + [b"b" * 600] * 9
    names = {
        chance.choice(beginnings) + b"%d" % chance.randrange(999) for _ in range(count)
    }
    names = sorted(names | set(beginnings))
    r("ZADD", key, *[word for name in names for word in (0, name)])
    assert r("ZRANGE", key, 0, -1) == names == r("ZREVRANGE", key, 0, -1)[::-1]
    for _ in range(30):
        a, b = sorted(chance.sample(range(len(names)), 2))
        low, high = b"[" + names[a], b"(" + names[b]
        assert r("ZRANK", key, names[a]) == a
        assert r("ZRANGE", key, a, b) == names[a : b + 1]
        assert r("ZREVRANGE", key, a, b) == names[::-1][a : b + 1]
        assert r("ZRANGEBYLEX", key, low, high) == names[a:b]
        assert r("ZREVRANGEBYLEX", key, high, low) == names[a:b][::-1]
        assert r("ZRANGEBYLEX", key, low, "+", "LIMIT", 17, 2) == names[a + 17 : a + 19]
        assert r("ZLEXCOUNT", key, low, high) == b - a
    assert r("ZPOPMAX", key, 3)[::2] == names[:-4:-1]
    assert r("ZREMRANGEBYRANK", key, 2, len(names) - 7) == len(names) - 8
    assert r("ZRANGE", key, 0, -1) == names[:2] + names[-6:-3]


def test_a_get_never_returns_the_head_of_a_string(server):
    server.redis()("SETRANGE", "model", 17 * 10**6, "x")
    status, said = server.ctl("items", "get", "redis-0", "model")
    assert status != 0 and "procedures/redis/read" in said, said
    _, (result,) = server.ask(
        "POST", "/v1/tables/redis-0/batch", [{"op": "get", "key": "model"}]
    )
    assert result["status"] == 409, result


def test_a_database_refuses_a_ttl(server):
    for words in "create redis-1 --partitions 1", "change redis-0":
        status, said = server.ctl("tables", *words.split(), "--ttl", "10m")
        assert status != 0 and "would ignore 'ttl'" in said, said


def test_the_status_names_a_database_with_a_ttl(server):
    def is_named():
        suggestions = server.must("GET", "/v1/cluster")["suggestions"]
        return any(s["code"] == "ttl_ignored" for s in suggestions)

    server.cluster.create(
        "redis-2", partitions=1, ttl="10m", first_epoch=5
    )  # as in a restore
    until("it is named", is_named)
    assert server.ctl("tables", "change", "redis-2", "--ttl", "none")[0] == 0
    until("it is no longer named", lambda: not is_named())


def run(server, table, partition_key, command):
    path = f"/v1/tables/{table}/procedures/redis/run?partition_key={partition_key}"
    with urllib.request.urlopen(server.url + path, command) as response:
        return response.read()


def test_a_partition_key_hides_no_key(server):
    r = server.redis()
    r("SET", "cart", "v")
    assert run(server, "redis-0", "cart", b"RENAME cart order") == b"+OK\r\n"
    assert r("GET", "order") == b"v"
    assert run(server, "redis-0", "other", b"GET order") == b"$1\r\nv\r\n"


def test_hidden_keys_are_found_and_repaired(server, tmp_path):
    server.cluster.create("plain", partitions=1)
    members = [b"member%03d" % n for n in range(300)]
    for command in (
        b"SET text v",
        b"SET rival hidden",
        b"RPUSH small a",
        b"RPUSH large " + b" ".join(members),
    ):
        run(server, "plain", "k", command)
    assert server.ctl("tables", "rename", "plain", "redis-3")[0] == 0
    r = server.redis()
    r("SELECT", 3), r("SET", "rival", "visible")
    status, said = server.ctl("check", "redis-3", "--keys", "-o", "json")
    assert (status, said.count("do not see it")) == (8, 4), said
    repair = "check", "redis-3", "--keys", "--confirm", "redis-3", "--repair"
    status, said = server.ctl(*repair, str(tmp_path / "first"))
    assert status != 0 and "another key of that name" in said, said
    assert r("RENAME", "rival", "kept") == "OK"
    assert server.ctl(*repair, str(tmp_path / "second"))[0] == 0
    assert r("MGET", "text", "rival", "kept") == [b"v", b"hidden", b"visible"]
    assert (r("LRANGE", "small", 0, -1), r("LRANGE", "large", 0, -1)) == (
        [b"a"],
        members,
    )
    assert server.ctl("check", "redis-3", "--keys")[0] == 0


@pytest.mark.parametrize(
    "size, is_refused", [(16377, False), (16378, True), (2097146, True)]
)
def test_dump_refuses_what_would_crash_a_server(server, size, is_refused):
    r, key = server.redis(), f"orders{size}"
    r("XADD", key, "*", "body", b"z" * size)
    payload = r("DUMP", key)
    assert (isinstance(payload, Error) and key in str(payload)) == is_refused
