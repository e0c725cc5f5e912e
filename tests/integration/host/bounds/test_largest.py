# SPDX-License-Identifier: MIT
"""Sends each request of largest.py from 100 clients at once. The process stays below
1.25 times its memory limit, some of the clients are served, and so is another one.

The variable KVS_ROWS has a regular expression for the rows to send."""
import contextlib
import functools
import os
import re
import urllib.request

import largest
import pytest
from crowd import IS_MEASURED, MIB, Words, http, peak_mib, send_at_once
from harness import until
from streams import live_streams

LIMIT_MIB, BALLAST_MIB, CLIENTS = 512, 32, 100
SETTINGS = ["plugins.command.search={}", "plugins.command.json={}"]
SETTINGS += ["plugins.procedure.redis.commands.timeout=60s"]
ROWS = re.compile(os.environ.get("KVS_ROWS", ""))
# Rows that must be refused, because their bodies are only bytes.
MALFORMED = {"keys.describe", "keys.load"}


def test_each_method_and_command_has_a_row(start):
    with start(1, LIMIT_MIB, *SETTINGS) as cluster:
        server = cluster.servers[0]
        paths = server.must("GET", "/openapi.json")["paths"].values()
        commands = server.redis()("COMMAND")
    methods = {
        v["operationId"] for p in paths for v in p.values() if "operationId" in v
    }
    methods -= largest.METHODS_LEFT_OUT | largest.OTHER_METHODS
    methods = {m for m in methods if m.split(".")[0] not in largest.OTHER_GROUPS}
    assert methods - set(largest.METHODS) == set()
    names = {
        name.decode().upper()
        for name, _, flags, first_key, *_ in commands
        if first_key > 0 or {"write", "readonly", "movablekeys"} & set(flags)
    }
    rows = {part.split()[0] for row in largest.ROWS for part in row.split(";")}
    assert len(names) > 200
    assert names - rows - largest.LEFT_OUT == set()


class Stage:
    """A server with the data that the rows name."""

    def __init__(self, server, partitions):
        self.server, self.partitions, self.redis = server, partitions, server.redis()
        self.create("redis-0", slots="on")
        self.create("large")
        self.create("orders", indexes=[self.index("titles", "$.status,$.title")])
        self.create_new()
        self.put("/v1/tables/large/items/largest", largest.VALUE, largest.RAW)
        self.put_document()
        self.create("ballast")
        for i in range(BALLAST_MIB // 16):
            self.put(f"/v1/tables/ballast/items/{i}", largest.VALUE, largest.RAW)
        self.create("own")
        for i in range(CLIENTS * largest.OWN_COUNT):
            document = {"text": os.urandom(largest.OWN_SIZE // 2).hex()}
            server.must("PUT", f"/v1/tables/own/items/{i}", document)
        for at in range(0, largest.DOCUMENTS, 5000):
            puts = [
                dict(op="put", key=f"d{i}", json=largest.document(i))
                for i in range(at, at + 5000)
            ]
            server.must("POST", "/v1/tables/orders/batch", puts)
        self.fill_redis()

    def create(self, name, **more):
        spec = dict(name=name, partitions=self.partitions, max_value_bytes=16 * MIB)
        self.server.must("POST", "/v1/tables", spec | more, also=[409])

    def index(self, name, path):
        return dict(name=name, type="string,string", path=path)

    def create_new(self):
        indexes = [self.index(n, f"$.tags[*],$.{n}") for n in ("title", "status")]
        self.create("new", indexes=indexes)

    def once(self, port, pieces):
        return send_at_once(port, [pieces], lambda: None, late_s=0)[0]

    def put(self, target, body, kind):
        def is_stored():
            sender = self.once(self.server.port, http("PUT", target, body, kind))
            return sender.head.startswith(b"HTTP/1.1 20")

        until("PUT " + target, is_stored)

    def put_document(self):
        body = b'{"text":"%s"}' % (b"x" * 3 * MIB)
        self.put("/v1/tables/large/items/document", body, "application/json")

    def make_keys(self, *kinds):
        for kind in kinds:
            for tag in range(largest.TAGS):
                rows = ";".join([f"DEL @{kind}", *largest.KEYS[kind]])
                request = largest.redis_request(rows, tag)
                port = self.server.ports["resp"]
                until(kind, lambda: b"-OOM" not in self.once(port, request).ends())

    def fill_redis(self):
        r = self.redis
        until("a write", lambda: r("SET", "largest", largest.VALUE) == "OK")
        self.make_keys(*largest.KEYS)
        r.pipeline([("SET", f"small:{i}", m) for i, m in enumerate(largest.MEMBERS)])
        vectors = range(largest.VECTORS)
        r.pipeline([("HSET", f"chunk:{i}", "v", largest.VECTOR) for i in vectors])
        schema = "SCHEMA", "v", "VECTOR", "FLAT", 6, *largest.VECTOR_FORM
        assert r("FT.CREATE", "chunks", "PREFIX", 1, "chunk:", *schema) == "OK"
        assert r("FUNCTION", "LOAD", largest.LIBRARY) == b"bounds"
        script = "return redis.call('HGETALL', KEYS[1])"
        self.words = {
            "SHA": r("SCRIPT", "LOAD", script),
            "PAYLOAD": Words([r("DUMP", "{0}hash")]),
        }

    def place_of(self, key):
        slot = self.redis("CLUSTER", "KEYSLOT", key)
        return f"partition={slot * self.partitions // 16384}&of={self.partitions}"

    @functools.cached_property
    def prepared(self):
        """What the rows of the methods need."""
        request = urllib.request.Request(
            self.server.url + "/v1/tables/large/backup", b""
        )
        with urllib.request.urlopen(request) as response:
            backup = response.read()
        places = {key: self.place_of(key) for key in ("{0}", "largest")}
        return places | {"backup": backup, "page": functools.cache(self.begin_backup)}

    def begin_backup(self):
        """Returns the query for a page that has the largest item."""
        for i in range(self.partitions):
            query = f"partition={i}"
            begun = self.server.must("POST", "/v1/tables/large/backup?" + query)
            query = f"partition={i}&cursor={begun['cursor']}"
            if begun["bytes"] > 16 * MIB:
                return query
            self.server.must("DELETE", "/v1/tables/large/backup?" + query)
        raise AssertionError("the largest item is missing")

    def get_is_answered(self):
        assert self.server.ask("GET", "/v1/tables/orders/items/d1") == (
            200,
            largest.document(1),
        )
        assert self.redis("GET", "small:1") == largest.MEMBERS[1]

    def crowd(self, port, requests):
        """Returns the senders, and the memory of the process."""
        peak_mib(self.server)
        senders = send_at_once(port, requests, self.get_is_answered)
        return senders, peak_mib(self.server)

    def is_tidy(self):
        return self.server.metric("kvs_storage_memory_bytes") < 0.85 * LIMIT_MIB * MIB

    def tidy_redis(self, row):
        own = [largest.commands_of("DEL @own", i)[0] for i in range(CLIENTS)]
        new = [("DEL", f"{{0}}new:{i}") for i in range(largest.COUNT) if "NEW" in row]
        self.redis.pipeline([*own, *new, ("DEL", b"n" * 3 * MIB, b"x" * 3 * MIB)])
        if "write" in (self.redis("COMMAND", "INFO", row.split()[0].strip(";"))[0][2]):
            self.make_keys(*(k for k in largest.KEYS if f"@{k} " in row + " "))
        until("the memory is free again", self.is_tidy)

    def tidy_tables(self):
        self.redis("DEL", "{0}new")
        for table in self.server.must("GET", "/v1/tables")["tables"]:
            if table["name"] == "new" or table["name"].startswith("copy"):
                self.server.must("DELETE", "/v1/tables/" + table["name"], also=[404])
        self.create_new()
        until("the memory is free again", self.is_tidy)
        self.put_document()


@pytest.fixture(scope="module", params=[1, 64])
def stage(request, start):
    with start(1, LIMIT_MIB, *SETTINGS) as cluster:
        stage = Stage(cluster.servers[0], request.param)
        yield stage
        reserved = "kvs_storage_request_bytes"
        until("all is released", lambda: stage.server.metric(reserved) == 0)


def check_peak(peak):
    print(f"peak: {peak} MiB")
    assert peak < 1.25 * LIMIT_MIB or not IS_MEASURED


@pytest.mark.parametrize("row", [r for r in largest.ROWS if ROWS.search(r)])
def test_command(stage, row):
    requests = [largest.redis_request(row, i, stage.words) for i in range(CLIENTS)]
    senders, peak = stage.crowd(stage.server.ports["resp"], requests)
    stage.tidy_redis(row)
    check_peak(peak)
    assert any(b"\r\n-" not in b"\r\n" + s.head[:200] for s in senders), senders[0].head


@pytest.mark.parametrize(
    "method, nth",
    [
        (method, nth)
        for method, rows in largest.METHODS.items()
        for nth in range(len(rows))
        if ROWS.search(method)
    ],
)
def test_method(stage, method, nth):
    make = largest.METHODS[method][nth]
    requests = [make(i, stage.prepared) for i in range(CLIENTS)]
    senders, peak = stage.crowd(stage.server.port, requests)
    stage.tidy_tables()
    check_peak(peak)
    statuses = {int(s.head[9:12]) for s in senders if s.head}
    served = {400} if method in MALFORMED else {200, 201, 204, 412}
    assert statuses & served, senders[0].head
    if (
        method == "backup.page"
    ):  # all have one cursor, and a large page is sent only once
        served.add(404)
    for s in senders:
        if s.head and int(s.head[9:12]) not in served:
            assert b'"retryable":true' in s.head, s.head


@pytest.mark.parametrize("table", ["orders", "own"])
@pytest.mark.parametrize("window", [0, 0x3FFF0000], ids=["unread", "read"])
def test_live_queries_over_grpc(stage, table, window):
    """One connection carries many, so there are far more than a hundred."""
    peak_mib(stage.server)
    with contextlib.ExitStack() as stack:
        assert live_streams(stack, stage.server, table, 7000, window) > 0
        stage.get_is_answered()
        check_peak(peak_mib(stage.server))
