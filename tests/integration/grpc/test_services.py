# SPDX-License-Identifier: MIT
"""The public services, health and reflection."""
import concurrent.futures

import pytest

pytest.importorskip("client", reason="needs python3-grpcio and python3-protobuf")
import grpc
from client import PATIENCE, problem, trailer
from harness import shortly

S = grpc.StatusCode
ITEMS, TABLES, CLUSTER = "kvs.v1.Items/", "kvs.v1.Tables/", "kvs.v1.Cluster/"
SPEC = dict(
    name="t",
    partitions=4,
    ttl="none",
    max_items="0",
    indexes=[
        dict(name="color", type="string"),
        dict(name="size", type="number", path="/size"),
    ],
)


@pytest.fixture
def table(c):
    c.unary(TABLES + "Create", spec=SPEC)


def test_tables(c):
    t = c.unary(TABLES + "Create", spec=SPEC)
    assert (t.name, t.partitions, [i.name for i in t.indexes]) == (
        "t",
        4,
        ["color", "size"],
    )
    assert t.id > 0 and t.hash.seed
    e = c.fails(TABLES + "Create", S.ALREADY_EXISTS, spec=SPEC)
    assert problem(e)["status"] == 409
    c.fails(TABLES + "Create", S.INVALID_ARGUMENT, spec=dict(name="Bad Name"))
    c.fails(TABLES + "Get", S.NOT_FOUND, table="none")
    t = c.unary(
        TABLES + "Alter",
        table="t",
        patch=dict(ttl="1h", add_indexes=[dict(name="later", type="string")]),
    )
    assert (t.ttl_ms, len(t.indexes)) == (3600000, 3)
    c.unary(TABLES + "Alter", table="t", patch=dict(ttl="none"))
    assert [t.name for t in c.unary(TABLES + "List").tables] == ["t"]
    partitions = c.unary(TABLES + "Partitions", table="t").partitions
    assert [(p.id, p.leader) for p in partitions] == [
        (i, "standalone-1") for i in range(4)
    ]
    for p in c.unary(TABLES + "Partitions", table="t", digest=True).partitions:
        [r] = p.replica_status
        assert (r.node, r.state, r.hw, r.digest) == (
            "standalone-1",
            "online",
            0,
            "0" * 16,
        )
    c.unary(TABLES + "Create", spec=dict(name="gone"))
    assert c.unary(TABLES + "Drop", table="gone").status == 204
    c.fails(TABLES + "Get", S.NOT_FOUND, table="gone")


@pytest.mark.usefixtures("table")
def test_items(c):
    for key in (b"k", b"\0", b"a\xff/b", b"x" * 1024):
        for value in (b"", b"v", b"\0\xff" * 1000):
            r = c.unary(
                ITEMS + "Put", table="t", key=key, value=value, content_type="text/x"
            )
            assert (
                r.status in (201, 204) and r.version and r.served_by == "standalone-1"
            )
            g = c.unary(ITEMS + "Get", table="t", key=key)
            assert (g.status, g.value, g.content_type, g.version) == (
                200,
                value,
                "text/x",
                r.version,
            )
    g = c.unary(
        ITEMS + "Get",
        table="t",
        key=b"k",
        if_not_version=c.unary(ITEMS + "Get", table="t", key=b"k").version,
    )
    assert (g.status, g.value) == (304, b"")
    assert c.unary(ITEMS + "Delete", table="t", key=b"k").status == 204
    e = c.fails(ITEMS + "Get", S.NOT_FOUND, table="t", key=b"k")
    assert problem(e)["code"] == "not_found"
    assert e.details() and trailer(e, "kvs-request-id")
    c.fails(ITEMS + "Delete", S.NOT_FOUND, table="t", key=b"k")
    c.fails(ITEMS + "Put", S.INVALID_ARGUMENT, table="t", key=b"")
    c.fails(ITEMS + "Put", S.INVALID_ARGUMENT, table="t", key=b"x" * 1025)
    c.fails(ITEMS + "Put", S.INVALID_ARGUMENT, table="t", key=b"k", ttl="soon")
    c.fails(ITEMS + "Put", S.NOT_FOUND, table="none", key=b"k")
    c.fails(ITEMS + "Get", S.INVALID_ARGUMENT, table="t\0", key=b"k")


@pytest.mark.usefixtures("table")
def test_waits(c):
    """A get that waits returns after a write or when its time is over."""
    c.fails(ITEMS + "Get", S.NOT_FOUND, table="t", key=b"w", wait="100ms")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        created = pool.submit(c.unary, ITEMS + "Get", table="t", key=b"w", wait="1m")
        first = c.unary(ITEMS + "Put", table="t", key=b"w", value=b"1").version
        assert (created.result().version, created.result().value) == (first, b"1")
        changed = pool.submit(
            c.unary, ITEMS + "Get", table="t", key=b"w", if_not_version=first, wait="1m"
        )
        c.unary(ITEMS + "Put", table="t", key=b"w", value=b"2")
        assert (changed.result().status, changed.result().value) == (200, b"2")
    c.fails(ITEMS + "Get", S.INVALID_ARGUMENT, table="t", key=b"w", wait="6m")


@pytest.mark.usefixtures("table")
def test_conditions(c):
    first = c.unary(
        ITEMS + "Put", table="t", key=b"c", value=b"1", if_absent=True
    ).version
    e = c.fails(
        ITEMS + "Put", S.FAILED_PRECONDITION, table="t", key=b"c", if_absent=True
    )
    assert (problem(e)["code"], problem(e)["outcome"]) == (
        "precondition_failed",
        "not_applied",
    )
    c.fails(ITEMS + "Put", S.FAILED_PRECONDITION, table="t", key=b"c", if_version="9-9")
    second = c.unary(ITEMS + "Put", table="t", key=b"c", value=b"2", if_version=first)
    assert second.status == 204
    c.fails(
        ITEMS + "Delete", S.FAILED_PRECONDITION, table="t", key=b"c", if_version=first
    )
    put = dict(table="t", key=b"i", value=b"1", idempotency_key=b"once")
    assert (
        c.unary(ITEMS + "Put", **put).version == c.unary(ITEMS + "Put", **put).version
    )
    put["value"] = b"2"
    assert problem(c.fails(ITEMS + "Put", S.INVALID_ARGUMENT, **put))["status"] == 422
    assert c.unary(ITEMS + "Put", table="t", key=b"e", ttl="1h").expires_at > 0


def test_indexes(c):
    c.unary(
        TABLES + "Create",
        spec=dict(
            name="x",
            partitions=3,
            indexes=[
                dict(name="color", type="string"),
                dict(name="weight", type="number"),
                dict(name="size", type="number", path="/size"),
            ],
        ),
    )
    for i in range(20):
        c.unary(
            ITEMS + "Put",
            table="x",
            key=b"%02d" % i,
            value=b'{"size": %d}' % i,
            content_type="application/json",
            indexes=c.indexes(
                color=["red=&%", "blue"] if i % 2 else ["green"], weight=[i / 4]
            ),
        )

    def keys(**query):
        return [i.key for i in c.stream(ITEMS + "Query", table="x", **query)]

    assert keys(index="color", eq=b"red=&%") == [b"%02d" % i for i in range(1, 20, 2)]
    assert keys(index="size", from_value=b"3", to_value=b"6") == [b"03", b"04", b"05"]
    assert keys(index="size", order="ORDER_DESC", limit=2) == [b"19", b"18"]
    assert keys(index="weight", eq=b"0.25") == [b"01"]
    item = next(c.stream(ITEMS + "Query", table="x", index="size", eq=b"7"))
    assert [v.text for v in item.indexes["color"].values] == ["red=&%", "blue"]
    assert [v.number for v in item.indexes["weight"].values] == [1.75]
    try:
        keys(index="none", eq=b"1")
    except grpc.RpcError as e:
        assert e.code() == S.NOT_FOUND
    else:
        raise AssertionError("a query of a missing index succeeded")


@pytest.fixture
def filled(c):
    c.unary(TABLES + "Create", spec=dict(name="b", partitions=4))
    r = c.unary(
        ITEMS + "Batch",
        table="b",
        operations=[
            dict(op="OP_PUT", key=b"\xff%d" % i, value=b"\0%d" % i) for i in range(2500)
        ],
    )
    assert [x.status for x in r.results] == [201] * 2500


@pytest.mark.usefixtures("filled")
def test_batches(c):
    r = c.unary(
        ITEMS + "Batch",
        table="b",
        operations=[
            dict(op="OP_GET", key=b"\xff7"),
            dict(op="OP_DELETE", key=b"\xff8"),
            dict(op="OP_GET", key=b"none"),
            dict(op="OP_PUT", key=b"\xff9", value=b"", if_absent=True),
        ],
    )
    assert [x.status for x in r.results] == [200, 204, 404, 412]
    assert (r.results[0].item.key, r.results[0].item.value) == (b"\xff7", b"\x007")
    assert r.results[2].problem.code == "not_found"
    r = c.unary(ITEMS + "Batch", table="b", operations=[dict(key=b"k")]).results[0]
    assert (r.status, r.problem.status) == (400, 400)
    deletes = [dict(op="OP_DELETE", key=b"none%d" % i) for i in range(20)]
    r = c.unary(ITEMS + "Batch", table="b", atomic=True, operations=deletes)
    assert [x.status for x in r.results] == [404] * 20


@pytest.mark.usefixtures("filled")
def test_lists(c):
    items = list(c.stream(ITEMS + "List", table="b"))
    assert len(items) == 2500
    assert [i.key for i in items] == sorted(i.key for i in items)
    assert all(i.value == b"\0" + i.key[1:] for i in items)
    some = c.stream(ITEMS + "List", table="b", limit=1200, keys_only=True)
    got = list(some)
    assert [i.key for i in got] == [i.key for i in items[:1200]]
    assert not any(i.HasField("value") for i in got)
    rest = c.stream(
        ITEMS + "List",
        table="b",
        keys_only=True,
        cursor=dict(some.trailing_metadata())["kvs-next"],
    )
    assert [i.key for i in rest] == [i.key for i in items[1200:]]
    assert "kvs-next" not in dict(rest.trailing_metadata())
    assert len(
        list(c.stream(ITEMS + "List", table="b", prefix=b"\xff1", end=b"\xff11"))
    ) == len([i for i in items if b"\xff1" <= i.key < b"\xff11"])
    assert list(c.stream(ITEMS + "List", table="b", prefix=b"none")) == []


def test_changes(c):
    """Receives a copy of the table, then changes until the call is cancelled, and continues
    from the cursor."""
    kind = c.make("kvs.v1.Change").Kind
    c.unary(
        TABLES + "Create",
        spec=dict(name="f", partitions=3, indexes=[dict(name="color")]),
    )
    for i in range(20):
        c.unary(
            ITEMS + "Put",
            table="f",
            key=b"\xff%d" % i,
            value=b"\0",
            indexes=c.indexes(color=["red"]),
        )
    replies, seen = c.stream(ITEMS + "Changes", table="f", after="start"), []
    while not seen or seen[-1].kind != kind.Value("KIND_COPIED"):
        reply = next(replies)
        seen += reply.changes
    assert sorted(s.key for s in seen[:-1]) == sorted(b"\xff%d" % i for i in range(20))
    assert all(
        (s.kind, s.value) == (kind.Value("KIND_COPY"), b"\0") and s.version
        for s in seen[:-1]
    )
    assert seen[0].indexes["color"].values[0].text == "red"
    written = c.unary(ITEMS + "Put", table="f", key=b"new", value=b"v").version
    while not reply.changes or reply.changes[-1].key != b"new":
        cursor, reply = reply.next, next(replies)
    assert (reply.changes[-1].version, reply.changes[-1].kind) == (
        written,
        kind.Value("KIND_PUT"),
    )
    replies.cancel()
    again = c.stream(ITEMS + "Changes", table="f", after=cursor, keys_only=True)
    first = next(again).changes[0]
    assert (first.key, first.value_bytes, first.HasField("value")) == (b"new", 1, False)
    c.unary(TABLES + "Drop", table="f")
    try:
        while next(again):
            pass
    except grpc.RpcError as e:
        assert e.code() == S.NOT_FOUND
    c.unary(TABLES + "Create", spec=dict(name="f"))
    try:
        next(c.stream(ITEMS + "Changes", table="f", after=cursor))
        raise AssertionError("a cursor of another table was accepted")
    except grpc.RpcError as e:
        assert (e.code(), problem(e)["reason"]) == (S.OUT_OF_RANGE, "new_table")


def test_cluster(c):
    shortly("it is healthy", lambda: c.unary(CLUSTER + "Get").status == "healthy")
    assert [n.state for n in c.unary(CLUSTER + "Nodes").nodes] == ["active"]
    assert c.unary(CLUSTER + "Quorum").leader
    assert any(s.name for s in c.unary(CLUSTER + "Configuration").configuration)
    watch = c.stream(CLUSTER + "Watch")
    first = next(watch)
    c.unary(TABLES + "Create", spec=dict(name="watched", partitions=2))
    while not any(t.name == "watched" for t in next(watch).tables):
        pass
    watch.cancel()
    watch = c.stream(CLUSTER + "Watch", after=first.version)
    assert next(watch).version > first.version
    watch.cancel()


def test_health(c):
    check = "grpc.health.v1.Health/Check"
    assert c.unary(check).status == 1
    assert c.unary(check, service="kvs.v1.Items").status == 1
    c.fails(check, S.NOT_FOUND, service="kvs.v1.None")
    c.fails(check, S.NOT_FOUND, service="kvs.v1.Items/Put" + 60000 * "\0")
    for service, status in (("", 1), ("kvs.v1.None", 3)):
        watch = c.stream("grpc.health.v1.Health/Watch", service=service)
        assert next(watch).status == status
        watch.cancel()


@pytest.mark.parametrize("version", ["v1", "v1alpha"])
def test_reflection(c, version):
    path = f"grpc.reflection.{version}.ServerReflection/ServerReflectionInfo"
    asks = [
        dict(list_services=""),
        dict(file_by_filename="kvs/v1/items.proto"),
        dict(file_containing_symbol="kvs.v1.Tables.Create"),
        dict(file_containing_symbol=f"grpc.reflection.{version}.ServerReflection"),
        dict(file_containing_symbol="kvs.v1.None"),
        dict(all_extension_numbers_of_type="kvs.v1.Item"),
        {},
    ]
    call = c.call(path, "stream_stream")
    r = list(call(iter(c.request(path, a) for a in asks), timeout=PATIENCE))
    assert len(r) == len(asks)
    names = {s.name for s in r[0].list_services_response.service}
    assert {"kvs.v1.Items", "kvs.v1.Peer", "grpc.health.v1.Health"} <= names, names
    for answer, file in ((r[1], "items"), (r[2], "tables"), (r[3], "reflection")):
        proto = answer.file_descriptor_response.file_descriptor_proto[0]
        assert f"/{file}.proto".encode() in proto[:60], proto[:60]
    assert [a.error_response.error_code for a in r[4:]] == [5, 5, 3]
    assert r[1].original_request.file_by_filename == "kvs/v1/items.proto"
