# SPDX-License-Identifier: MIT
"""The REST API as a table: the response to each request on a single node, valid or not. /openapi.json must describe
each response.

    conformance.py SOURCE_DIR BUILD_DIR"""
import base64
import json
import os
import sys

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
import openapi
from harness import Single
from wire import check, expect

T = "/v1/tables/t"
K = T + "/items/k"
JSON = ("Content-Type", "application/json")
LINES = ("Content-Type", "application/x-ndjson")
TEXT = ("Content-Type", "text/plain")
ITEM = ("KVS-Partition", "KVS-Served-By")
saved = {}


class Row:
    """METHOD TARGET -> STATUS [CODE]. `has`: headers. `json`: members by path, such as "a.0.b"; a value can be a
    function. `save`: stores the ETag under a name. "$name" is replaced by that value in a header, the target or the
    body."""

    def __init__(self, method, target, status, code=None, body=None, headers=(), has=(),
                 members=None, save=None, raw=None):
        self.method, self.target, self.status, self.code = method, target, status, code
        self.body = json.dumps(body) if isinstance(body, (dict, list)) else body
        self.headers, self.has, self.members, self.save = headers, has, members or {}, save
        self.raw = raw

    def run(self, connection, document):
        headers = [(n, saved[v[1:]] if v.startswith("$") else v) for n, v in self.headers]
        self.target = saved[self.target[1:]] if self.target.startswith("$") else self.target
        self.body = saved[self.body[1:]] if str(self.body).startswith("$") else self.body
        answer = connection.ask(self.method, self.target, self.body, headers)
        expect(answer, self.status, self.code, self.has)
        document.describes(self.method, self.target, headers, self.body, answer)
        if answer.status >= 400 and self.method != "HEAD":
            self.check_problem(document, answer)
        if self.raw is not None:
            check(self.raw(answer.body) if callable(self.raw) else answer.body == self.raw, f"expected the body {self.raw!r}", answer)
        for path, wanted in self.members.items():
            value = answer.json()
            for step in path.split("."):
                value = value[int(step) if step.isdigit() else step]
            check(wanted(value) if callable(wanted) else value == wanted,
                  f"{path} is {value!r}", answer)
        if self.save:
            saved[self.save] = answer.header("ETag")

    def check_problem(self, document, answer):
        check(self.code, "this table has no code for the problem", answer)
        p = answer.json()
        _, operation = document.find(self.method, self.target.partition("?")[0])
        writes = self.method not in ("GET", "HEAD", "OPTIONS") if operation is None or self.method == "GET" else (
            operation["x-kvs-access"] not in ("viewer", "none") or operation["operationId"] in ("backup.begin", "backup.stop"))
        check(("outcome" in p) == writes, "only writes have an outcome", answer)
        if writes:
            check(p["outcome"] == "not_applied", "the outcome", answer)
        check(p["retryable"] == (answer.status in (429, 503, 504)), "retryable", answer)
        check(p["title"] != "Error" and p["type"], "title and type", answer)


def put(key, value="v", *, status=201, **more):
    return Row("PUT", f"{T}/items/{key}", status, body=value, **more)


def get(target, status=200, code=None, **more):
    return Row("GET", target, status, code, **more)


def batch(operations, status=200, code=None, query="", **more):
    return Row("POST", f"{T}/batch{query}", status, code, operations, [JSON], **more)


def keys(*wanted):
    return lambda items: [i["key"] for i in items] == list(wanted)


TABLES = [
    Row("POST", "/v1/tables", 201, body={
        "name": "t", "partitions": 4, "replication_factor": 1, "min_in_sync_replicas": 1,
        "acks": "all", "ttl": "none", "index": "btree", "compression": "lz4",
        "max_value_bytes": 1000, "indexes": [
            {"name": "color", "type": "string"}, {"name": "size", "type": "number", "path": "/size"},
            {"name": "shade"}]},
        headers=[JSON], has=["Location"], members={"name": "t", "partitions": 4}),
    Row("POST", "/v1/tables", 409, "already_exists", {"name": "t"}, [JSON]),
    Row("POST", "/v1/tables", 409, "not_enough_nodes", {"name": "u", "replication_factor": 2}, [JSON]),
    Row("POST", "/v1/tables", 400, "invalid_body", {"partitions": 2}, [JSON]),
    Row("POST", "/v1/tables", 400, "invalid_body", {"name": "T"}, [JSON]),
    Row("POST", "/v1/tables", 400, "invalid_body", {"name": "a" * 65}, [JSON]),
    Row("POST", "/v1/tables", 400, "invalid_body", {"name": "u", "partitions": 0}, [JSON]),
    Row("POST", "/v1/tables", 400, "invalid_body", {"name": "u", "partitions": "four"}, [JSON]),
    Row("POST", "/v1/tables", 400, "unknown_plugin", {"name": "u", "index": "trie"}, [JSON]),
    Row("POST", "/v1/tables", 400, "invalid_body", {"name": "u", "ttl": "soon"}, [JSON]),
    Row("POST", "/v1/tables", 400, "*", {"name": "u", "acks": "most"}, [JSON]),
    Row("POST", "/v1/tables", 400, "malformed_json", "{", [JSON]),
    Row("POST", "/v1/tables", 400, "invalid_body", "[]", [JSON]),
    Row("POST", "/v1/tables", 400, "malformed", None, [JSON]),
    Row("POST", "/v1/tables", 415, "unsupported_media", "name: u", [TEXT]),
    Row("POST", "/v1/tables", 413, "too_large", " " * (256 << 10) + "{}", [JSON]),
    Row("POST", "/v1/tables?x=1", 400, "unknown_parameter", {"name": "u"}, [JSON]),
    get("/v1/tables", members={"tables": lambda t: [x["name"] for x in t] == ["t"]}),
    get(T, members={"ttl_ms": 0, "index": "btree", "max_value_bytes": 1000}),
    get("/v1/tables/none", 404, "table_not_found"),
    get(T + "/partitions", members={
        "partitions": lambda p: [x["id"] for x in p] == [0, 1, 2, 3],
        "partitions.0.leader": "standalone-1", "partitions.0.isr": ["standalone-1"],
        "partitions.0.replica_status.0.state": "online"}),
    get("/v1/tables/none/partitions", 404, "table_not_found"),
    Row("PATCH", T, 200, body={"ttl": "1h", "acks": "leader"}, headers=[JSON],
        members={"ttl_ms": 3600000, "acks": "leader"}),
    Row("PATCH", T, 200, body={"ttl": "none", "acks": "all"}, headers=[
        ("Content-Type", "application/merge-patch+json")], members={"ttl_ms": 0}),
    Row("PATCH", T, 400, "invalid_body", {"partitions": 6}, [JSON]),
    Row("PATCH", T + "?dry_run=true", 200, body={"partitions": 8}, headers=[JSON],
        members={"servers.0.name": "standalone-1", "servers.0.replicas": 8}),
    Row("PATCH", T, 400, "unknown_member", {"tttl": "1h"}, [JSON]),
    Row("PATCH", T, 400, "malformed", {"ttl": "1h"}, [JSON, ("If-Match", '"1"')]),
    Row("PATCH", "/v1/tables/none", 404, "table_not_found", {"ttl": "1h"}, [JSON]),
    Row("PATCH", T, 415, "unsupported_media", "ttl", [TEXT]),
    Row("DELETE", "/v1/tables/none", 404, "table_not_found"),
    Row("PUT", T, 405, "method_not_allowed", has=["Allow"]),
    Row("DELETE", "/v1/tables", 405, "method_not_allowed", has=["Allow"]),
    Row("OPTIONS", T, 204, has=["Allow"]),
    Row("HEAD", T, 200),
]

ITEMS = [
    put("k", "one", headers=[TEXT], has=[*ITEM, "ETag"], save="first"),
    put("k", "two", status=204, headers=[TEXT, ("If-Match", "$first")], has=[*ITEM, "ETag"],
        save="second"),
    get(K, has=[*ITEM, "ETag", "Content-Type"], raw=b"two"),
    get(K + "?read=any", raw=b"two"),
    get(K + "?read=any&max_lag=10s", raw=b"two"),
    get(K + "?read=uncommitted", raw=b"two"),
    get(K + "?partition_key=k", raw=b"two"),
    get(K + "?format=envelope", has=[*ITEM, "ETag"], members={
        "key": "k", "value": "two", "content_type": "text/plain", "expires_at": None,
        "version": lambda v: f'"{v}"' == saved["second"]}),
    get(K, 304, headers=[("If-None-Match", "$second")], has=[*ITEM, "ETag"]),
    get(K, 304, headers=[("If-None-Match", '"9-9" ,\tW/"7-7", *')]),
    get(K, 200, headers=[("If-None-Match", "$first")], raw=b"two"),
    Row("HEAD", K, 200, has=[*ITEM, "ETag", "Content-Type", "Content-Length"]),
    Row("HEAD", T + "/items/none", 404),
    get(T + "/items/none", 404, "not_found", has=ITEM),
    get(K + "?read=some", 400, "malformed"),
    get(K + "?format=xml", 400, "malformed"),
    get(K + "?reed=any", 400, "unknown_parameter", members={
        "detail": lambda d: "'reed'" in d and "'read'" in d}),
    get("/v1/tables/none/items/k", 404, "table_not_found"),
    put("k", "x", status=412, code="precondition_failed", headers=[("If-Match", "$first")],
        has=[*ITEM, "ETag"]),
    put("k", "x", status=412, code="precondition_failed", headers=[("If-None-Match", "*")],
        has=[*ITEM, "ETag"]),
    put("none", "x", status=412, code="precondition_failed", headers=[("If-Match", "$first")]),
    put("new", "x", headers=[("If-None-Match", "*")]),
    put("k", "x", status=400, code="malformed", headers=[("If-None-Match", '"1-1"')]),
    put("k", "x" * 1001, status=413, code="too_large", members={"limit": 1000}),
    put("k", "x" * 1000, status=204),
    put("k", "x", status=415, code="unsupported_media", headers=[("Content-Encoding", "gzip")]),
    put("plain", "x", headers=[("Content-Encoding", "identity")]),
    put("a" * 1024, "x"),
    put("a" * 1025, "x", status=400, code="malformed"),
    put("e?ttl=1h", has=[*ITEM, "KVS-Expires-At"]),
    get(T + "/items/e", has=["KVS-Expires-At"]),
    get(T + "/items/e?format=envelope", members={"expires_at": lambda t: t > 1600000000000}),
    put("e?ttl=none", status=204),
    get(T + "/items/e?format=envelope", members={"expires_at": None}),
    put("e?ttl=-1s", status=400, code="malformed"),
    put("e?ttl=0s", status=400, code="malformed"),
    put("a1?acks=none", has=ITEM), put("a2?acks=leader", has=ITEM), put("a3?acks=all", has=ITEM),
    put("a4?acks=two", status=400, code="malformed"),
    put("i1", "{\"size\":3}", headers=[JSON, ("KVS-Index", "color=red"),
                                       ("KVS-Index", "color=dark%20blue")]),
    put("i2", "{\"size\":20}", headers=[JSON, ("KVS-Index", "color=red")]),
    put("mixed", "x", headers=[("KVS-Index", v) for v in ("color=a", "shade=b", "color=c")]),
    get(T + "/items/mixed?format=envelope", members={
        "indexes": {"color": ["a", "c"], "shade": ["b"]}}),
    Row("DELETE", T + "/items/mixed", 204),
    put("i3", "x", status=400, code="malformed", headers=[("KVS-Index", "shape=round")]),
    put("i3", "x", status=400, code="malformed", headers=[("KVS-Index", "color")]),
    put("i3", "x", status=400, code="malformed", headers=[("KVS-Index", "color=%zz")]),
    put("once", "1", headers=[("Idempotency-Key", "a")], save="once"),
    put("once", "1", headers=[("Idempotency-Key", "a"), ("KVS-Map-Version", "1")], has=["KVS-Replayed"]),
    put("once", "2", status=422, code="idempotency_reused", headers=[("Idempotency-Key", "a")]),
    put("once", "2", status=400, code="malformed", headers=[("Idempotency-Key", "a" * 129)]),
    Row("DELETE", T + "/items/once", 412, "precondition_failed", headers=[("If-Match", '"9-9"')],
        has=[*ITEM, "ETag"]),
    Row("DELETE", T + "/items/once", 400, "malformed", headers=[("If-None-Match", "$once")]),
    Row("DELETE", T + "/items/once", 204, headers=[("If-Match", "$once")], has=ITEM),
    Row("DELETE", T + "/items/once", 404, "not_found", has=ITEM),
    Row("DELETE", T + "/items/new?acks=leader", 204, has=ITEM),
    Row("DELETE", T + "/items/new?ttl=1h", 400, "unknown_parameter"),
    Row("DELETE", "/v1/tables/none/items/k", 404, "table_not_found"),
    Row("POST", K, 405, "method_not_allowed", "x", has=["Allow"]),
    Row("PATCH", K, 415, "unsupported_media", "x"),
]

MERGE, STEPS = [("Content-Type", "application/merge-patch+json")], [("Content-Type", "application/json-patch+json")]
DOC = T + "/items/doc"
DOCUMENTS = [
    put("doc", {"n": 1, "s": "a"}, headers=[JSON]),
    Row("PATCH", DOC + "?ttl=1h", 204, None, {"s": None}, MERGE, has=[*ITEM, "ETag", "KVS-Expires-At"]),
    Row("PATCH", DOC + "?select=$.n", 200, None, [{"op": "increment", "path": "/n", "value": 2}], STEPS, members={"n": 3}),
    Row("PATCH", DOC + "?where=@.n==1", 412, "precondition_failed", {}, MERGE, members={"reason": "where"}),
    Row("PATCH", DOC, 409, "patch_failed", [{"op": "remove", "path": "/s"}], STEPS),
    Row("PATCH", DOC, 400, "malformed", {}, STEPS),
    Row("PATCH", DOC, 413, "too_large", {"s": "x" * 990}, MERGE, members={"limit": 1000}),
    Row("PATCH", T + "/items/none", 404, "not_found", {}, MERGE),
    get(DOC + "?select=$", members={"n": 3}),
    get(T + "/items?where=@.n==3&select=$.n&order=desc", members={"items.0.json.n": 3, "examined": lambda n: n > 1}),
    get(T + "/items?where=@.n==3", headers=[("Accept", "application/x-ndjson")], has=["KVS-Examined"]),
    get(T + "/items?prefix=doc&count=true&partition_key=doc", members={"count": 1}),
    get(T + "/items?where=n", 400, "malformed"),
    batch([{"op": "patch", "key": "doc", "merge": {"n": 4}, "select": "$"}], members={"0.json.n": 4}),
    Row("POST", T + "/batch/read", 200, None, [{"op": "get", "key": "doc", "select": "$.n"}], [JSON], members={"0.item.json.n": 4}),
    Row("POST", T + "/batch/read", 400, "malformed", [{"op": "delete", "key": "doc"}], [JSON]),
    Row("DELETE", DOC + "?where=@.n==4", 204),
]

LISTS = [
    put("l%2Fa", "1"), put("l%2Fb", "22"), put("l%2Fc?partition_key=p", "333"),
    get(T + "/items?prefix=l/", members={"items": keys("l/a", "l/b", "l/c"),
                                         "items.2.partition_key": "p"}),
    get(T + "/items?start=l/b&end=l/c", members={"items": keys("l/b"), "items.0.value": "22"}),
    get(T + "/items?prefix=l/&values=false", members={"items": lambda i: "value" not in i[0]}),
    get(T + "/items?prefix=l/&partition_key=p", members={"items": lambda i: i[-1]["key"] == "l/c"}),
    get(T + "/items?prefix=l/&limit=1", members={"items": keys("l/a"), "next": lambda n: n}),
    get(T + "/changes", members={"changes": [], "next": lambda n: n}),
    get(T + "/changes?after=made-up", 400, "malformed"),
    get(T + "/changes?partitions=4000", 404, "partition_not_found"),
    get(T + "/items?prefix=nothing", raw=b'{"items":[]}\n'),
    get(T + "/items?prefix=l/&limit=2", headers=[("Accept", "application/x-ndjson")],
        has=["KVS-Next"]),
    get(T + "/items?prefix=l/&max_bytes=1", members={"next": lambda n: n}),
    get(T + "/items?limit=0", 400, "malformed"), get(T + "/items?limit=1001", 400, "malformed"),
    get(T + "/items?limit=1000"),
    get(T + "/items?cursor=nonsense", 400, "malformed"),
    get(T + "/items?cusor=x", 400, "unknown_parameter",
        members={"detail": lambda d: "'cursor'" in d}),
    get("/v1/tables/none/items", 404, "table_not_found"),
    get(T + "/indexes/color/items?eq=red", members={"items": keys("i1", "i2")}),
    get(T + "/indexes/color/items?eq=dark%20blue", members={"items": keys("i1")}),
    get(T + "/indexes/color/items?from=a&to=e", members={"items": keys("i1")}),
    get(T + "/indexes/size/items?from=2.5&to=20", members={"items": keys("i1")}),
    get(T + "/indexes/size/items?from=3&order=desc", members={"items": keys("i2", "i1")}),
    get(T + "/indexes/size/items?eq=3", members={"items.0.indexes.color": lambda v: len(v) == 2}),
    get(T + "/indexes/size/items?eq=three", 400, "malformed"),
    get(T + "/indexes/size/items?eq=3&from=2", 400, "malformed"),
    get(T + "/indexes/size/items?order=up", 400, "malformed"),
    get(T + "/indexes/size/items?eq=3&limit=1&values=false&partition_key=i1",
        members={"items": keys("i1")}),
    get(T + "/indexes/shape/items?eq=3", 404, "index_not_found"),
]

BATCHES = [
    batch([{"op": "put", "key": "b1", "value": "1"},
           {"op": "put", "key": "b2", "value_base64": "AP8=", "content_type": "a/b", "ttl": "1h"},
           {"op": "get", "key": "b2"}, {"op": "touch", "key": "b2", "ttl": "none"},
           {"op": "delete", "key": "b1"}, {"op": "delete", "key": "b1"},
           {"op": "put", "key": "b3", "value": "{\"size\":1}", "indexes": {"color": ["x", "y"]}},
           {"op": "put", "key": "b3", "value": "2", "if_absent": True},
           {"op": "put", "key": "b3", "value": "2", "if_version": "7-7"},
           {"op": "put", "key_base64": base64.b64encode(b"\0b").decode(), "value": "2"},
           {"op": "add", "key": "sum", "by": -3},
           {"op": "touch", "key": "b2", "value": "lost"}],
          members={"0.status": 201, "1.status": 201, "2.item.value_base64": "AP8=", "3.status": 204,
                   "4.status": 204, "5.problem.code": "not_found", "6.status": 201,
                   "7.status": 412, "8.problem.code": "precondition_failed", "9.status": 201,
                   "10.value": "-3", "11.status": 400}),
    # An item as returned by a list can be written again without changes.
    batch([{"op": "put", "key": "l1", "partition_key": "p", "value": "{\"size\":7}",
            "content_type": "a/b", "version": "3-9", "expires_at": 4102444800000,
            "indexes": {"color": ["x", {"base64": "/w=="}], "size": [7]}},
           {"op": "get", "key": "l1", "partition_key": "p"},
           {"op": "put", "key": "l2", "value": "{}", "indexes": {"size": [7]}},
           {"op": "put", "key": "l2", "value": "{}", "ttl": "1h", "expires_at": None},
           {"op": "put", "key": "l2", "value": "{}", "expires_at": "soon"},
           {"op": "put", "key": "l2", "value": "{}", "version": "3-9", "indexes": {"color": {"x": 1}}}],
          members={"0.status": 201, "1.item.expires_at": 4102444800000, "1.item.content_type": "a/b",
                   "1.item.indexes": {"color": ["x", {"base64": "/w=="}], "size": [7]},
                   "2.status": 400, "3.status": 400, "4.status": 400, "5.status": 400}),
    get(T + "/items?prefix=l1", members={
        "items.0.indexes": lambda i: i == {"color": ["x", {"base64": "/w=="}], "size": [7]}}),
    batch([], raw=b"[]\n"),
    batch([{"op": "put", "key": "b1", "value": "1"}, {"op": "put", "key": "b1", "value": "2"}],
          query="?atomic=true", members={"1.status": 204}),
    batch([{"op": "put", "key": f"b{i}", "value": "1"} for i in range(40)],
          query="?atomic=true", members={"1.status": 204, "39.status": 201}),
    batch([{"op": "put", "key": "b1", "valuex": "1"}, {"op": "get", "key": "b1"}],
          members={"0.status": 400, "1.status": 200}),
    batch([{"op": "put", "key": "big", "value": "x" * 1001}],
          members={"0.status": 413, "0.problem.limit": 1000}),
    batch([{"op": "get", "key": "k"}, {"op": "get", "key": "k"}], query="?max_bytes=1500",
          members={"0.status": 200, "1.status": 413, "1.problem.limit": 1500}),
    batch({"op": "get"}, 400, "malformed"),
    batch("[{]", 400, "malformed"),
    batch([{"op": "get", "key": "k"}] * 10001, 413, "too_large", members={"limit": 10000}),
    batch([], 400, "malformed", query="?atomic=yes"),
    Row("GET", T + "/live?prefix=b1&select=$", 200, members={"reset": True, "ready": True}),
    Row("GET", T + "/live?eq=1", 400, "malformed"),
    Row("GET", T + "/items?prefix=b1&count=true&group_by=$.none", 200, members={"groups.0.by": [None]}),
    Row("POST", "/v1/transactions", 200, None, [{"op": "put", "table": "t", "key": "b1", "value": "2"}], [JSON],
        members={"0.status": 204}),
    Row("POST", "/v1/transactions/read", 200, None, [{"op": "get", "table": "t", "key": "b1"}], [JSON],
        members={"0.status": 200}),
    batch([], 400, "unknown_parameter", query="?atomc=true"),
    batch([{"op": "put", "key": "o", "value": "1"}], query="?acks=leader"),
    Row("POST", T + "/batch", 200, body='{"op":"get","key":"k"}\n{"op":"get","key":"none"}\n',
        headers=[LINES]),
    Row("POST", T + "/batch", 415, "unsupported_media", "[]", [TEXT]),
    Row("POST", T + "/batch", 400, "malformed", None, [JSON]),
    Row("POST", "/v1/tables/none/batch", 404, "table_not_found", [], [JSON]),
    get(T + "/batch", 405, "method_not_allowed", has=["Allow"]),
]

CHANGES = [
    get(T + "/changes", members={
        "changes": lambda c: c == [], "next": lambda n: saved.update(behind=f"{T}/changes?after={n}") is None}),
    put("w1", "1", headers=[TEXT]),
    Row("DELETE", T + "/items/w1", 204),
    get("$behind", members={"changes.0.kind": "put", "changes.0.value": "1", "changes.1.kind": "delete"}),
    get(T + "/changes?partitions=0-1&wait=10ms&values=false", members={"changes": lambda c: c == []}),
    get("/v1/tables/none/changes", 404, "table_not_found"),
    get(T + "/items/w1?wait=10ms", 404, "not_found"),
    get(T + "/items/w1?wait=10ms&read=uncommitted", 400, "malformed"),
    get(T + "/items/w1?wait=6m", 400, "malformed"),
]

BACKUPS = [
    # Each table hashes with its own random seed. So many keys leave no partition empty.
    batch([{"op": "put", "key": f"spread{i}", "value": "1"} for i in range(100)]),
    Row("POST", T + "/backup/pause?partition=3", 200),
    Row("POST", T + "/backup?partition=3", 201, members={
        "partition": 3, "items": lambda n: n > 0,
        "cursor": lambda c: saved.update(page=f"{T}/backup?partition=3&cursor={c}") is None}),
    Row("POST", T + "/backup?partition=3", 429, "backup_running", members={"limit": 1}),
    Row("POST", T + "/backup?partition=4", 404, "partition_not_found"),
    Row("POST", T + "/backup?digest=true", 400, "malformed"),
    Row("POST", "/v1/tables/none/backup?partition=0", 404, "table_not_found"),
    get("$page", has=["KVS-Next"], raw=lambda b: len(b) > 0 and b.endswith(b"}\n")),
    get("$page", has=["KVS-Next"], raw=lambda b: len(b) > 0),
    get(T + "/backup?partition=3&cursor=nonsense", 404, "backup_not_found"),
    get(T + "/backup?partition=2&cursor=0123456789abcdef.1", 404, "backup_not_found"),
    get(T + "/backup?partition=2", 400, "malformed"),
    Row("DELETE", "$page", 204),
    Row("DELETE", "$page", 404, "backup_not_found"),
    Row("POST", T + "/backup", 200, raw=lambda b: saved.update(whole=b) is None and b.endswith(b"}\n")),
    Row("POST", "/v1/restore?table=restored", 201, body="$whole", has=["Location"], members={"name": "restored"}),
    Row("POST", "/v1/restore?table=restored", 409, "already_exists", body="$whole"),
    Row("POST", "/v1/restore", 400, "invalid_backup", body="{}"),
    Row("POST", "/v1/restore?name=x", 400, "unknown_parameter"),
    Row("DELETE", "/v1/tables/restored?id=4294967295", 404, "table_not_found"),
    Row("POST", "/v1/restore?table=restored&replace=true&dry_run=true", 200, body="$whole", members={"keep_as": "restored_replaced"}),
    Row("DELETE", "/v1/tables/restored", 204),
    Row("POST", "/v1/tables/restored/restores?dry_run=true", 200, body={"table": {}}, headers=[JSON], members={"state": "planned"}),
    Row("POST", "/v1/tables/restored/restores", 400, "invalid_body", {"table": {}, "existing": "keep"}, [JSON]),
    Row("POST", "/v1/tables/restored/restores", 201, body={"table": {"partitions": 1}}, headers=[JSON],
        raw=lambda b: saved.update(restore=f"/v1/tables/restored/restores/{json.loads(b)['id']}",
                                   traces=f"/v1/tables/restored/backup/traces?partition=0&restore={json.loads(b)['id']}") is None),
    get("$restore", members={"state": "filling"}),
    Row("POST", "$traces", 204, body="0" * 32 + " "),
    Row("POST", "$traces", 400, "malformed", "x" * 32 + " "),
    Row("POST", "$restore", 200, body={"hold": True}, headers=[JSON], members={"state": "verified"}),
    Row("DELETE", "$restore", 204),
    get("$restore", 409, "conflict"),
    Row("PUT", "/v1/restore-claims/ann", 200, body={"tables": [{"name": "restored"}]}, headers=[JSON]),
    get("/v1/restore-claims/ann", members={"lapses_in_ms": 10000}),
    Row("PUT", "/v1/restore-claims/bob", 400, "invalid_body", {"tables": ["restored"]}, [JSON]),
    Row("DELETE", "/v1/restore-claims/ann", 204),
    get("/v1/restore-claims/ann", 404, "not_found"),
    Row("POST", "/v1/restore-plans", 200, body={"tables": [{"name": "t", "replication_factor": 1, "sizes": [[1, 9]]}]}, headers=[JSON],
        members={"fits": True}),
    Row("POST", T + "/archive", 409, "conflict"),
]

CLUSTER = [
    get("/v1/cluster", members={"status": "healthy", "reasons": [], "nodes.active": 1,
                                "partitions.offline": 0, "map_version": lambda v: v > 0}),
    Row("POST", "/v1/cluster/rebuild", 409, "conflict", {}, [JSON]),
    Row("POST", "/v1/cluster/recover", 409, "conflict", {"accept_data_loss": True}, [JSON]),
    Row("GET", "/v1/cluster/can-stop?nodes=standalone-1", 200, members={"can_stop": True, "warnings.0.subject": "quorum"}),
    Row("POST", "/v1/cluster/can-stop?nodes=standalone-1", 200, members={"can_stop": True}),
    Row("GET", "/v1/cluster/can-stop?nodes=standalone-1,nobody", 404, "node_not_found"),
    Row("POST", "/v1/cluster/balance?dry_run=true", 200, members={"copies": 0, "nodes.0.id": "standalone-1"}),
    get("/v1/nodes", members={"nodes": lambda n: len(n) == 1, "nodes.0.id": "standalone-1",
                              "nodes.0.state": "active", "nodes.0.rack": "",
                              "nodes.0.endpoints": lambda e: e[0].startswith("http://")}),
    get("/v1/nodes/standalone-1", members={"id": "standalone-1"}),
    get("/v1/nodes/none", 404, "node_not_found"),
    get("/v1/events", members={"events": lambda e: any(
        x["subject"] == "t" and x["text"] == "was created" for x in e)}),
    get("/v1/events?cursor=events.first", 400, "malformed"),
    get("/v1/events?after=9007199254740991", raw=b'{"events":[]}'),
    get("/v1/outages", raw=b'{"outages":[]}'),
    get("/v1/cluster/archives", raw=b'{"archives":[]}'),
    Row("DELETE", "/v1/cluster/archives", 204),
    get("/v1/quorum", members={"leader": "standalone-1", "term": lambda t: t > 0,
                               "members.0.id": "standalone-1"}),
    get("/v1/configuration", members={"configuration": lambda c: all(
        set(s) >= {"name", "value", "default", "origin", "unit", "help", "needs_restart"}
        for s in c)}),
    Row("PATCH", "/v1/configuration", 200, body={"heartbeat_interval": "600ms"}, headers=[JSON],
        members={"configuration": lambda c: any(
            s["name"] == "heartbeat_interval" and s["value"] == "600ms" for s in c)}),
    Row("PATCH", "/v1/configuration", 200, body={"heartbeat_interval": None}, headers=[JSON]),
    Row("PATCH", "/v1/configuration", 400, "unknown_setting", {"heartbeat_intervall": "1s"}, [JSON],
        members={"detail": lambda d: "heartbeat_interval'" in d}),
    Row("PATCH", "/v1/configuration", 400, "invalid_setting", {"heartbeat_interval": "soon"}, [JSON]),
    get("/v1/tokens", raw=b'{"required":false,"tokens":[]}'),
    Row("GET", "/v1/tokens", 200, headers=[("KVS-Map-Version", "1")], has=["KVS-Map-Version"]),
    Row("POST", "/v1/tokens", 409, "conflict", {"name": "shop", "role": "viewer"}, [JSON]),
    Row("PATCH", "/v1/tokens/shop", 404, "not_found", {"rate": 100}, [JSON]),
    Row("PATCH", "/v1/tokens/shop", 400, "invalid_body", {"rate": 0}, [JSON]),
    Row("DELETE", "/v1/tokens/shop", 404, "not_found"),
    get("/v1/metadata", has=["ETag"], members={"version": lambda v: v > 0,
                                               "partitions": lambda p: len(p) == 4}),
    get("/v1/metadata?after=999999&wait=1s", 200, has=["ETag"]),  # a version of another cluster
    get("/v1/metadata?after=0&wait=30s", has=["ETag"]),
    get("/v1/metadata?after=x", 400, "malformed"),
    get("/v1/metadata?wait=1h", 400, "malformed"),
    get("/v1/plugins", members={"plugins": lambda p: {x["kind"] for x in p} == {
        "transport", "compression", "persistence", "index", "consensus", "procedure", "service"}}),
    get("/v1/history?from=0&to=1000&figures=kvs_rest_connections", members={}),
    get("/v1/whoami", members={"role": "admin", "tables": "*"}),
    get("/v1/login", members={"password": False, "browser": []}),
    get("/v1/login/url?with=oidc&redirect_uri=r&nonce=n&state=s&challenge=c", 501, "not_supported"),
    Row("POST", "/v1/login", 501, "not_supported", {"name": "ann", "password": "a secret"}, [JSON]),
    Row("POST", "/v1/login", 400, "invalid_body", {"name": "ann"}, [JSON]),
    get("/v1/requests", members={"one_in": lambda n: n > 0}),
    get("/v1/encryption", members={"done": False, "keys": []}),
    Row("POST", "/v1/encryption/rewrite", 409, "conflict"),
    get("/healthz", members={"status": "ok"}),
    get("/readyz", members={"ready": True}),
    get("/version", members={"version": lambda v: v}),
    get("/metrics"), get("/openapi.json"),
    get("/healthz?x=1", 400, "unknown_parameter"),
    get("/v1/nothing", 404, "resource_not_found"), get("/", 404, "resource_not_found"),
    Row("POST", "/healthz", 405, "method_not_allowed", has=["Allow"]),
]

# The limit of a table.
RENAMES = [
    Row("POST", "/v1/tables", 201, body={"name": "old", "partitions": 1}, headers=[JSON]),
    Row("POST", "/v1/tables", 201, body={"name": "draft", "partitions": 2}, headers=[JSON]),
    Row("PUT", "/v1/tables/old/items/a", 201, body="old"),
    Row("PUT", "/v1/tables/draft/items/a", 201, body="draft"),
    Row("POST", "/v1/tables/old/rename", 200, body={"name": "live"}, headers=[JSON], members={"name": "live"}),
    get("/v1/tables/old", 404, "table_not_found"),
    Row("POST", "/v1/tables/none/rename", 404, "table_not_found", {"name": "other"}, [JSON]),
    Row("POST", "/v1/tables/draft/rename", 409, "already_exists", {"name": "live"}, [JSON]),
    Row("POST", "/v1/tables/draft/rename", 400, "invalid_body", {"name": "Live"}, [JSON]),
    Row("POST", "/v1/tables/draft/rename", 400, "invalid_body", {}, [JSON]),
    Row("POST", "/v1/tables/draft/rename", 415, "unsupported_media", "live", [TEXT]),
    Row("POST", "/v1/tables/draft/rename", 200, body={"name": "live", "keep_as": "former"}, headers=[JSON],
        members={"name": "live", "partitions": 2}),
    get("/v1/tables/live/items/a", raw=b"draft"),
    get("/v1/tables/former/items/a", raw=b"old"),
]

FULL = [
    Row("POST", "/v1/tables", 201, body={"name": "full", "partitions": 1, "max_items": 2},
        headers=[JSON]),
    Row("PUT", "/v1/tables/full/items/a", 201, body="1"),
    Row("PUT", "/v1/tables/full/items/b", 201, body="1"),
    Row("PUT", "/v1/tables/full/items/c", 507, "table_full", body="1"),
    Row("PUT", "/v1/tables/full/items/a", 204, body="2"),
    get("/v1/tables/full/items/a", raw=b"2"),
    Row("DELETE", "/v1/tables/full/items/a", 204),
    Row("PUT", "/v1/tables/full/items/c", 201, body="1"),
    Row("DELETE", "/v1/tables/full", 204),
    get("/v1/tables/full", 404, "table_not_found"),
    get("/v1/tables/full/items/c", 404, "table_not_found"),
]

BANK = "/v1/tables/bank/procedures/transfer"
PROCEDURES = [
    Row("POST", BANK + "/run", 404, "table_not_found", "a b 1"),
    Row("PUT", "/v1/tables/bank/procedures/none", 400, "unknown_plugin"),
    Row("PUT", BANK, 204), Row("PUT", BANK, 204),
    Row("PUT", "/v1/tables/bank/items/a", 201, body="100"),
    Row("POST", BANK + "/run", 200, body="a b 30", has=ITEM, raw=b"70 30\n"),
    Row("POST", BANK + "/run?acks=none", 409, "conflict", "a b 71"),
    Row("POST", BANK + "/run", 400, "malformed", "a"),
    Row("POST", BANK + "/read", 403, "forbidden", "a b 1"),
    Row("POST", BANK + "/run", 400, "malformed", "a " + "b" * 1025 + " 1"),  # the second write fails
    Row("POST", BANK + "/read?wait=1m", 200, body="a b", raw=b"70 30\n"),
    Row("POST", BANK + "/run", 200, None, "a b 10", [("Idempotency-Key", "once")], raw=b"60 40\n"),
    Row("POST", BANK + "/run", 200, None, "a b 10", [("Idempotency-Key", "once")], has=["KVS-Replayed"], raw=b"60 40\n"),
    Row("POST", BANK + "/run", 422, "idempotency_reused", "a b 11", [("Idempotency-Key", "once")]),
    Row("PUT", "/v1/tables/bank/items/a", 422, "idempotency_reused", "0", [("Idempotency-Key", "once")]),
    Row("POST", BANK + "/run", 409, "conflict", "a b 70", [("Idempotency-Key", "refused")]),
    Row("POST", BANK + "/run", 200, body="b a 40", raw=b"0 100\n"),
    Row("POST", BANK + "/run", 409, "conflict", "a b 70", [("Idempotency-Key", "refused")]),  # although it would succeed now
    Row("POST", BANK + "/read?partition_key=other", 200, body="a b", raw=b"0 0\n"),
    Row("POST", T + "/procedures/transfer/read", 400, "malformed", "a b"),  # it has several partitions
    Row("POST", "/v1/tables/bank/procedures/none/run", 400, "unknown_plugin", "a b"),
    Row("DELETE", "/v1/tables/bank", 204),
]

# Needs more than one node, or a job, and is tested by the scripts in cluster/; or a large key, as in whole/.
ELSEWHERE = ("keys.", "nodes.", "quorum.", "jobs.", "partitions.", "tables.elect")


def map_stands_still(connection, document):
    """An unchanged map is a 304, immediately and after a wait. The map can change between two requests, for example
    when a busy machine misses a heartbeat, so this is repeated."""
    for target in ("/v1/metadata", "/v1/metadata?wait=10ms"):
        for _ in range(50):
            row = get("/v1/metadata", has=["ETag"], save="map")
            row.run(connection, document)
            headers = [("If-None-Match", saved["map"])]
            answer = connection.ask("GET", target, None, headers)
            document.describes("GET", target, headers, None, answer)
            if answer.status == 304:
                break
        expect(answer, 304, None, ["ETag"])


def main():
    server = Single(sys.argv[1:3], "plugins.procedure.transfer={}")
    c = server.connect()
    document = openapi.Document(expect(c.ask("GET", "/openapi.json"), 200).json())
    count = 0
    for row in TABLES + ITEMS + DOCUMENTS + LISTS + BATCHES + CHANGES + BACKUPS + PROCEDURES + CLUSTER + RENAMES + FULL:
        row.run(c, document)
        count += 1
    map_stands_still(c, document)
    for _, _, operation in document.operations():
        check(operation["operationId"].startswith(ELSEWHERE) or
              any(i == operation["operationId"] for i, _ in document.seen),
              f"{operation['operationId']} is in the document and not in this table")
    server.stop()
    print(f"conformance: {count} requests as expected")


main()
