# SPDX-License-Identifier: MIT
"""One caller's large values stay its own trouble."""
import contextlib
import json
import socket
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import resp
from crowd import IS_MEASURED, MIB, Sender, http, peak_mib, redis, send_at_once
from harness import until

LIMIT_MIB = 192
RAW = "application/octet-stream"
RESERVED = "kvs_storage_request_bytes"


def ask(server, *request):
    """Returns the status, and the size of the response."""
    sender = send_at_once(server.port, [http(*request)], lambda: None, late_s=0)[0]
    return int(sender.head[9:12]), sender.size


def create(server, name, **more):
    spec = dict(name=name, partitions=1, max_value_bytes=16 * MIB)
    server.must("POST", "/v1/tables", spec | more)


def stall(stack, port, pieces, count):
    """Clients that send these bytes as far as the server takes them, and read nothing."""
    for _ in range(count):
        sender = Sender(port, pieces)
        stack.callback(sender.sock.close)
        with contextlib.suppress(BlockingIOError):
            while sender.rest:
                sender.send()


@pytest.fixture
def server(start):
    with start(1, LIMIT_MIB) as cluster:
        server = cluster.servers[0]
        r = server.redis()
        until("a write", lambda: r("SET", "large", b"x" * 8 * MIB) == "OK")
        assert r("SET", "usual", b"x" * MIB) == "OK"
        yield server
        assert peak_mib(server) < 1.25 * LIMIT_MIB or not IS_MEASURED


def test_unread_replies_keep_out_no_write(server, stack):
    stall(stack, server.ports["resp"], redis(*[("GET", "large")] * 20), 40)
    stall(stack, server.port, http("GET", "/v1/tables/redis-0/items/large"), 40)
    until("they hold memory", lambda: server.metric(RESERVED) > 50 * MIB)
    r = server.redis()
    for size in 100, 100_000, MIB, 8 * MIB:
        assert r("SET", "new", b"y" * size) == "OK"
        assert (
            ask(server, "PUT", "/v1/tables/redis-0/items/new", b"y" * size, RAW)[0]
            == 204
        )
    assert len(r("GET", "usual")) == MIB
    assert len(r("GET", "large")) == 8 * MIB  # those who do not read have to go


def test_unread_replies_do_not_grow_by_turns(server, stack):
    stall(stack, server.ports["resp"], redis(*[("GET", "large")] * 20), 40)
    until("they hold memory", lambda: server.metric(RESERVED) > 50 * MIB)
    for _ in range(20):
        assert server.metric(RESERVED) < 0.8 * LIMIT_MIB * MIB
        time.sleep(0.1)


def read_slowly(sockets, done):
    while not done.wait(0.1):
        for sock in sockets:
            assert sock.recv(32768)


@pytest.mark.parametrize("data_mib, readers", [(120, 2), (0, 6), (0, 8)])
def test_slow_readers_keep_out_no_read(server, stack, data_mib, readers):
    r, done, sockets = server.redis(), threading.Event(), []
    assert r("SET", "largest", b"x" * (16 * MIB - 100)) == "OK"
    for i in range(2 * data_mib):
        assert r("SET", f"filler{i}", b"x" * (MIB // 2)) == "OK"
    reading = stack.enter_context(ThreadPoolExecutor()).submit(
        read_slowly, sockets, done
    )
    stack.callback(done.set)
    for _ in range(readers):
        sock = stack.enter_context(socket.socket())
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        sock.connect(("127.0.0.1", server.ports["resp"]))
        sock.sendall(resp.encode(["GET", "largest"]))
        assert sock.recv(1) == b"$"
        sockets.append(sock)
    assert len(r("GET", "large")) == 8 * MIB
    done.set()
    reading.result()


def test_unread_replies_keep_no_write_out_of_the_buffers(start, stack):
    with start(1, 0, "plugins.transport.resp.buffers_size_max=16MiB") as cluster:
        server, r = cluster.servers[0], cluster.servers[0].redis()
        until("a write", lambda: r("SET", "usual", b"x" * MIB) == "OK")
        stall(stack, server.ports["resp"], redis(*[("GET", "usual")] * 100), 20)
        until("they hold memory", lambda: server.metric(RESERVED) > 16 * MIB)
        assert r("SET", "new", b"y" * MIB) == "OK"


def test_stalled_uploads_give_way(server, stack):
    head, body = http("PUT", "/v1/tables/redis-0/items/new", b"y" * 8 * MIB, RAW)
    stall(stack, server.port, [head, body[:100_000]], 20)
    command = resp.encode(["SET", "new", body])
    stall(stack, server.ports["resp"], [command[:200_000]], 3)
    until("they hold memory", lambda: server.metric(RESERVED) > 30 * MIB)
    assert server.redis()("SET", "new", body) == "OK"


def test_connections_that_are_reset_give_their_memory_back(server):
    command = resp.encode(["SET", "new", b"y" * 900_000])
    r = server.redis()
    clients = r("CLIENT", "LIST").count(b"\n")
    for _ in range(10):
        with socket.create_connection(("127.0.0.1", server.ports["resp"])) as sock:
            sock.setsockopt(
                socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)
            )
            sock.sendall(command[:-100])
    until("they are closed", lambda: r("CLIENT", "LIST").count(b"\n") == clients)
    until("all is released", lambda: server.metric(RESERVED) == 0)


def test_full_server_reads_its_largest_item(start):
    with start(1, 96) as cluster:
        server = cluster.servers[0]
        create(server, "t", partitions=4)
        value = bytes(range(256)) * (16 * MIB // 256)
        until(
            "a put",
            lambda: ask(server, "PUT", "/v1/tables/t/items/a", value, RAW)[0] < 300,
        )
        count = 0
        while (
            ask(server, "PUT", f"/v1/tables/t/items/b{count}", value[:MIB], RAW)[0]
            < 300
        ):
            count += 1
        gets = json.dumps([{"op": "get", "key": "a"}]).encode()
        for request in [
            ("GET", "/v1/tables/t/items/a"),
            ("GET", "/v1/tables/t/items/a?format=envelope"),
            ("GET", "/v1/tables/t/items"),
            ("GET", "/v1/tables/t/changes?after=start&prefix=a"),
            ("POST", "/v1/tables/t/batch/read?max_bytes=67108864", gets),
            ("POST", "/v1/tables/t/backup"),
        ]:
            status, size = ask(server, *request)
            assert status == 200, request
            assert size > 16 * MIB or "changes" in request[1], request
        deletes = [{"op": "delete", "key": f"b{i}"} for i in range(10_000)]
        status, results = server.ask("POST", "/v1/tables/t/batch", deletes)
        assert status == 200
        assert sum(r["status"] == 204 for r in results) == count


def fill(r, mib):
    for i in range(mib * 4):
        until("a write", lambda: r("SET", f"fill{i}", b"x" * (MIB // 4)) == "OK")


def test_nearly_full_server_is_backed_up(start, tmp_path):
    with start(1, 256) as cluster:
        server, value = cluster.servers[0], bytes(range(256)) * (16 * MIB // 256)
        create(server, "t", partitions=8)
        for i in range(4):
            path = f"/v1/tables/t/items/k{i}"
            until("a put", lambda: ask(server, "PUT", path, value, RAW)[0] < 300)
        fill(server.redis(), 136)
        server.kvsctl("backup", tmp_path / "saved", "t")


def test_nearly_full_server_serves_a_long_pipeline(start):
    with start(1, 128) as cluster:
        r, key = cluster.servers[0].redis(), "k" * 100
        fill(r, 95)
        assert r("SET", key, b"x" * 100) == "OK"
        assert set(r.pipeline([("GET", key)] * 250_000)) == {b"x" * 100}


def test_reply_that_can_never_fit_is_refused(start):
    with start(1, 64) as cluster:
        r = cluster.servers[0].redis()
        until("a write", lambda: r("SET", "large", b"x" * 15 * MIB) == "OK")
        for i in range(30):
            assert r("SET", i, b"x" * MIB) == "OK"
        reply = r("MGET", *["large"] * 4)
        assert isinstance(reply, resp.Error) and reply.startswith("OOM")
        assert "raise memory_limit" in reply
        assert len(r("GET", "large")) == 15 * MIB


def test_full_cache_makes_room_for_a_long_value(start):
    with start(1, 256) as cluster:
        create(cluster.servers[0], "redis-0", when_full="evict")
        r = cluster.servers[0].redis()
        for i in range(300):
            until("a write", lambda: r("SET", i, b"x" * MIB) == "OK")
        assert r("SET", "long", b"y" * 40 * MIB) == "OK"
        assert r("STRLEN", "long") == 40 * MIB


@pytest.mark.parametrize("atomic", ["false", "true"])
def test_entries_of_indexes_count_within_a_batch(start, atomic):
    with start(1, 16) as cluster:
        server = cluster.servers[0]
        index = dict(name="tags", type="string,string", path="$.tags[*],$.title")
        create(server, "t", indexes=[index])
        value = {"tags": [str(n) for n in range(60)], "title": "x" * 450}
        puts = [dict(op="put", key=f"{i:<900}", json=value) for i in range(400)]
        status, results = server.ask(
            "POST", f"/v1/tables/t/batch?atomic={atomic}", puts
        )
        assert status == 200
        stored = server.must("GET", "/v1/tables/t/items?count=true")["count"]
        assert stored == sum(r["status"] == 201 for r in results)
        assert 507 in {r["status"] for r in results}
        assert stored == 0 if atomic == "true" else 100 < stored < 16 * 7 / 6 / 0.08


@pytest.mark.parametrize(
    "command",
    [
        ("SET", "new", b"x" * 3 * MIB),
        ("MSET", "a", b"x" * MIB, "b", b"x" * MIB, "c", b"x" * MIB),
        ("RPUSH", "new", *[b"x" * 1000] * 3000),
        ("EVAL", "redis.call('SET', KEYS[1], string.rep('x', 3000000))", 1, "new"),
    ],
    ids=lambda command: command[0],
)
def test_write_larger_than_its_cache_is_refused(server, command):
    create(server, "redis-1", max_bytes=2 * MIB, when_full="evict")
    r, keys = server.redis(), range(200)
    assert r("SELECT", 1) == "OK"
    r.pipeline([("SET", key, "x" * 1000) for key in keys])
    assert "OOM" in r(*command)
    assert r("EXISTS", *keys) == len(keys) == r("DBSIZE")
    rewrites = "for i = 1, 10 do redis.call('SET', KEYS[1], string.rep(i, 300000)) end"
    assert r("EVAL", rewrites, 1, "new") is None


@pytest.mark.parametrize("transports", [("resp",), ("resp", "grpc")], ids="-".join)
def test_hung_server_blocks_no_long_read(start, transports, stack):
    with start(3, 0, transports=transports) as cluster:
        create(cluster.servers[0], "redis-0", replication_factor=3)
        described = cluster.servers[0].must("GET", "/v1/tables/redis-0/partitions")
        name = described["partitions"][0]["leader"]
        leader = next(s for s in cluster.servers if s.name == name)
        healthy, hanging = [s for s in cluster.servers if s is not leader]
        r = leader.redis()
        until("a write", lambda: r("SET", "model", b"m" * 70 * MIB) == "OK")
        assert r("SET", "report", b"r" * 17 * MIB) == "OK"
        first, reader = hanging.redis(), healthy.redis()
        assert first("STRLEN", "model") == 70 * MIB
        with leader.paused():  # so that the reply begins when its reader hangs
            first.send("GET", "model")
            until("it is passed on", lambda: has_unread_bytes(leader))
            stack.enter_context(hanging.paused())
        assert len(reader("GET", "report")) == 17 * MIB
        stack.close()


def has_unread_bytes(server):
    """Whether the request for the model waits in a socket of the server."""
    ports = {f"{port:04X}" for port in server.ports.values()}
    with open("/proc/net/tcp") as table:
        rows = [row.split() for row in table][1:]
    return any(
        r[1].split(":")[1] in ports and int(r[4].split(":")[1], 16) for r in rows
    )
