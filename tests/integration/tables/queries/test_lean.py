# SPDX-License-Identifier: MIT
"""The lean form says the same as JSON, also through servers that ask others."""
import base64
import json
from contextlib import closing
from http.client import HTTPConnection
from random import Random
from typing import Any

from harness import Server, until

LEAN = "application/vnd.kvs.lean"
TABLE = "/v1/tables/t"
Json = dict[str, Any]


def ask(server: Server, accept: str, path: str, body: object = None) -> Any:
    """Returns the response, with `value` in bytes wherever it has a `size`."""

    def attempt() -> tuple[str, bytes] | None:
        headers = {"Accept": accept, "Content-Type": "application/json"}
        text = None if body is None else json.dumps(body)
        with closing(HTTPConnection("127.0.0.1", server.port, timeout=20)) as c:
            c.request("GET" if body is None else "POST", TABLE + path, text, headers)
            r = c.getresponse()
            return (r.headers["Content-Type"], r.read()) if r.status == 200 else None

    kind, data = until(path, attempt)
    assert kind == accept
    line, _, values = data.partition(b"\n")
    page = json.loads(line)
    for row in page if body else page.get("items") or page.get("changes") or []:
        if (size := row.pop("size", None)) is not None:
            assert size <= len(values)
            row["value"], values = values[:size], values[size:]
            row.setdefault("content_type", "application/json")
    assert values == b""
    return page


def plain(row: Json) -> Json:
    """An item, change or result of either form, without what the lean one omits."""
    row = row | row.pop("item", {})
    for name in "key", "partition_key", "value":
        if name + "_base64" in row:
            row[name] = base64.b64decode(row.pop(name + "_base64"))
        elif isinstance(row.get(name), str):
            row[name] = row[name].encode()
    if "json" in row:
        row.pop("indexes", None)
        row["value"] = json.dumps(row.pop("json"), separators=(",", ":")).encode()
    if "status" in row or row.get("partition_key") == row.get("key"):
        row.pop("partition_key", None)
    if "status" in row:
        row.pop("key", None)
    return {name: value for name, value in row.items() if value not in (None, {}, "")}


def put(rng: Random, key: bytes) -> Json:
    document = json.dumps({"n": rng.randrange(9), "size": '"\n'}, indent=1).encode()
    value, kind = rng.choice(
        [
            (document, "application/json"),
            (rng.randbytes(rng.choice([0, 1, 300])), None),
            (b'\x02\x01\0\0\0{"size":3}\n', "text/plain"),
        ]
    )
    op = {
        "op": "put",
        "key_base64": base64.b64encode(key).decode(),
        "value_base64": base64.b64encode(value).decode(),
        "content_type": kind,
        "partition_key": rng.choice([None, None, "p"]),
        "ttl": rng.choice([None, "1h"]),
        "indexes": rng.choice([None, {"tag": ["a", "size"]}]),
    }
    return {name: member for name, member in op.items() if member is not None}


def test_same_as_json(cluster: Any) -> None:
    c, rng = cluster(3, "plugins.persistence.wal.sync=os"), Random(1)
    for server in c.servers:
        server.start()
    indexes = [{"name": "n", "path": "/n", "type": "number"}, {"name": "tag"}]
    c.create("t", partitions=6, replication_factor=1, indexes=indexes)
    puts = [put(rng, b"%d" % i + rng.randbytes(i % 2)) for i in range(80)]
    until(
        "all is written",
        lambda: all(r["status"] < 300 for r in ask(c.any(), LEAN, "/batch", puts)),
    )
    names = "key_base64", "partition_key"
    gets = [{"op": "get"} | {n: op[n] for n in names if n in op} for op in puts]
    gets += [{"op": "get", "key": "missing"}, {"op": "get"}]
    selecting = [get | {"select": "$.n"} for get in gets]
    for server in c.servers:
        for path, body in [
            ("/items?limit=50", None),
            ("/items?values=false", None),
            ("/items?select=$.n", None),
            ("/items?count=true", None),
            ("/indexes/n/items?from=3", None),
            ("/changes?after=start", None),
            ("/changes?after=start&values=false", None),
            ("/batch/read", gets),
            ("/batch/read", selecting),
            *(("/batch/read", [get]) for get in gets[:6]),
        ]:
            lean, usual = (
                ask(server, a, path, body) for a in (LEAN, "application/json")
            )
            if body is None:
                name = "changes" if "changes" in usual else "items"
                assert lean | {name: 0} == usual | {name: 0}
                lean, usual = lean.get(name, []), usual.get(name, [])
            assert not any({"item", "json", "value_base64"} & set(r) for r in lean)
            assert list(map(plain, lean)) == list(map(plain, usual)), path


def test_values_count_towards_max_bytes(cluster: Any) -> None:
    c = cluster(1)
    c.servers[0].start()
    c.create("t")
    puts = [{"op": "put", "key": key, "value": key * 3000} for key in "abc"]
    ask(c.any(), LEAN, "/batch", puts)
    gets = [{"op": "get", "key": key} for key in "abc"]
    results = ask(c.any(), LEAN, "/batch/read?max_bytes=6050", gets)
    assert [r["status"] for r in results] == [200, 413, 413]
    assert len(ask(c.any(), LEAN, "/items?max_bytes=5000")["items"]) == 2
