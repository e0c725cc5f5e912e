# SPDX-License-Identifier: MIT
"""To its clients, a cluster with all its databases is one Redis server."""
import itertools

import pytest
from harness import SmallCluster, until

DATABASES = itertools.count(1)
PATIENT = "plugins.transport.resp.retry_timeout=1m"


@pytest.fixture(scope="module")
def pair(source, build):
    with SmallCluster(2, PATIENT, version=(source, build), transports=["resp"]) as c:
        assert (
            c.servers[0].redis()("CONFIG", "SET", "notify-keyspace-events", "E$")
            == "OK"
        )
        yield c


def connect(server, *commands):
    r = server.redis()
    for command in commands:
        r(*command)
    return r


def listed(admin, name):
    (line,) = [
        x
        for x in admin("CLIENT", "LIST").decode().splitlines()
        if f" name={name} " in x
    ]
    return dict(word.split("=", 1) for word in line.split())


def test_kill_and_unblock_reach_what_list_shows(pair):
    near, far = pair.servers
    admin, spared = near.redis(), connect(far, ("CLIENT", "SETNAME", "spared"))
    for n, (words, reply) in enumerate(
        [
            (lambda c: ["ID", c["id"]], 1),
            (lambda c: [c["addr"]], "OK"),
            (lambda c: ["ADDR", c["addr"], "TYPE", "normal"], 1),
        ]
    ):
        worker = connect(far, ("CLIENT", "SETNAME", f"w{n}"))
        assert admin("CLIENT", "KILL", *words(listed(admin, f"w{n}"))) == reply
        assert f"name=w{n} ".encode() not in admin("CLIENT", "LIST")
        worker.close()
    its_id = listed(admin, "spared")["id"]
    assert b"name=spared" in admin("CLIENT", "LIST", "ID", its_id)
    spared.send("BLPOP", "nothing", 0)
    until("it is unblocked", lambda: admin("CLIENT", "UNBLOCK", its_id) == 1)
    assert spared.read() is None


def test_broadcasts_cover_all_databases(pair):
    near, far = pair.servers
    old = connect(far, ("SELECT", next(DATABASES)), ("SET", "user:0", 0))
    listener = connect(near, ("HELLO", 3))
    assert listener("CLIENT", "TRACKING", "on", "BCAST", "PREFIX", "user:") == "OK"

    def hears(key):
        return any(listener.read()[1] == [key] for _ in range(3))

    old("SET", "user:1", 1)
    assert hears(b"user:1")
    new = connect(far, ("SELECT", next(DATABASES)), ("SET", "other", 0))
    assert listener.read()[1] is None
    new("SET", "user:2", 1)
    assert hears(b"user:2")


@pytest.mark.parametrize("settings", [{}, {"partitions": 4, "slots": "on"}])
def test_a_created_database_notifies_of_its_first_write(pair, settings):
    number, (near, far) = next(DATABASES), pair.servers
    listener = connect(near, ("SUBSCRIBE", f"__keyevent@{number}__:set"))
    pair.create(f"redis-{number}", **{"partitions": 1} | settings)
    writer = connect(far, ("SELECT", number))
    for key in b"a", b"b", b"c", b"d":
        writer("SET", key, 1)
        assert listener.read()[2] == key


def test_a_database_that_only_http_writes_gets_the_setting(pair):
    number, server = next(DATABASES), pair.servers[0]
    pair.create("plain", partitions=1)
    server.must("POST", "/v1/tables/plain/rename", {"name": f"redis-{number}"})
    r = connect(server, ("SELECT", number))
    until("it has the setting", lambda: r("CONFIG", "GET", "notify-keyspace-events")[1])


def test_no_write_hides_a_key_and_flushdb_removes_older_ones(pair):
    number, server = next(DATABASES), pair.servers[0]
    name = f"redis-{number}"
    hidden = [
        {"op": "put", "key": str(n % 2000), "partition_key": f"p{n}", "value": "1"}
        for n in range(3000)
    ]
    pair.create("older", partitions=1)
    server.must("POST", "/v1/tables/older/batch", hidden)
    server.must("POST", "/v1/tables/older/rename", {"name": name})
    r = connect(server, ("SELECT", number), ("SET", "1", "seen"))
    table, scope = "/v1/tables/" + name, {"key": "k", "partition_key": "ann"}
    assert server.ask("PUT", table + "/items/k?partition_key=ann", 1)[0] == 400
    ops = [
        {"op": "add", "by": 1} | scope,
        hidden[0],
        hidden[0] | {"partition_key": "0"},
    ]
    ops.append({"op": "delete", "key": "0", "partition_key": "p0"})
    assert [x["status"] for x in server.must("POST", table + "/batch", ops)] == [
        400,
        400,
        201,
        204,
    ]
    assert (
        server.ask("POST", "/v1/transactions", [hidden[0] | {"table": name}])[0] == 400
    )
    assert (r("FLUSHDB"), r("DBSIZE")) == ("OK", 0)


def test_an_index_has_the_documents_of_long_keys(pair):
    number, server = next(DATABASES), pair.servers[0]
    index = {"name": "state", "type": "string", "path": "/state"}
    pair.create(f"redis-{number}", partitions=1, indexes=[index])
    r = connect(server, ("SELECT", number))
    r("MSET", "x" * 1100, '{"state":"new"}', "y" * 1100, '{"state":7}')
    query = "items", "query", f"redis-{number}", "state"
    assert server.ctl(*query, "--eq", "new", "--count")[1].strip() == "1"
    assert server.ctl(*query, "--left-out")[1].count("key_base64") >= 1
    r("DEL", "x" * 1100)
    assert server.ctl(*query, "--eq", "new", "--count")[1].strip() == "0"
