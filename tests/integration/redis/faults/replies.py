# SPDX-License-Identifier: MIT
"""What replicas remember of replies: enough to repeat any pipeline, no reads, and nothing that has arrived.

    replies.py SOURCE_DIR BUILD_DIR [OLD_SOURCE_DIR OLD_BUILD_DIR]

A relay in front of the leader loses the response to a pipeline that it has committed. With the programs of a release, the metadata server and each
storage server in turn run those, and only the replies are judged."""
import contextlib
import os
import random
import re
import socket
import sys
import tempfile
import threading
from collections.abc import Callable, Sequence

sys.path[:0] = [os.path.join(sys.argv[1], "tests", folder) for folder in ("released", "integration/redis")]
from released import Server, free_port
from world import Client, check, shortly, tags

Tree = Sequence[str]  # source and build
Command = list[object]
OWN, LEADER, THIRD = STORAGE = ["storage-1", "storage-2", "storage-3"]
PAGE, OTHER = (random.Random(seed).randbytes(100_000) for seed in (1, 2))
LIMIT_MIB = 32
MARK = b"lose this"


class MissedError(Exception):
    """The relay has seen no MARK. On a busy machine, a frame may have had its share of time before it comes to that."""


class Relay:
    """Passes bytes on. If `instead` is set, it runs in place of the next output of a write that has the MARK."""

    def __init__(self, to: int) -> None:
        self.to, self.listener = to, socket.create_server(("127.0.0.1", 0))
        self.instead: Callable[[], object] | None = None
        self.lost = b""  # the beginning of that output
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):  # until the listener is shut down
            while True:
                self.connect(self.listener.accept()[0])

    def connect(self, near: socket.socket) -> None:
        with contextlib.suppress(OSError):
            far, is_write = socket.create_connection(("127.0.0.1", self.to)), threading.Event()
            for source, sink in (near, far), (far, near):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self.carry, args=(source, sink, source is far, is_write), daemon=True).start()

    def carry(self, source: socket.socket, sink: socket.socket, is_response: bool, is_write: threading.Event) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 18):
                if not is_response and b" HTTP/1.1\r\n" in data:
                    is_write.set() if b"/procedures.run " in data else is_write.clear()
                if is_response and is_write.is_set() and MARK in data and self.instead:
                    instead, self.instead, self.lost = self.instead, None, data
                    instead()
                    break
                sink.sendall(data)
        for end in source, sink:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


class Cluster:
    def __init__(self, stack: contextlib.ExitStack, old: dict[str, Tree]) -> None:
        folder, raft = stack.enter_context(tempfile.TemporaryDirectory()), f"127.0.0.1:{free_port()}"
        self.metadata = stack.enter_context(Server(
            *old.get("metadata", sys.argv[1:3]), "metadata", folder + "/metadata", f"plugins.consensus.raft.listen={raft}",
            f"plugins.consensus.raft.members=[metadata-1@{raft}]"))
        self.servers: dict[str, Server] = {}
        self.relay = Relay(free_port())
        for name in STORAGE:
            sets = ["node.id=" + name, "node.threads=1", f"plugins.service.storage.metadata=[127.0.0.1:{self.metadata.port}]",
                    f"plugins.service.storage.memory_limit={LIMIT_MIB}MiB", "plugins.persistence.wal.sync=os",
                    "plugins.transport.resp={listen: '127.0.0.1:0', retry_timeout: 1m}", "plugins.procedure.redis.scripts.timeout=1m"]
            if name == LEADER:  # the others do not use gRPC if that has another host
                sets += [f"plugins.transport.rest.advertise=http://127.0.0.1:{self.relay.listener.getsockname()[1]}",
                         "plugins.transport.grpc.listen=127.0.0.2:0"]
            self.servers[name] = stack.enter_context(Server(
                *old.get(name, sys.argv[1:3]), "storage", f"{folder}/{name}", *sets, port=self.relay.to if name == LEADER else None))
        shortly("all servers are active", lambda: self.get("/v1/cluster")["nodes"]["active"] == 3)
        self.metadata.want(200, "PATCH", "/v1/configuration", {"session_timeout": "1m"})  # for a busy machine

    def get(self, path: str) -> dict:
        return self.metadata.ask("GET", path)[2]

    def partitions(self, database: int) -> list[dict]:
        return self.get(f"/v1/tables/redis-{database}/partitions")["partitions"]

    def create(self, database: int, **settings: object) -> Client:
        def is_led() -> bool:
            self.metadata.ask("POST", f"/v1/tables/redis-{database}/elect-preferred")
            return all(p.get("leader") == LEADER and len(p["isr"]) == 3 for p in self.partitions(database))

        self.metadata.want(201, "POST", "/v1/tables", {"name": f"redis-{database}", "partitions": 1, "replication_factor": 3, **settings})
        for p in range(len(self.partitions(database))):
            self.metadata.ask("POST", f"/v1/tables/redis-{database}/partitions/{p}/reassign", {"replicas": [LEADER, THIRD, OWN]})
        shortly(LEADER + " leads", is_led)
        for server in self.servers.values():
            shortly("all servers know that",
                    lambda s=server: s.ask("POST", f"/v1/tables/redis-{database}/procedures/redis/run?partition_key=k", "PING")[1].get("kvs-served-by") == LEADER)
        return self.client(OWN, database)

    def client(self, name: str, database: int) -> Client:
        r = Client(("127.0.0.1", self.servers[name].port_of("resp")))
        r.gives("OK", "SELECT", database)
        return r

    def metric(self, server: str, name: str) -> float:
        return sum(map(float, re.findall(rf"^{name}\S* (\S+)$", self.servers[server].ask("GET", "/metrics")[2], re.MULTILINE)))

    def memory(self, database: int) -> int:
        """Of its largest replica."""
        return max(row["memory_bytes"] for p in self.partitions(database) for row in p["replica_status"])

    def repeats(self, r: Client, commands: list[Command], wanted: list[object], meanwhile: Callable[[], object] = lambda: None,
                at: int = 0) -> None:
        """The frame that executes commands[at] is repeated."""
        self.relay.instead = meanwhile
        replies = r.pipeline([*commands[:at + 1], ["ECHO", MARK], *commands[at + 1:]])
        if self.relay.instead:
            raise MissedError(f"{commands!s:.300} was not repeated")
        check(replies == [*wanted[:at + 1], MARK, *wanted[at + 1:]], f"{commands!s:.300}: {[str(reply)[:60] for reply in replies]}")


def pipelines(c: Cluster, is_mixed: bool) -> None:
    """Each has its first replies again. Only those that cannot be had in another way are written."""
    r, listener = c.create(0), c.client(OWN, 0)
    long_key = b"\xff" * 2000
    r.pipeline([["MSET", "page", PAGE, long_key, PAGE, "small", "s"], ["HSET", "hash", "f", PAGE], ["RPUSH", "list", PAGE],
                ["XADD", "stream", "1-1", "f", PAGE], ["SET", b"z" * 1000 + PAGE.hex().encode(), 1]])
    listener("SUBSCRIBE", "news")
    r.gives(1, "PUBLISH", "news", "first")
    reads: list[tuple[Command, object]] = [
        (["GET", "page"], PAGE), (["GET", long_key], PAGE), (["GETEX", "page"], PAGE), (["HGETALL", "hash"], [b"f", PAGE]),
        (["MGET", "page", "none", "small", "page"], [PAGE, None, b"s", PAGE]), (["SORT", "list", "ALPHA"], [PAGE]),
        (["XREAD", "BLOCK", 0, "STREAMS", "stream", 0], [[b"stream", [[b"1-1", [b"f", PAGE]]]]])]
    before, n = c.metric(THIRD, "kvs_wal_write_bytes_total"), 0
    for read, reply in reads:
        n += 2
        c.repeats(r, [read, ["INCR", "count"], read, ["INCR", "count"], read], [reply, n - 1, reply, n, reply])
    c.repeats(r, [["DEL", "count"], ["KEYS", "zz*"]], [1, [b"z" * 1000 + PAGE.hex().encode()]])
    # The count of a PUBLISH goes behind a reply that has another size by then.
    c.repeats(r, [["MULTI"], ["PUBLISH", "news", "second"], ["EXEC"], ["GET", "page"], ["INCR", "count"], ["PUBLISH", "news", "third"], ["BLPOP", "none", 0.01]],
              ["OK", "QUEUED", [1], PAGE if is_mixed else b"short", 1, 1, None], lambda: is_mixed or c.client(THIRD, 0)("SET", "page", "short"), at=2)
    check([listener.read()[2] for _ in range(3)] == [b"first", b"second", b"third"], "the messages")
    written = c.metric(THIRD, "kvs_wal_write_bytes_total") - before
    check(is_mixed or written < len(PAGE), f"reads have written {written} bytes")

    changes: list[tuple[Command, object]] = [(["SET", "page", OTHER[:9]], "OK"), (["RENAME", "page", "gone"], "OK"), (["FLUSHDB"], "OK"),
                                             (["EVAL", "return redis.call('del', 'page')", 0], 1), (["GETDEL", "page"], PAGE)]
    for change, reply in changes:
        r("SET", "page", PAGE)
        c.repeats(r, [["EXISTS", "none"], ["GET", "page"], ["MGET", "none", "page"], change], [0, PAGE, [None, PAGE], reply])
    atomic: list[tuple[list[Command], list[object]]] = [
        ([["MULTI"], ["GET", "page"], ["EXEC"]], ["OK", "QUEUED", [PAGE]]), ([["EVAL_RO", "return redis.call('get', 'page')", 0]], [PAGE])]
    for commands, replies in atomic:
        r("SET", "page", PAGE)
        c.repeats(r, [["SET", "count", 1], *commands], ["OK", *replies], lambda: PAGE[:20] in c.relay.lost and c.client(THIRD, 0)("DEL", "page"))


def split(c: Cluster) -> None:
    """The reads of a pipeline are found in the partitions that their keys have by then, and those of its shares afterwards."""
    def grow() -> None:
        c.metadata.ask("PATCH", "/v1/tables/redis-1", {"partitions": 2})
        shortly("the split ends", lambda: c.get("/v1/tables/redis-1")["partitions"] == 2)

    r, (a, b) = c.create(1, slots="on"), tags(2)
    r("MSET", a, PAGE, b, OTHER)
    c.repeats(r, [["GET", b], ["MGET", a, b], ["INCR", a + b"count"], ["GET", b]], [OTHER, [PAGE, OTHER], 1, OTHER], grow)
    r = c.create(2, slots="on", partitions=2)
    r.pipeline([["SET", a, PAGE], ["SET", b, OTHER]])
    c.repeats(r, [["EXISTS", b], ["GET", a], ["GET", b], ["INCR", a + b"n"], ["INCR", b + b"n"], ["GET", b]], [1, PAGE, OTHER, 1, 1, OTHER])


def window(c: Cluster, is_mixed: bool) -> None:
    """Commands have run ahead in one partition when the table is split; in the other, large replies have cut the frame short."""
    def grow() -> None:
        c.metadata.ask("PATCH", "/v1/tables/redis-4", {"partitions": 4})
        shortly("the split ends", lambda: c.get("/v1/tables/redis-4")["partitions"] == 4)

    r, listener, (a, _, b, other) = c.create(4, slots="on", partitions=2), c.client(OWN, 0), tags(4)
    script = "redis.call('publish', 'window', KEYS[1]) return 1"
    large = "redis.call('publish', 'window', redis.call('incr', KEYS[1])) local t = {} for i = 1, 45 do t[i] = ARGV[1] end return t"
    r.pipeline([["SET", a, PAGE], ["SET", b, OTHER * 6]])
    listener("SUBSCRIBE", "window")
    c.repeats(r, [["GET", a], ["PUBLISH", "window", "first"], ["GET", b], ["GET", b], ["MGET", a, b, other], ["MSET", a, 1, b, 2, other, 3],
                  ["PUBLISH", "window", "second"], ["DEL", a, other], ["EVAL", script, 1, b], ["MGET", a, b]],
              [PAGE, 1, OTHER * 6, OTHER * 6, [PAGE, OTHER * 6, None], "OK", 1, 2, 1, [None, b"2"]], grow)
    check([listener.read()[2] for _ in range(3)] == [b"first", b"second", b], "the messages")
    if not is_mixed:  # a reply that is too large to be remembered
        r = c.create(5, slots="on", partitions=2)
        r.pipeline([["EVAL", script, 1, key] for key in (a, b)])
        check([listener.read()[2] for _ in range(2)] == [a, b], "the messages")
        c.relay.instead = lambda: None
        replies = r.pipeline([["EVAL", large, 1, a, MARK + PAGE], ["INCR", b]])
        check("outcome unknown" in replies[0] and replies[1] == 1 and listener.is_closed(), f"a message may be lost unnoticed: {replies!s:.300}")


def crowd(c: Cluster) -> None:
    """Replies that would exceed the memory wait for each other, and are freed although their senders stay silent."""
    page, peak = PAGE * 5, 0
    c.create(3)("SET", "page", page)
    clients = [c.client(STORAGE[i % 3], 3) for i in range(LIMIT_MIB * 3)]
    for r in clients:
        r.send("GETEX", "page", "EX", 3600)
    for i, r in enumerate(clients):
        check(r.read() == page, "a GETEX has failed")
        peak = max(peak, c.memory(3) if i % 8 == 0 else 0)
    check(peak < LIMIT_MIB << 20, f"a replica has held {peak} bytes")
    shortly("all replicas have freed the replies", lambda: c.memory(3) < len(page) * 1.5, 50)  # after a minute, they would give up


def failover(c: Cluster) -> None:
    def kill() -> None:
        c.servers[LEADER].kill()
        c.relay.listener.shutdown(socket.SHUT_RDWR)

    r = c.client(OWN, 0)
    r.pipeline([["SET", "page", PAGE], ["DEL", "count"], ["RPUSH", "jobs", OTHER, "second"]])
    c.repeats(r, [["GET", "page"], ["LPOP", "jobs"], ["INCR", "count"], ["GET", "page"]], [PAGE, OTHER, 1, PAGE], kill)
    check(r.pipeline([["LLEN", "jobs"], ["GET", "count"]]) == [1, b"1"], "a command has not run once")


def run(behind: dict[str, Tree], retries: int = 4) -> None:
    try:
        with contextlib.ExitStack() as servers:
            cluster = Cluster(servers, behind)
            pipelines(cluster, bool(behind))
            split(cluster)
            window(cluster, bool(behind))
            if not behind:
                crowd(cluster)
            failover(cluster)
    except MissedError as missed:
        check(retries > 0, str(missed))
        print("again, because", missed)
        run(behind, retries - 1)


for old_ones in [dict.fromkeys([name, "metadata"], sys.argv[3:]) for name in STORAGE] if sys.argv[3:] else [{}]:
    run(old_ones)
print("replies: as expected")
