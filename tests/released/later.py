# SPDX-License-Identifier: MIT
"""Data that releases since 0.3.0 can store: that of Redis, evicting tables, tokens with rates, cursors and an archive."""
import hashlib
import json
import signal
import subprocess
import time
from pathlib import Path
from typing import Any

from released import LISTEN, PATIENT, Client, Server, has_new_defaults, same, until

Json = dict[str, Any]
FILES = ["later", "archive", "tokens", "secret"]
SCRIPT = "return redis.call('hget', KEYS[1], ARGV[1])"
READS = {"string": ["GET"], "hash": ["HGETALL"], "set": ["SMEMBERS"], "list": ["LRANGE", 0, -1],
         "zset": ["ZRANGE", 0, -1, "WITHSCORES"], "stream": ["XRANGE", "-", "+"]}
ITEMS = "/v1/tables/orders/items"


def server_of(source: str, build: str, folder: str, token: str) -> Server:
    return Server(source, build, "standalone", folder + "/later", LISTEN, PATIENT, "plugins.persistence.wal={segment_size: 1MiB, keep_time: 3650d}",
                  f"node.access.tokens_file={folder}/tokens", f"node.access.cluster_secret_file={folder}/secret",
                  f"plugins.service.backup={{to: {folder}/archive, changes_every: 50ms, every: 3650d, keep: 3650d}}", token=token)


def fill_redis(client: Client, mark: str) -> None:
    """Each type packed and spread, under each kind of key."""
    for key in ("plain", "", "\xff\x00", "k" * 1100):
        client("SET", key and key + mark, "\x00\xff text")
    client("SET", "number" + mark, 42, "EXAT", 4000000000)
    for size, key in ((3, "few" + mark), (200, "many" + mark), (140, "\xff" + mark), (140, "l" * 1100 + mark)):
        names = [f"m{i}" for i in range(size)] + (["n" * 600] if size > 3 else [])
        client("HSET", key + "hash", *(word for name in names for word in (name, name[:9] + "!")))
        client("SADD", key + "set", *names)
        client("ZADD", key + "zset", *(word for i, name in enumerate(names) for word in (i * 1.5 - 3, name)))
        client("RPUSH", key + "list", *names)
        client("LINSERT", key + "list", "AFTER", "m1", "between")
        for i, name in enumerate(names):
            client("XADD", key + "stream", f"{i + 1}-1", "field", name)
        client("XDEL", key + "stream", "2-1")
        client("PEXPIREAT", key + "hash", 4000000000000)
    client("SCRIPT", "LOAD", SCRIPT)


def shown_redis(client: Client) -> Json:
    """Keys and contents as digests, to keep the file small."""
    shown = {"script": client("EVALSHA", hashlib.sha1(SCRIPT.encode()).hexdigest(), 1, "many1hash", "m7")}
    for key in (name[1:] for name in client("KEYS", "*")[1:]):
        kind = client("TYPE", key)[1:]
        contents = client(READS[kind][0], key, *READS[kind][1:])
        shown[ascii(key[-16:]) + f" {len(key)}"] = [kind, client("PEXPIRETIME", key), hashlib.sha1(json.dumps(contents).encode()).hexdigest()]
    return shown | {"count": client("DBSIZE")}


def values(server: Server, table: str) -> Json:
    items = server.all(f"/v1/tables/{table}/items")
    return {"count": len(items), "digest": hashlib.sha1(json.dumps(sorted(
        (i.get("key", i.get("key_base64")), i.get("value", i.get("value_base64")), i["content_type"]) for i in items)).encode()).hexdigest()}


def shown(server: Server, kept: Json) -> Json:
    cache = server.want(200, "GET", "/v1/tables/cache")[1]
    changes = server.want(200, "GET", "/v1/tables/orders/changes?after=" + kept["changes"])[1]["changes"]
    return {"redis": shown_redis(Client(server, server.token)),
            "cache": [cache["when_full"], cache["max_items"], values(server, "cache")],
            "tokens": [{k: t.get(k) for k in ("name", "role", "tables", "rate")} for t in server.want(200, "GET", "/v1/tokens")[1]["tokens"]],
            "token works": server.ask("GET", ITEMS + "/o01", headers={"Authorization": "Bearer " + kept["shop"]})[0],
            "pages": [[i["key"] for i in server.want(200, "GET", page)[1]["items"]] for page in kept["pages"]],
            "changes": sorted([c["key"], c["version"]] for c in changes),
            "tables": {table: values(server, table) for table in ("orders", "redis-0")}}


def restored(folder: str, server: Server, table: str, name: str, *more: str) -> Json:
    with open(folder + "/token", "w", encoding="ascii") as file:
        file.write(server.token)
    server.kvsctl("restore", folder + "/archive", f"{table}={name}", "--token-file", folder + "/token", *more)
    return values(server, name)


def fill(server: Server, round_: int) -> None:
    fill_redis(Client(server, server.token), str(round_))
    for i in range(30):
        server.ask("PUT", f"{ITEMS}/o{i:02d}", {"n": i, "round": round_})
        server.want(201, "PUT", f"/v1/tables/cache/items/c{round_}-{i}", "cached")
    server.ask("DELETE", f"{ITEMS}/o{20 + round_}")
    time.sleep(3)  # for the archive and for eviction; only while recording


def record(source: str, build: str, folder: str) -> Json:
    token = subprocess.run([build + "/bin/kvsd", "token", "new", "--name", "root", "--role", "admin", "--file", folder + "/tokens"],
                           check=True, capture_output=True, text=True).stdout.strip()
    with open(folder + "/secret", "w", encoding="ascii") as file:
        file.write("only-for-this-recorded-data-directory\n")
    with server_of(source, build, folder, token) as server:
        server.want(201, "POST", "/v1/tables", {"name": "orders", "partitions": 3, "indexes": [{"name": "n", "type": "number", "path": "/n"}]})
        server.want(201, "POST", "/v1/tables", {"name": "cache", "partitions": 1, "when_full": "evict", "max_items": 20})
        kept = {"root": token, "shop": server.want(201, "POST", "/v1/tokens", {"name": "shop", "role": "writer", "tables": "orders", "rate": 500})[1]["token"]}
        fill(server, 1)
        kept |= {"moment": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 1)), "then": values(server, "orders"),
                 "changes": server.want(200, "GET", "/v1/tables/orders/changes")[1]["next"],
                 "pages": [f"{path}&cursor={server.want(200, 'GET', path)[1]['next']}"
                           for path in (ITEMS + "?limit=7", "/v1/tables/orders/indexes/n/items?limit=7&order=desc")]}
        server.snapshot()
        fill(server, 2)
        kept["shown"] = shown(server, kept)
        server.stop(signal.SIGKILL)
    return kept


def extend(client: Client) -> None:
    """Old members and new ones, which get blocks, are one list or stream."""
    old, new = client("LRANGE", "many1list", 0, -1)[1:], [f"${i}" for i in range(150)]
    for push in ("LPUSH", "RPUSH"):
        client(push, "many1list", *range(150))
    same([client("LINDEX", "many1list", i) for i in range(len(old) + 300)], new[::-1] + old + new, "a list that has grown")
    old = client("XRANGE", "many1stream", "-", "+")[1:]
    added = [["*", client("XADD", "many1stream", "*", "field", i), ["*", "$field", f"${i}"]] for i in range(150)]
    client("XTRIM", "many1stream", "MAXLEN", 300)
    same(client("XRANGE", "many1stream", "-", "+")[1:], (old + added)[-300:], "a stream that has grown")


def look(source: str, build: str, folder: str, kept: Json) -> None:
    level = int(Path(folder, "later/format").read_text(encoding="ascii").split()[1])
    with server_of(source, build, folder, kept["root"]) as server:
        same(shown(server, kept), kept["shown"], "opened")
        has_new_defaults(server)
        for table in ("orders", "redis-0"):
            same(restored(folder, server, table, "again-" + table), kept["shown"]["tables"][table], "restored " + table)
        packing = server.want(200, "GET", "/v1/tables/again-redis-0")[1].get("packing", "blocks")
        if level >= 4:  # 0.3.0 knew no packing, and the archive may not have the upgraded definition yet
            same(packing, "leaves" if level >= 8 else "blocks", "the packing of the restored table")
        same(restored(folder, server, "orders", "earlier", "--at", kept["moment"]), kept["then"], "restored at a moment")
        server.want(200, "PATCH", "/v1/tables/redis-0", {"packing": "blocks"})
        extend(Client(server, server.token))
        for i in range(30):
            server.want(201, "PUT", f"/v1/tables/cache/items/new{i}", "cached")
        until("the cache evicts", lambda: values(server, "cache")["count"] <= 20)
