# SPDX-License-Identifier: MIT
"""Connections of the Redis protocol on one server: commands that wait, tokens, TLS, and a
shutdown."""
import signal
import socket
import subprocess
import sys

import pytest
import waiting
from world import Error, Server, encode, shortly, wire

# For SLOWLOG, however fast the machine is.
SLOW = "local start = os.clock() while os.clock() < start + 0.02 do end"


@pytest.fixture
def server():
    both = "listen=[127.0.0.1:0, 127.0.0.2:0]"
    one = Server(f"plugins.transport.rest.{both}", f"plugins.transport.grpc.{both}")
    one.client().pipeline([["DEL", "k"], ["PUBLISH", "none", 1]])  # creates the tables
    yield one
    one.show_log()
    if one in Server.running:
        one.stop()


def test_four_of_five_addresses_are_registered(server):
    endpoints = server.send("GET", "/v1/nodes")["nodes"][0]["endpoints"]
    assert [url[:4] for url in endpoints] == ["http", "http", "grpc", "redi"]


def test_commands_that_wait(server):
    waiting.check_all(server.client)


def test_a_unit_publishes_all_or_nothing(server):
    if server.build.endswith("-tsan"):
        return  # 30 MiB may take longer than the leader of the channels waits for them
    r, subscriber = server.client(), server.client()
    subscriber("SUBSCRIBE", "bulk")
    r.pipeline(
        [["MULTI"], ["SET", "undone", 1], *[["PUBLISH", "bulk", b"x" * (31 << 18)]] * 4]
    )
    r.refuses("may publish at most", "EXEC")
    r.gives(0, "EXISTS", "undone")
    r.pipeline([["MULTI"], *[["PUBLISH", "bulk", b"y" * (29 << 18)]] * 4, ["EXEC"]])
    assert all(
        subscriber.read()[2] == b"y" * (29 << 18) for _ in range(4)
    ), "only the second transaction has published"
    gone = server.client()
    gone.pipeline([["MULTI"], *[["PUBLISH", "bulk", i] for i in range(30000)]])
    gone.send("EXEC")
    assert subscriber.read()[2] == b"0", "the first message"
    gone.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
    gone.close()
    assert all(
        subscriber.read()[2] == b"%d" % i for i in range(1, 30000)
    ), "the others follow, though their client has gone"
    subscriber.close()


def test_a_pipeline_shares_its_commits(server):
    r = server.client()
    for commands in (
        [["MULTI"], ["INCR", "n"], ["EXEC"]],
        [["INCR", "n"], ["PUBLISH", "none", 1]],
        [["INCR", "n"], ["PING"]],
        [["WATCH", "n"], ["MULTI"], ["INCR", "n"], ["EXEC"]],
        [["SELECT", 0], ["INCR", "n"]],
        [
            [
                "EVAL",
                "return redis.call('publish', 'none' .. redis.call('incr', 'n'), 1)",
                0,
            ]
        ],
    ):
        before = server.metric("kvs_wal_fsync_seconds_count")
        r.pipeline(commands * 200)
        syncs = server.metric("kvs_wal_fsync_seconds_count") - before
        assert syncs < 50, f"200 times {commands} took {syncs} syncs"


def test_large_replies_keep_their_order(server):
    r, other = server.client(), server.client()
    values = [bytes([65 + i]) * (40000 << i) for i in range(5)]
    r.pipeline([["SET", f"large:{i}", value] for i, value in enumerate(values)])
    r.sock.sendall(
        b"".join(
            encode(["GET", f"large:{i % 5}"]) + encode(["CLIENT", "GETNAME"])
            for i in range(100)
        )
        + encode(["SET", "unread", 1])
    )
    shortly(
        "a client that reads nothing yet has its commands executed",
        lambda: other("GET", "unread") == b"1",
    )
    assert (
        all([r.read(), r.read()] == [values[i % 5], None] for i in range(100))
        and r.read() == "OK"
    ), "a reply is wrong"


def clients(r, *words):
    return [
        dict(field.split("=", 1) for field in line.split())
        for line in r("CLIENT", "LIST", *words).decode().splitlines()
    ]


def test_the_list_has_the_clients_of_all_loops(server):
    r, others = server.client(), [server.client() for _ in range(12)]
    ids = [other("CLIENT", "ID") for other in others]
    others[0].pipeline(
        [["CLIENT", "SETNAME", "queuing"], ["SELECT", 2], ["MULTI"], ["GET", "a"]]
    )
    others[1]("PSUBSCRIBE", "a*")
    others[2].send("BLPOP", "none", 0)
    waiting.blocked(r, 1)
    assert set(ids) < {int(c["id"]) for c in clients(r)}, "a client is missing"

    def shown():
        return sorted(
            (
                int(c["id"]),
                *(c[name] for name in "name flags db psub multi cmd".split()),
            )
            for c in clients(r, "ID", *ids[:3])
        )

    expected = [
        (ids[0], "queuing", "x", "2", "0", "1", "get"),
        (ids[1], "", "P", "0", "1", "-1", "psubscribe"),
        (ids[2], "", "b", "0", "0", "-1", "blpop"),
    ]
    shortly(
        f"the clients are {expected}; at first they were {shown()}",
        lambda: shown() == sorted(expected),
    )
    assert {c["flags"] for c in clients(r, "TYPE", "pubsub")} == {"P"} and clients(
        r, "TYPE", "replica"
    ) == [], "by type"
    r.refuses("Unknown client type", "CLIENT", "LIST", "TYPE", "other")
    r.refuses("WRONGPASS", "AUTH", "somebody", "secret")
    for other in others:
        other.send("CLIENT", "LIST")
        other.close()
    waiting.blocked(r, 0)


def test_a_client_that_left_much_input_takes_nothing(server):
    r = server.client()
    (gone,) = waiting.block(r, server.client, ["BLPOP", "left", 0])
    gone.sock.sendall(encode(["SET", "more", "x" * (1 << 20)]))
    shortly(
        "the server has stopped reading",
        lambda: any(int(c["qbuf"]) >= 1 << 20 for c in clients(r)),
    )
    gone.close()
    r.gives(1, "RPUSH", "left", "job")
    waiting.blocked(r, 0)
    r.gives(1, "LLEN", "left")


def test_clients_do_not_take_it_for_a_cluster(server):
    r = server.client()
    r.refuses("cluster support disabled", "CLUSTER", "NODES")
    assert r("CLUSTER", "SLOTS")[0][:2] == [
        0,
        16383,
    ], "clients in cluster mode find the slots"
    assert b"redis_version:7" in r(
        "EVAL", "return redis.call('info', 'server')", 0
    ), "a script finds the version"
    r.gives("OK", "CONFIG", "SET", "maxmemory-policy", "noeviction")


def test_waiters_of_a_lost_server_hold_nobody_up():
    """They are played by frames over HTTP, which never come back."""
    server = Server(
        "plugins.procedure.redis={pops: {turn_timeout: 100ms}}",
        "plugins.transport.resp.cluster_commands=all",
    )
    r = server.client()
    assert r("CLUSTER", "NODES").endswith(
        b" 0-16383\n"
    ), "this server also tells its nodes"
    r("DEL", "jobs")
    for _ in range(500):
        wire.expect(
            server.ask(
                "POST",
                "/v1/tables/redis-0/procedures/redis/run",
                b"\0\2\1\2\0\0" + encode(["BLPOP", "jobs", 0]),
            ),
            200,
        )
    (waiter,) = waiting.block(r, server.client, ["BLPOP", "jobs", 0])
    r.gives(1, "RPUSH", "jobs", "a")
    assert waiter.read() == [b"jobs", b"a"], "the client that is there gets the job"
    (waiter,) = waiting.block(r, server.client, ["BLPOP", "jobs", 0])
    wire.expect(
        server.ask("POST", "/v1/tables/redis-0/procedures/redis/run", "RPUSH jobs b"),
        200,
    )
    assert waiter.read() == [b"jobs", b"b"], "a push over HTTP wakes it, too"
    server.stop()


def test_waiting_clients_do_not_bring_a_table_back(server):
    r, waiter, subscriber = server.client(), server.client(), server.client()
    subscriber("SUBSCRIBE", "news")
    waiter.gives("OK", "SELECT", 7)
    waiter.gives(0, "DEL", "none")  # creates the table
    waiter.send("BLPOP", "none", 0)
    waiting.blocked(r, 1)
    for table in ("redis-7", "redis-channels"):
        assert (
            server.ask("DELETE", "/v1/tables/" + table).status < 300
        ), "the table is deleted"
    reply = waiter.read()
    assert (
        isinstance(reply, Error) and subscriber.is_closed()
    ), f"the waiting client gets {reply}"
    for table in ("redis-7", "redis-channels"):
        server.send("GET", "/v1/tables/" + table, status=404)


def test_a_shutdown_ends_waiting_clients(server):
    r, waiter, subscriber = server.client(), server.client(), server.client()
    subscriber("SUBSCRIBE", "news")
    waiter.send("BLPOP", "none", 0)
    waiting.blocked(r, 1)
    server.stop()
    assert (
        waiter.is_closed() and subscriber.is_closed() and r.is_closed()
    ), "the connections are closed"


def a_tenant_stays_in_its_database(tenant, admin, tokens):
    tenant("HELLO", 3, "AUTH", "default", tokens["tenant"])
    tenant.gives("OK", "CLIENT", "TRACKING", "ON")
    tenant.gives("OK", "SELECT", 1)
    tenant.gives([], "FUNCTION", "LIST")
    tenant.gives("OK", "FUNCTION", "FLUSH")
    tenant.refuses("not found", "FUNCTION", "DELETE", "secret")
    tenant.gives(None, "GET", "cached")
    admin.pipeline([["SELECT", 1], ["SET", "cached", 1]])
    assert tenant.read() == [b"invalidate", [b"cached"]], "tracking needs database 0"
    for first in (["AUTH", tokens["admin"]], ["PUBLISH", "news", "confidential"]):
        admin.pipeline(
            [["MULTI"], first, ["CLIENT", "ID"], ["EVAL", SLOW, 0], ["EXEC"]]
        )
        seen = str(tenant("SLOWLOG", "GET", -1))
        assert first[-1] not in seen
    tenant.gives("OK", "MONITOR")
    admin.pipeline([["FUNCTION", "DELETE", "secret"], ["GET", "a"]])
    while not (line := tenant.read()).endswith('"GET" "a"'):
        assert "FUNCTION" not in line, "a monitor sees the functions of database 0"
    tenant.close()


def test_tokens_and_tls(tmp_path):
    work = str(tmp_path)

    def kvsd(*words):
        return subprocess.run(
            [sys.argv[2] + "/bin/kvsd", *words, "--file", work + "/tokens"],
            check=True,
            text=True,
            capture_output=True,
        ).stdout.strip()

    subprocess.run(
        [
            "bash",
            "-c",
            '. "$0/tests/lib/pki.sh" && pki_authority "$1" ca && pki_certificate "$1" server ca',
            sys.argv[1],
            work,
        ],
        check=True,
    )
    tokens = {
        role: kvsd(
            "token",
            "new",
            "--name",
            role,
            "--role",
            role,
            "--tables",
            "redis-0,redis-channels",
        )
        for role in ("viewer", "writer", "operator")
    }
    tokens["admin"] = kvsd("token", "new", "--name", "admin", "--role", "admin")
    tokens["mute"] = kvsd(
        "token", "new", "--name", "mute", "--role", "admin", "--tables", "redis-0"
    )
    tokens["tenant"] = kvsd(
        "token", "new", "--name", "tenant", "--role", "writer", "--tables", "redis-1"
    )
    tokens["slow"] = kvsd(
        "token", "new", "--name", "slow", "--role", "writer", "--rate", "2"
    )
    server = Server(
        f"node.access.tokens_file={work}/tokens",
        f"plugins.transport.resp.tls={{certificate: {work}/server.pem, key: {work}/server.key}}",
    )
    context = wire.tls_context(work + "/ca.pem")
    stranger, viewer, writer, operator = (server.client(context) for _ in range(4))

    for command in (
        ["GET", "a"],
        ["PING"],
        ["MULTI"],
        ["HELLO", 3],
        ["NONE"],
        ["SUBSCRIBE", "a"],
        ["FLUSHALL"],
        ["INFO"],
    ):
        stranger.refuses("NOAUTH", *command)
    for _ in range(20):  # also once the server slows this address down
        stranger.refuses("WRONGPASS", "AUTH", "kvs_wrong")
        stranger.refuses("WRONGPASS", "HELLO", 2, "AUTH", "default", "kvs_wrong")
        stranger.refuses("NOAUTH", "PING")
    stranger.sock.sendall(b"*2\r\n$3\r\nGET\r\n$1000000\r\n" + b"x" * 18000)
    assert (
        "unauthenticated" in stranger.read() and stranger.is_closed()
    ), "a stranger may send a large command"

    writer.gives("OK", "AUTH", tokens["writer"])
    writer.refuses("kvsctl tables create redis-0 --partitions 1", "GET", "a")
    operator.gives("OK", "AUTH", "default", tokens["operator"])
    operator.gives("OK", "SET", "a", "x" * 3000000)
    operator.gives(0, "PUBLISH", "news", 1)
    writer.refuses("WRONGPASS", "AUTH", "kvs_wrong")
    writer.gives(b"x" * 3000000, "GETSET", "a", 1)
    writer.gives("OK", "SELECT", 1)
    writer.refuses("NOPERM", "GET", "a")

    admin = server.client(context)
    admin.gives("OK", "AUTH", "somebody", tokens["admin"])
    assert [len(clients(c)) for c in (writer, admin)] == [
        1,
        4,
    ], "only an administrator sees the clients with other tokens"
    replies = operator.pipeline(
        [["MULTI"], ["AUTH", "kvs_wrong"], ["GET", "a"], ["EXEC"]]
    )
    assert (
        replies[-1][0].startswith("WRONGPASS") and replies[-1][1] == b"1"
    ), f"AUTH in a transaction: {replies}"

    mute = server.client(context)
    mute.gives("OK", "AUTH", tokens["mute"])
    mute.refuses(
        "NOPERM",
        "EVAL",
        "redis.call('set', 'a', 2) redis.call('publish', 'news', 1)",
        0,
    )
    mute.gives(
        1,
        "EVAL",
        "redis.pcall('publish', 'news', 1) return redis.call('incr', 'caught')",
        0,
    )
    replies = mute.pipeline(
        [
            ["MULTI"],
            ["SET", "a", 2],
            ["PUBLISH", "news", 1],
            ["EXEC"],
            ["GET", "a"],
            ["PUBLISH", "news", 1],
        ]
    )
    assert [r[:6] for r in replies[3:]] == ["NOPERM", b"1", "NOPERM"]

    admin("SELECT", 1)
    hidden = admin("SCRIPT", "LOAD", SLOW + " return redis.call('set', 'hidden', 1)")
    admin.gives("OK", "EVALSHA", hidden, 0, "unseen")
    mute.refuses("NOSCRIPT", "EVALSHA", hidden, 0)
    mute.refuses("NOPERM", "SLOWLOG", "RESET")
    mute.gives("OK", "SCRIPT", "FLUSH")
    admin("SELECT", 0)
    seen = [
        ["unseen" in str(c("SLOWLOG", "GET", -1)), b"db1:" in c("INFO")]
        for c in (mute, admin)
    ]
    assert seen == [[False, False], [True, True]]
    admin.gives([1], "SCRIPT", "EXISTS", hidden)
    mute.gives(0, "CLIENT", "KILL", "TYPE", "normal")
    mute.refuses(
        "does not exist", "CLIENT", "TRACKING", "ON", "REDIRECT", admin("CLIENT", "ID")
    )
    mute.gives("OK", "MONITOR")
    admin.pipeline(
        [
            ["SELECT", 1],
            ["SET", "secret", 1],
            ["PUBLISH", "secret", 1],
            ["SELECT", 0],
            ["GET", "a"],
        ]
    )
    seen = [mute.read().split("] ")[1] for _ in range(2)]
    assert seen == ['"SELECT" "0"', '"GET" "a"']
    mute.close()
    a_tenant_stays_in_its_database(server.client(context), admin, tokens)

    slow, count = server.client(context), 0
    slow.gives("OK", "AUTH", tokens["slow"])
    # A command beyond the rate waits, and counts once.
    while "token_limited" not in server.log():
        count += 1
        slow.gives(count, "INCR", "limited")
    slow.gives(count + 1, "INCR", "limited")

    viewer("HELLO", 2, "AUTH", "default", tokens["viewer"])
    replies = viewer.pipeline(
        [
            ["GET", "a"],
            ["DEL", "a"],
            ["EVAL", "return redis.call('get', 'a')", 0],
            ["BLPOP", "l", 0],
            ["EVAL", "return redis.pcall('del', 'a')", 0],
            ["PUBLISH", "news", 1],
            ["CONFIG", "SET", "stream-node-max-entries", 1],
        ]
    )
    assert [r[:6] for r in replies] == [b"1", "NOPERM", b"1", *["NOPERM"] * 4]
    subscriber = server.client(context)
    subscriber.pipeline([["AUTH", tokens["viewer"]], ["SUBSCRIBE", "news"]])
    kvsd("token", "delete", "viewer")
    server.signal(signal.SIGHUP)
    shortly("a deleted token is refused", lambda: viewer("GET", "a") != b"1")
    operator("PUBLISH", "news", 1)
    assert subscriber.is_closed(), "a deleted token still gets messages"
    operator.gives("RESET", "RESET")
    operator.refuses("NOAUTH", "GET", "a")
    server.stop()
