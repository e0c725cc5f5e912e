# SPDX-License-Identifier: MIT
"""No command or script takes a server far beyond its memory_limit, and what frees memory still works there."""
import json
from pathlib import Path

from world import PATIENT, Error, Server, check, shortly, wire

LIMIT, PAGE = 32 << 20, b"x" * 100_000
STORE = "redis.call('expire', 'small', 3600) return redis.call('set', KEYS[1], ARGV[1])"

server = Server(PATIENT, f"plugins.service.storage.memory_limit={LIMIT}")
r = server.client()
r.pipeline([["HSET", "small", "f", PAGE], ["XADD", "jobs", 1, "f", 1], ["XGROUP", "CREATE", "jobs", "g", 0],
            ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "jobs", ">"]])
for i in range(220):
    shortly("there is room", lambda i=i: r("HSET", "large", i, PAGE) == 1)
shortly("a copy that fits is made", lambda: r("COPY", "small", "copy") == 1)
r.refuses("memory_limit", "COPY", "large", "target")
r.refuses("memory_limit", "EVAL", "for i = 1, 300 do redis.call('hset', 'target', i, ARGV[1]) end", 0, PAGE)
r.gives(0, "EXISTS", "target")
r.refuses("memory_limit", "EVAL", "local t = {} for i = 1, 300 do t[i] = ARGV[1] .. i end", 0, PAGE)
r.refuses("memory_limit", "SETRANGE", "target", 15 << 20, "x")

# A batch over HTTP that does not fit stores nothing.
server.send("POST", "/v1/tables", {"name": "plain", "partitions": 2}, 201)
BATCH = json.dumps([{"op": "put", "key": str(i), "value": PAGE.decode()} for i in range(120)])
check(b"memory_limit" in server.ask("POST", "/v1/tables/plain/batch", BATCH, wire.JSON).body, "a batch goes far beyond the limit")
check(server.send("GET", "/v1/tables/plain/items")["items"] == [], "a part of the batch is stored")

# Waiters and subscriptions are in the same account, and leave room for writes.
r.refuses("memory_limit", "BLPOP", *range(150_000), 0)
listener = server.client()
try:
    for i in range(LIMIT // len(PAGE)):
        listener("SUBSCRIBE", b"%d" % i + PAGE)
    check(False, "subscriptions grow beyond the limit")
except ConnectionError:
    shortly("their memory is free again", lambda: r("SET", "again", PAGE) == "OK")


def figures_agree() -> bool:
    """INFO also counts its own buffers."""
    node = server.send("GET", "/v1/nodes")["nodes"][0]
    figures = [(int(r.info("kvs_" + name)), server.metric("kvs_storage_" + name), node.get(name, 0)) for name in ("memory_bytes", "memory_limit_bytes")]
    return all(max(each) - min(each) < len(PAGE) for each in figures)


shortly("INFO, the metrics and the list of servers report the same", figures_agree)

check(any(isinstance(r("EVAL", STORE, 1, i, PAGE), Error) for i in range(LIMIT // len(PAGE))), "scripts overdraw without end")
check(len(r("XREADGROUP", "GROUP", "g", "c", "STREAMS", "jobs", 0)[0][1]) == 1, "a consumer cannot read what it has to finish")
r.gives(1, "XACK", "jobs", "g", 1)
r.gives(1, "HDEL", "large", 0)
r.gives(1, "DEL", "large")
shortly("writes are taken again", lambda: r("SET", "again", PAGE) == "OK")

# What is freed counts for the next command.
shortly("the large hash is gone", lambda: int(r.info("kvs_memory_bytes")) < LIMIT * 3 // 4)
count = next(i for i in range(LIMIT) if r("SET", i, PAGE) != "OK")
r("DEL", *range(count))
r.gives("OK", "SET", "again", PAGE)

while not isinstance(r.pipeline([["XADD", "events", "*", "f", PAGE[:2000]]] * 200)[-1], Error) or r("XLEN", "events") < 5000:
    pass
replies = r.pipeline([["XTRIM", "events", "MAXLEN", 1], ["XADD", "events", "*", "f", PAGE]])
check(not isinstance(replies[1], Error), "what a trim leaves to the cleaner still counts")
server.stop()

# Memory is judged by what was just measured. Each of these writes is large enough to have it measured.
server = Server("node.threads=1", f"plugins.service.storage.memory_limit={LIMIT // 4}")
server.send("POST", "/v1/tables", {"name": "plain", "partitions": 1}, 201)
statuses = [server.ask("PUT", f"/v1/tables/plain/items/{i}", PAGE * 10).status for i in range(10)]
check(statuses == [201] * 9 + [507], f"the ninth write fills the server: {statuses}")
server.stop()

# An index that does not fit waits for room, also after a restart. One that was complete keeps working.
server = Server(PATIENT, "node.threads=2", f"plugins.service.storage.memory_limit={LIMIT // 4}")


def note() -> list[bytes]:
    return [path.read_bytes() for path in Path(server.work).glob("data/**/blobs/indexes")]


shortly("the server notes its indexes", note)
r, TABLE, FIRST_NOTE = server.client(), "/v1/tables/plain", note()
r.pipeline([["SET", "text", PAGE], ["HSET", "small", "f", "long"], ["HSET", "large", "f", PAGE, "g", PAGE]])
server.send("POST", "/v1/tables", {"name": "plain", "partitions": 4, "indexes": [{"name": "n", "type": "number", "path": "/n"}]}, 201)
server.send("POST", TABLE + "/batch", [{"op": "put", "key": f"{i:0200}", "value": json.dumps({"n": i, "all": list(range(40))})} for i in range(2000)])
server.ask("PUT", TABLE + "/items/text", PAGE[:1000])
shortly("the index is noted", lambda: note() != FIRST_NOTE)
server.send("PATCH", TABLE, {"add_indexes": [{"name": "all", "type": "number", "path": "/all"}]})


def query(index: str) -> int:
    return server.ask("GET", f"{TABLE}/indexes/{index}/items?eq=1").status


def check_paused() -> None:
    shortly("the index fills the server", lambda: server.metric("kvs_storage_memory_bytes") > LIMIT // 4 * 17 // 16)
    shortly("the complete index works", lambda: query("n") == 200)
    check(query("all") == 503 and server.metric("kvs_storage_memory_bytes") < LIMIT // 4 * 7 // 6, "the build goes far beyond the limit")


check_paused()
server.stop()
server.start()
check_paused()

# On that full server, values can shrink, and a client can load the script that releases its lock.
r = server.client()
for words in (["SET", "text"], ["HSET", "small", "f"], ["HSET", "large", "f"]):
    r.refuses("memory_limit", *words, PAGE + b"x")
    check(not isinstance(r(*words, "x"), Error), f"{words} of a shorter value is refused")
r.gives(1, "EVALSHA", r("SCRIPT", "LOAD", "return redis.call('del', 'text')"), 0)
statuses = [server.ask("PUT", TABLE + "/items/text", value).status for value in (PAGE[:1001], json.dumps({"n": list(range(40))}), "x")]
check(statuses == [507, 507, 204], f"longer, shorter with more entries, shorter: {statuses}")

server.send("POST", TABLE + "/batch", [{"op": "delete", "key": f"{i:0200}"} for i in range(1700)])
shortly("the build goes on", lambda: query("all") == 200)
check(len(server.send("GET", TABLE + "/indexes/all/items?eq=1&limit=1000")["items"]) == 300, "the index lacks items")
server.stop()
