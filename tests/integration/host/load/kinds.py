# SPDX-License-Identifier: MIT
"""Each kind of request, in a form that costs the server far more than its caller."""
import json
import random
from urllib.parse import quote

import resp
from callers import REDIS_END, Call

ORDER_COUNT, DOCUMENT_COUNT, MEMBER_COUNT = 20_000, 16, 20_000
ORDERS, LARGE, REDIS = "/v1/tables/orders", "/v1/tables/large", "/v1/tables/redis-0"
COMMIT = "/v1/transactions"
# Both filters look at everything, and then let it pass or not.
EVERY_LINE = "!@.lines[?@.count < 0]"
NO_ORDER = "@.tags[?@ == 'none']"
SCRIPT = (
    "local n = 0 for i = 1, 300000 do n = n + i end return redis.call('INCR', KEYS[1])"
)


def order(i):
    tags = [f"t{(i + k) % 500}" for k in range(10)]
    return {"state": "open", "customer": f"c{i % 900}", "net": i % 700, "tags": tags}


DOCUMENT = {"state": 0, "lines": [{"count": i, "sku": f"s{i}"} for i in range(20_000)]}


def fill(server):
    def create(name, **more):
        server.must("POST", "/v1/tables", dict(name=name, partitions=8) | more)

    indexes = [{"name": "state", "path": "$.state"}]
    create("orders", indexes=indexes)
    tags = {"path": "$.tags[*]", "type": "number"}
    create("tagged", indexes=[tags | {"name": f"tags{i}"} for i in range(16)])
    create("users", indexes=[tags | {"name": "tags", "unique": "table"}])
    for name in "large", "stock", "bystanders":
        create(name)
    for at in range(0, ORDER_COUNT, 5000):
        puts = [
            dict(op="put", key=f"o{i}", json=order(i)) for i in range(at, at + 5000)
        ]
        server.must("POST", ORDERS + "/batch", puts)
    for i in range(DOCUMENT_COUNT):
        server.must("PUT", f"{LARGE}/items/d{i}", DOCUMENT)
    members = range(MEMBER_COUNT)
    assert server.redis()("SADD", "members", *members) == MEMBER_COUNT


def http(verb, target, body=b"", kind="application/json"):
    body = body if isinstance(body, bytes) else json.dumps(body).encode()
    head = f"{verb} {quote(target, '/?&=$,')} HTTP/1.1\r\nHost: 127.0.0.1\r\n"
    if verb != "GET":
        head += f"Content-Type: {kind}\r\nContent-Length: {len(body)}\r\n"
    head = head.encode() + b"\r\n"
    return [head + body] if len(body) < 10_000 else [head, body]


def redis(*words):
    return [resp.encode(words) + resp.encode(["ECHO", REDIS_END])]


def grpc(method, **fields):
    """The fields are strings, and are named by their numbers, such as _1."""
    parts = [
        bytes([int(n[1:]) << 3 | 2, len(text)]) + text.encode()
        for n, text in fields.items()
    ]
    return b"/kvs.v1." + method.encode(), b"".join(parts)


def one_of(make, count=DOCUMENT_COUNT):
    """Calls of one request, which is drawn from so many."""
    requests = [make(i) for i in range(count)]
    return lambda _: Call([random.choice(requests)])


def operations(kind, count, i, table=None, **more):
    named = {"table": table} if table else {}
    keys = (f"o{(i * count + k) % ORDER_COUNT}" for k in range(count))
    return [dict(op=kind, key=key, **named, **more) for key in keys]


def checkout(number):
    """A function that has met a conflict: it reserves the busy item, and commits."""
    tea = {"table": "stock", "key": "tea"}
    reservation = f"{COMMIT}?reservation=r{number}-{random.getrandbits(60)}"
    record = {"table": "tagged", "op": "put", "key": f"sale{number}", "json": 1}
    return Call(
        [
            http("POST", reservation + "&reserve=2s", [tea | {"op": "get"}]),
            http("POST", reservation, [tea | {"op": "add", "by": 1}, record]),
        ],
        undo=http("POST", reservation, [tea | {"op": "check", "if_present": True}]),
    )


def new_tags(number):
    """Each value is sought in all partitions."""
    tags = [random.getrandbits(50) for _ in range(64)]
    return Call([http("PUT", f"/v1/tables/users/items/{number % 500}", {"tags": tags})])


def count_and_put(i):
    query = dict(op="query", table="orders", prefix=f"o1{i % 10}", where=NO_ORDER)
    record = {"table": "stock", "op": "put", "key": f"count{i}", "json": 1}
    return http("POST", COMMIT, [query | {"count": True}, record])


def busy_counter(i):
    record = {"table": "tagged", "op": "put", "key": f"sale{i}", "json": 1}
    counter = dict(table="stock", op="add", key="n", by=1)
    return Call([http("POST", COMMIT, [record, counter])])


def document(i):
    return f"{LARGE}/items/d{i}?where={EVERY_LINE}"


def script(verb, *words):
    path = f"{REDIS}/procedures/redis/{verb}?partition=0"
    return http("POST", path, resp.encode(words), "application/octet-stream")


TAGGED = json.dumps({"lines": [0] * 10_000, "tags": list(range(64))}).encode()
MERGE = "application/merge-patch+json"
SUMS = "count=true&stats=$.net&group_by=$.customer"

# Each makes a call from its number. A name begins with the method, or with the transport
# if that is not HTTP.
KINDS = {
    "items.put": one_of(lambda i: http("PUT", f"/v1/tables/tagged/items/{i}", TAGGED)),
    "items.get": one_of(lambda i: http("GET", f"{LARGE}/items/d{i}?select=$.no")),
    "items.patch": one_of(lambda i: http("PATCH", document(i), {"state": i}, MERGE)),
    "items.delete": one_of(lambda i: http("DELETE", document(i).replace("!", ""))),
    "items.list": one_of(lambda _: http("GET", f"{ORDERS}/items?where={NO_ORDER}"), 1),
    "items.query": one_of(
        lambda _: http("GET", f"{ORDERS}/indexes/state/items?eq=open&{SUMS}"), 1
    ),
    "items.batch": one_of(
        lambda i: http(
            "POST", ORDERS + "/batch", operations("patch", 1000, i, merge={"n": i})
        )
    ),
    "items.read": one_of(
        lambda i: http(
            "POST", ORDERS + "/batch/read", operations("get", 2000, i, select="$.no")
        )
    ),
    "items.changes": one_of(
        lambda _: http("GET", ORDERS + "/changes?after=start&values=false"), 1
    ),
    "items.live": one_of(lambda _: http("GET", f"{ORDERS}/live?where={NO_ORDER}"), 1),
    "transactions.commit": one_of(
        lambda i: http(
            "POST", COMMIT, operations("patch", 200, i, "orders", merge={"n": i})
        ),
        100,
    ),
    "transactions.commit on a busy item": busy_counter,
    "transactions.commit of a function": checkout,
    "transactions.commit with a query": one_of(count_and_put, 100),
    "transactions.read with a query": one_of(
        lambda _: http(
            "POST", COMMIT + "/read", [dict(op="query", table="orders", limit=500)]
        ),
        1,
    ),
    "items.put with unique values": new_tags,
    "transactions.read": one_of(
        lambda i: http(
            "POST",
            COMMIT + "/read",
            operations("get", 1000, i, "orders", select="$.no"),
        )
    ),
    "procedures.run": one_of(lambda _: script("run", "EVAL", SCRIPT, 1, "n"), 1),
    "procedures.read": one_of(
        lambda _: script("read", "SINTERCARD", 2, "members", "members"), 1
    ),
    "tables.partitions": one_of(lambda _: http("GET", ORDERS + "/partitions"), 1),
    "resp script": one_of(lambda _: redis("EVAL", SCRIPT, 1, "n"), 1),
    "resp read": one_of(lambda _: redis("SINTERCARD", 2, "members", "members"), 1),
    "grpc page": one_of(lambda _: grpc("Documents/Page", _1="orders", _12=NO_ORDER), 1),
}


# It only creates a table.
LEFT_OUT = {"procedures.prepare"}


def bystander(number):
    item = f"/v1/tables/bystanders/items/{number % 8}"
    return Call([http("PUT", item, number), http("GET", item)])
