#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The load from which the compiler learns for the packaged programs: the Redis protocol, HTTP, gRPC, replication and recovery.

    train.py SOURCE_DIR BUILD_DIR [SCALE]

The compiler favours what runs most, so the counts roughly follow what users do. A server writes its counts only when it stops in
good order. Any error ends the training, because it would teach the wrong branch."""
import contextlib
import itertools
import json
import os
import random
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence

SOURCE, BUILD = sys.argv[1:3]
sys.path[:0] = [os.path.join(SOURCE, "tests", folder) for folder in ("lib", "released", "integration/redis/costs")]
import cases
from released import Server, fail, free_port, until
from resp import Client, Error, encode

SCALE = float(sys.argv[3]) if sys.argv[3:] else 1
KEYS, CONNECTIONS, PIPELINE, WAIT_S = 50_000, 32, 64, 120
RESP = ("plugins.transport.resp={listen: '127.0.0.1:0', retry_timeout: 2m}", "plugins.procedure.redis.scripts.timeout=1m",
        "plugins.command.json={}")
# How often each is sent in a pipeline, and alone. # is a random number, and $ a value.
COMMANDS = {"SET k# $": 8, "GET k#": 16, "SET e# $ EX 900": 2, "SET e# $ PX 50": 1, "INCR n#": 2, "MGET k# k# k# k#": 1, "MSET k# $ k# $": 1,
            "EXISTS k#": 1, "EXPIRE k# 900": 1, "DEL k#": 1, "HSET h # $": 3, "HGET h #": 4, "HSET o# name $ visits 1": 2, "HGETALL o#": 2,
            "LPUSH l $": 3, "LRANGE l 0 99": 0.2, "RPOP l": 2, "SADD s #": 2, "SISMEMBER s #": 2, "ZADD z # #": 3, "ZSCORE z #": 1, "ZRANK z #": 1,
            "ZRANGE z 0 99": 0.2, "XADD x MAXLEN ~ 1000 * f $": 1, "XRANGE x - + COUNT 10": 0.5, "PUBLISH news $": 1,
            "EVAL return(redis.call('incr',KEYS[1])) 1 n#": 2}
# Their time follows the size of their data, which is that of cases.py.
LARGE = """HGETALL hash; SMEMBERS set; SUNION set few; ZUNIONSTORE out 2 zset few; SORT list ALPHA; COPY hash copy REPLACE; DUMP zset; KEYS k1*
BITCOUNT text; BITOP AND out text text; BITOP OR out text text; BITOP XOR out text text; BITOP NOT out text; PFADD sketch $i; PFCOUNT sketch"""
JSON = ("GET", "GET $", "GET $.status", "GET .id", "GET $.lines[?(@.price>2)].sku", "GET $..title", 'SET $.status "sent"', "NUMINCRBY $.id 1",
        "ARRAPPEND $.tags 1", 'MERGE $ {"note":"call"}', "DEL $.lines[0]")
chance = random.Random(1)


def scaled(count: float) -> int:
    return max(1, int(count * SCALE))


def value() -> str:
    return chance.randbytes(chance.choice((8, 50, 50, 50, 200))).hex()


def filled(template: str) -> str:
    return "".join(str(chance.randrange(scaled(KEYS))) if c == "#" else value() if c == "$" else c for c in template)


def port_of(server: Server, transport: str) -> int:
    return int(server.endpoints()[transport][0].rsplit(":", 1)[1])


# ---- the Redis protocol ----


def redis_client(server: Server, database: int) -> Client:
    client = Client(("127.0.0.1", port_of(server, "resp")), WAIT_S, None)
    redis_check(client.pipeline([*([("AUTH", server.token)] if server.token else []), ("SELECT", database)]))
    return client


def redis_check(replies: Sequence[object]) -> None:
    if errors := [reply for reply in replies if isinstance(reply, Error)]:
        fail(f"train.py: a command has failed: {errors[0]}")


def redis_rounds(clients: Sequence[Client], commands: Iterator[bytes], depth: int, count: int) -> None:
    """All clients have requests on their way at once, so that they share rounds and commits."""
    for _ in range(max(1, count // (depth * len(clients)))):
        for client in clients:
            client.sock.sendall(b"".join(itertools.islice(commands, depth)))
        redis_check([client.read() for client in clients for _ in range(depth)])


def redis_load(server: Server, database: int, count: int) -> None:
    clients, subscriber, mixed = [redis_client(server, database) for _ in range(CONNECTIONS)], redis_client(server, database), []
    subscriber("SUBSCRIBE", "news")
    for template, weight in COMMANDS.items():
        commands = [encode(filled(template).split()) for _ in range(scaled(weight * count / 2))]
        redis_rounds(clients[:4], itertools.cycle(commands), PIPELINE, scaled(weight * count))
        redis_rounds(clients, itertools.cycle(commands), 1, scaled(weight * count / 3))
        mixed += commands
    chance.shuffle(mixed)
    redis_rounds(clients[:4], itertools.cycle(mixed), PIPELINE, scaled(10 * count))
    redis_rounds(clients[:1], itertools.cycle(mixed), 1, scaled(count))
    for _ in range(scaled(count / 5)):
        redis_check(clients[0].pipeline([("MULTI",), ("INCR", "{t}n"), ("SET", "{t}k", value()), ("EXEC",)]))
    for client in *clients, subscriber:
        client.close()


def redis_others(server: Server, database: int) -> None:
    """The rarer commands run the same code for collections in other ways."""
    client, size, times = redis_client(server, database), 3000, scaled(100)
    redis_check(client.pipeline(cases.filling(size)))
    redis_check(client.pipeline([cases.words_of(case, size, i) for case in cases.listed(LARGE) for i in range(scaled(10))]))
    for case in cases.listed(cases.CASES):
        client.pipeline([cases.words_of(case, size, i) for i in range(times)])  # some run out of members
    client.close()


def json_load(server: Server, database: int) -> None:
    client = redis_client(server, database)
    for i in range(scaled(1000)):
        lines = [{"sku": f"S{n}", "title": value()[:5 + 7 * n], "price": n + 0.5, "gift": n < 2} for n in range(1 + i % 12)]
        text = json.dumps({"id": i, "lines": lines, "status": "paid", "tags": ["tea"], "note": None}, separators=(",", ":") if i % 4 else None)
        redis_check(client.pipeline([["JSON.SET", "order", "$", text], *(["JSON." + name, "order", *rest] for name, *rest in map(str.split, JSON))]))
    client.close()


# ---- HTTP and gRPC ----


def http_rounds(server: Server, request: Callable[[], tuple[str, str, str]], count: int) -> None:
    token = f"Authorization: Bearer {server.token}\r\n" if server.token else ""
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_connection(("127.0.0.1", server.port), WAIT_S)) for _ in range(CONNECTIONS)]
        files = [stack.enter_context(s.makefile("rb")) for s in sockets]
        for _ in range(scaled(count / CONNECTIONS)):
            for s in sockets:
                verb, path, body = request()
                content = f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n" if body else ""
                s.sendall(f"{verb} /v1/tables/web{path} HTTP/1.1\r\nHost: 127.0.0.1\r\n{token}{content}\r\n{body}".encode())
            for file in files:
                status, headers = int(file.readline().split()[1]), dict(line.lower().split(b":", 1) for line in iter(file.readline, b"\r\n"))
                text = file.read(int(headers.get(b"content-length", 0)))
                if status >= 300 and status != 404:
                    fail(f"train.py: a request has failed: {text!r}")


def http_load(server: Server, count: int) -> None:
    def document() -> str:
        return filled('{"rank": #, "text": "$"}')

    def batch() -> str:
        return json.dumps([{"op": "put", "key": filled("k#"), "value": value()} if n % 2 else {"op": "get", "key": filled("k#")} for n in range(50)])

    for weight, verb, path, body in ((0.1, "POST", "/batch", batch), (4, "PUT", "/items/k#", document), (8, "GET", "/items/k#", str),
                                     (0.5, "PUT", "/items/e#?ttl=1s", document), (0.5, "DELETE", "/items/k#", str),
                                     (0.2, "GET", "/items?limit=50&start=k#", str), (0.2, "GET", "/indexes/rank/items?limit=50&from=#", str),
                                     (0.02, "GET", "/changes?after=start&max_bytes=50000", str)):
        http_rounds(server, lambda: (verb, filled(path), body()), int(weight * count))


def library_load(server: Server) -> None:
    """The client library uses gRPC."""
    for options in (["--read", "80", "--clients", "64"], ["--read", "50", "--clients", "4"], ["--read", "50", "--clients", "8", "--batch", "20"]):
        subprocess.run([BUILD + "/bin/kvsctl", "bench", "--endpoint", server.url, "--table", "library", "--seconds", str(scaled(2)), "--warm-up", "0",
                        "--keys", str(scaled(KEYS / 5)), *options],
                       env={**os.environ, "KVS_ENDPOINTS": server.url, "KVS_TOKEN": server.token or ""}, stdout=subprocess.DEVNULL, check=True)
        if SCALE < 1:
            break


# ---- servers ----


def tables_create(server: Server, asked: Server) -> None:
    for table in ({"name": "web", "indexes": [{"name": "rank", "path": "/rank", "type": "number"}]}, {"name": "library"},
                  {"name": "redis-1", "partitions": 8, "slots": "on"}):
        server.want(201, "POST", "/v1/tables", table)
        asked.until_led(str(table["name"]))


def stop(server: Server) -> None:
    if server.stop() != 0:
        fail("train.py: a server has not stopped in good order:\n" + server.log()[-3000:])


def standalone(folder: str) -> None:
    token = subprocess.run([BUILD + "/bin/kvsd", "token", "new", "--file", folder + "/tokens", "--role", "admin"],
                           check=True, text=True, capture_output=True).stdout.strip()
    sets = *RESP, "node.threads=2", "plugins.service.metadata.session_timeout=1m"
    with Server(SOURCE, BUILD, "standalone", folder + "/standalone", *sets) as server:
        tables_create(server, server)
        redis_load(server, 0, 10_000)
        server.snapshot()
        redis_load(server, 1, 2_000)
        redis_others(server, 2)
        json_load(server, 2)
        http_load(server, 5_000)
        library_load(server)
        stop(server)
    with Server(SOURCE, BUILD, "standalone", folder + "/standalone", *sets) as server:
        http_load(server, 200)
        server.stop(signal.SIGKILL)
    with Server(SOURCE, BUILD, "standalone", folder + "/standalone", *sets, f"node.access.tokens_file={folder}/tokens", token=token) as server:
        redis_load(server, 0, 1_000)
        http_load(server, 1_000)
        library_load(server)
        stop(server)


def cluster(folder: str) -> None:
    def is_in_sync() -> bool:
        return all(len(p["isr"]) == 3 for p in metadata.want(200, "GET", "/v1/tables/web/partitions")[1]["partitions"])

    raft = f"127.0.0.1:{free_port()}"
    with contextlib.ExitStack() as stack:
        metadata = stack.enter_context(Server(SOURCE, BUILD, "metadata", folder + "/metadata", f"plugins.consensus.raft.listen={raft}",
                                              f"plugins.consensus.raft.members=[metadata-1@{raft}]", "plugins.service.metadata.session_timeout=1m"))
        first, second, third = (stack.enter_context(Server(SOURCE, BUILD, "storage", f"{folder}/storage-{n}", *RESP, f"node.id=storage-{n}", "node.threads=2",
                                                           f"plugins.service.storage.metadata=[127.0.0.1:{metadata.port}]")) for n in (1, 2, 3))
        until("all servers are active", lambda: metadata.want(200, "GET", "/v1/cluster")[1]["nodes"]["active"] == 3)
        tables_create(metadata, first)
        redis_load(first, 1, 500)
        library_load(first)
        http_load(second, 1_000)
        stop(third)
        http_load(first, 500)
        third.start().wait()
        until("the third server has caught up", is_in_sync)
        for server in first, second, third, metadata:
            stop(server)


with tempfile.TemporaryDirectory() as work:
    standalone(work)
    cluster(work)
