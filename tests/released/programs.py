# SPDX-License-Identifier: MIT
"""What programs see on the data directory of a release: with limited tokens, and in the change stream of Redis."""
import base64
import collections
import json
import tarfile
from pathlib import Path
from typing import Any

import later
import replies
from released import Client, Server, cases, until

Json = dict[str, Any]
ON_RECORDED_DATA = True
# Role, tables, and the database that the program uses.
TOKENS = [("viewer", "redis-1", 1), ("writer", "redis-1", 1), ("operator", "redis-0", 0), ("writer", "redis-*", 1)]
# Commands that may reach beyond one database.
BEYOND = [
    ["PUBLISH", "news", "text"], ["PUBSUB", "CHANNELS"],
    ["EVAL", "redis.pcall('publish', 'news', 1) return redis.call('incr', KEYS[1])", 1, "counter"],
    ["SCRIPT", "LOAD", "return 1"], ["FUNCTION", "LIST"], ["FUNCTION", "FLUSH"], ["CONFIG", "GET", "databases"],
    ["SELECT", 2], ["GET", "key"], ["SUBSCRIBE", "news"],
]


def writes(size: int) -> list[list[object]]:
    names = [f"m{i}" for i in range(size)]
    pairs = [word for name in names for word in (1, name)]
    return [["SET", "string", "x" * size], ["EXPIREAT", "string", 4000000000], ["RENAME", "string", "renamed"], ["DEL", "renamed"],
            ["HSET", f"hash{size}", *reversed(pairs)], ["HDEL", f"hash{size}", "m1"],
            ["SADD", f"set{size}", *names], ["SREM", f"set{size}", "m1"],
            ["ZADD", f"zset{size}", *pairs], ["ZINCRBY", f"zset{size}", 1, "m1"],
            ["RPUSH", f"list{size}", *names], ["LPOP", f"list{size}"],
            *(["XADD", f"stream{size}", f"{i + 1}-0", "field", i] for i in range(size)), ["XDEL", f"stream{size}", "1-0"]]


def kind_of(change: Json) -> str:
    """The key of a member has a random id, so only its marks count."""
    key = base64.b64decode(change["key_base64"]) if "key_base64" in change else change["key"].encode()
    return f"{change['kind']} {key[:2] + key[10:11] if key[0] == 0xFF else key!r} {change.get('content_type', '')}".strip()


def changes(server: Server) -> Json:
    """How many changes of each kind a follower gets for each command."""
    path, client = "/v1/tables/redis-0/changes", Client(server, server.token)
    cursor = server.want(200, "GET", path)[1]["next"]
    found: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)
    for size in (3, 300):
        for words in writes(size):
            client(*words)
            while (page := server.want(200, "GET", f"{path}?wait=0s&after={cursor}")[1])["changes"]:
                found[f"changes of {words[0]}, size {size}"].update(map(kind_of, page["changes"]))
                cursor = page["next"]
    return {name: "; ".join(f"{n} {kind}" for kind, n in sorted(counts.items())) for name, counts in found.items()}


def with_tokens(server: Server, metadata: Server) -> Json:
    """The replies to what each token is allowed to do. A later version may allow more."""
    found = {}
    for number, (role, tables, database) in enumerate(TOKENS):
        token = metadata.want(201, "POST", "/v1/tokens", {"name": f"team-{number}", "role": role, "tables": tables})[1]["token"]
        until("the token is known", lambda: Client(server)("AUTH", token) == "+OK")
        for family, commands in (cases("replies") | {"beyond": BEYOND}).items():
            owner, client = Client(server, server.token), Client(server, token)
            owner("SELECT", database)
            owner("FLUSHDB")
            client("SELECT", database)
            found[f"{family}, {role} of {tables}"] = {k: v for k, v in replies.play(client, commands).items() if v != '"-NOPERM"'}
    return found


def create_tables(server: Server, metadata: Server, *names: object) -> None:
    for name in names:
        metadata.want(201, "POST", "/v1/tables", {"name": f"redis-{name}", "partitions": 1, "replication_factor": 1})
        server.until_led(f"redis-{name}")


def observe(source: str, build: str, folder: str, recorded: str) -> Json | None:
    if not Path(recorded, "later.tar.xz").exists():
        return None
    with tarfile.open(recorded + "/later.tar.xz") as tar:
        tar.extractall(folder)
    root = json.loads(Path(recorded, "shows.json").read_bytes())["later"]["root"]
    with later.server_of(source, build, folder, root) as server:
        create_tables(server, server, 1, 2, "channels")
        return changes(server) | with_tokens(server, server)
