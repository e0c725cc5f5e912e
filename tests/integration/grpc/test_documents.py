# SPDX-License-Identifier: MIT
"""The service Documents: pages, reads, patches and conditions. Also what the other services show of
compound indexes and failed conditions."""
import json
import random

import pytest

pytest.importorskip("client", reason="needs python3-grpcio and python3-protobuf")
import grpc
from client import PATIENCE, problem

S = grpc.StatusCode
PAGE, READ, WRITE = (f"kvs.v1.Documents/{name}" for name in ("Page", "Read", "Write"))
LIVE = "kvs.v1.Documents/Live"
INBOX = dict(
    name="inbox", path="$.assignee,$.status,$.created", type="string,string,number"
)
TICKETS = {
    b"t%02d"
    % n: dict(assignee=f"u{n % 2}", status=["open", "closed", ""][n % 3], created=n)
    for n in range(60)
}


def write(c, *operations, **more):
    return c.unary(WRITE, table="desk", operations=operations, **more)


def put(key, text, **more):
    return dict(op="OP_PUT", key=key, json=text, **more)


def stored(c, key):
    return c.unary("kvs.v1.Items/Get", table="desk", key=key).value


def pages(c, **fields):
    found = [c.unary(PAGE, table="desk", **fields)]
    while found[-1].next:
        found.append(c.unary(PAGE, table="desk", cursor=found[-1].next, **fields))
    return found


def keys(c, **fields):
    return [item.key for page in pages(c, **fields) for item in page.items]


def tickets(**wanted):
    return [key for key, t in TICKETS.items() if wanted.items() <= t.items()]


@pytest.fixture(autouse=True)
def desk(c):
    c.unary(
        "kvs.v1.Tables/Create", spec=dict(name="desk", partitions=4, indexes=[INBOX])
    )
    results = write(c, *(put(key, json.dumps(t)) for key, t in TICKETS.items())).results
    assert [r.status for r in results] == [201] * len(TICKETS)


def test_pages_of_a_list(c):
    assert keys(c, limit=7) == list(TICKETS)
    assert keys(c, prefix=b"t1", order="ORDER_DESC", limit=3) == list(TICKETS)[19:9:-1]
    assert keys(c, start=b"t05", end=b"t07") == [b"t05", b"t06"]
    item = c.unary(PAGE, table="desk", limit=1).items[0]
    assert (json.loads(item.value), item.content_type) == (
        TICKETS[b"t00"],
        "application/json",
    )
    assert (
        c.unary(PAGE, table="desk", keys_only=True).items[0].WhichOneof("payload")
        is None
    )


def test_pages_and_streams_have_the_items_of_gets(c):
    """Gets come from the service as JSON, and the others in the lean form."""
    rng = random.Random(1)
    values = [
        (b"", ""),
        (b'{"assignee":"\\u00e9","size":1}', "application/json"),
        (b"7", "application/json; charset=utf-8"),
        (b'line\n"two"', "text/plain"),
        (rng.randbytes(100_000), "image/png"),
    ]
    puts = {}
    for _ in range(80):
        key = b"x" + rng.choice([b"", b"\xff", b'"\n']) + b"%d" % rng.getrandbits(40)
        value, content_type = rng.choice(values)
        puts[key.ljust(rng.choice([1, 1024]), b"k")] = dict(
            partition_key=rng.choice([b"", b"ann", b"\xfe"]),
            value=value,
            content_type=content_type,
            ttl=rng.choice(["", "1h"]),
        )
    write(c, *(dict(op="OP_PUT", key=key, **put) for key, put in puts.items()))
    gets = [dict(key=k, partition_key=puts[k]["partition_key"]) for k in sorted(puts)]
    wanted = [r.item for r in c.unary(READ, table="desk", gets=gets).results]
    assert [item.value for item in wanted] == [puts[k]["value"] for k in sorted(puts)]
    for keys_only in False, True:
        for item in wanted if keys_only else ():
            item.ClearField("value")
        asked = dict(prefix=b"x", keys_only=keys_only)
        assert [i for p in pages(c, limit=9, **asked) for i in p.items] == wanted
        listed = c.stream("kvs.v1.Items/List", table="desk", **asked)
        assert [item.SerializeToString() for item in listed] == [
            item.SerializeToString() for item in wanted
        ]


def test_pages_of_a_compound_index(c):
    mine = dict(index="inbox", eq=[b"u1", b"open"])
    assert (
        keys(c, **mine, order="ORDER_DESC", limit=3)
        == tickets(assignee="u1", status="open")[::-1]
    )
    assert keys(c, **mine, from_value=b"9", to_value=b"21") == [b"t09", b"t15"]
    assert keys(c, index="inbox", eq=[b"u1"], prefix=b"cl") == tickets(
        assignee="u1", status="closed"
    )
    assert keys(c, index="inbox", eq=[b"u1", b""]) == tickets(assignee="u1", status="")


def test_filters_counts_and_empty_pages(c):
    found = pages(c, where="@.created == 59", select="$.created", max_examined=8)
    assert [item.json for page in found for item in page.items] == ['{"created":59}']
    assert not found[0].items and sum(page.examined for page in found) == 60
    counted = pages(
        c,
        index="inbox",
        eq=[b"u0"],
        where='@.status == "open"',
        count=True,
        max_examined=8,
    )
    assert sum(page.count for page in counted) == 10 and not any(
        page.items for page in counted
    )


@pytest.mark.parametrize(
    "text",
    [
        '{"id":123456789012345678901234567890,"price":1.10,"e":1E+400,"s":"\\u0000é\\n"}',
        '{"a":' * 100 + "1" + "}" * 100,
        "null",
        '"text"',
    ],
    ids=["digits", "deep", "null", "string"],
)
def test_json_passes_unchanged(c, text):
    assert write(c, put(b"x", text)).results[0].status == 201
    assert stored(c, b"x") == text.encode()
    assert c.unary(PAGE, table="desk", prefix=b"x", select="$").items[0].json == text
    assert (
        c.unary(READ, table="desk", gets=[dict(key=b"x", select="$")])
        .results[0]
        .item.json
        == text
    )


def test_read(c):
    write(c, dict(op="OP_PUT", key=b"\xff", value=b"\xfe"))
    gets = [
        dict(key=b"t01", select="$.status"),
        dict(key=b"\xff", select="$.status"),
        dict(key=b"none"),
        dict(key=b"t01", where="@.created > 1"),
    ]
    results = c.unary(READ, table="desk", gets=gets).results
    assert [r.status for r in results] == [200, 200, 404, 412]
    assert results[0].item.json == '{"status":"closed"}'
    assert (results[1].item.key, results[1].item.value) == (b"\xff", b"\xfe")


def test_patches(c):
    increment = '[{"op":"increment","path":"/n","value":9007199254740993}]'
    results = write(
        c,
        dict(op="OP_PATCH", key=b"t00", merge='{"status":null,"price":1.50}'),
        dict(op="OP_PATCH", key=b"t01", patch=increment, select="$.n", ttl="1h"),
        dict(op="OP_PATCH", key=b"t02", patch='[{"op":"remove","path":"/none"}]'),
        dict(op="OP_PATCH", key=b"t03", merge='{"created":"soon"}'),
        dict(op="OP_DELETE", key=b"t04", where="@.created == 4"),
    ).results
    assert [r.status for r in results] == [204, 200, 409, 400, 204]
    assert stored(c, b"t00") == b'{"assignee":"u0","created":0,"price":1.50}'
    assert results[1].json == '{"n":9007199254740993}' and results[1].expires_at > 0
    assert results[2].problem.code == "patch_failed"
    assert "index 'inbox' cannot hold" in results[3].problem.detail


def test_failed_conditions_have_a_reason(c):
    results = write(
        c,
        put(b"none", "1", where="@.created"),
        put(b"t00", "1", if_absent=True),
        put(b"t01", "1", if_version="99-99"),
        put(b"t02", "1", where="@.created == 3"),
    ).results
    assert [(r.status, r.problem.reason) for r in results] == [
        (412, reason) for reason in ("missing", "exists", "version", "where")
    ]
    again = dict(key=b"t00", value=b"1", if_absent=True)
    batch = c.unary(
        "kvs.v1.Items/Batch", table="desk", operations=[dict(op="OP_PUT", **again)]
    )
    assert batch.results[0].problem.reason == "exists"
    assert (
        problem(
            c.fails("kvs.v1.Items/Put", S.FAILED_PRECONDITION, table="desk", **again)
        )["reason"]
        == "exists"
    )


def test_atomic_writes_and_retries(c):
    plan = dict(key=b"plan", partition_key=b"org")
    write(c, dict(op="OP_PUT", json='{"seats":1}', **plan))
    take = dict(
        op="OP_PATCH", patch='[{"op":"increment","path":"/seats","value":-1}]', **plan
    )
    take.update(where="@.seats > 0", select="$.seats")

    def book(name):
        return write(
            c,
            take,
            put(name, "{}", partition_key=b"org"),
            atomic=True,
            idempotency_key=name,
        )

    first, retry, other = book(b"ann"), book(b"ann"), book(b"bob")
    assert first.results[0].json == '{"seats":0}' and first.results == retry.results
    assert (first.replayed, retry.replayed) == (False, True)
    assert other.results[0].problem.reason == "where" and other.results[1].status >= 400
    assert keys(c, partition_key=b"org", exact=True) == [b"ann", b"plan"]


@pytest.mark.parametrize("path", [WRITE, "kvs.v1.Items/Batch"])
@pytest.mark.parametrize("by", [0, -1, 1 << 40, -(1 << 63)])
def test_add_takes_64_bits_with_a_sign(c, path, by):
    assert c.unary(
        path, table="desk", operations=[dict(op="OP_ADD", key=b"n", by=by)]
    ).results[0].value == str(by)


@pytest.mark.parametrize("path", [WRITE, "kvs.v1.Items/Batch"])
def test_an_add_without_an_amount_is_refused(c, path):
    reply = c.unary(path, table="desk", operations=[dict(op="OP_ADD", key=b"n")])
    assert reply.results[0].status == 400 and "`by`" in reply.results[0].problem.detail


@pytest.mark.parametrize("field", ["json", "merge", "patch"])
@pytest.mark.parametrize("text", ["", "{", '1},{"op":"delete","key":"t00"'])
def test_text_that_is_not_one_json_value_changes_nothing(c, field, text):
    operations = [put(b"new", "1"), dict(op="OP_PUT", key=b"x", **{field: text})]
    error = c.fails(WRITE, S.INVALID_ARGUMENT, table="desk", operations=operations)
    assert (
        f"operations[1].{field} is not JSON: line 1, column" in problem(error)["detail"]
    )
    assert keys(c) == list(TICKETS)


@pytest.mark.parametrize(
    "fields, named",
    [
        (dict(eq=[b"u1"]), "need 'index'"),
        (dict(to_value=b"u1"), "need 'index'"),
        (dict(index="inbox", start=b"t"), "'start'"),
        (dict(where="@.a = 1"), "filter at byte 5"),
        (dict(select="title"), "select"),
        (dict(count=True, limit=5), "limit"),
        (dict(index="inbox", eq=[b"a", b"b", b"1", b"c"]), "eq"),
    ],
)
def test_wrong_pages_are_refused(c, fields, named):
    assert named in c.fails(PAGE, S.INVALID_ARGUMENT, table="desk", **fields).details()


def test_unknown_fields_are_refused(c):
    field_99 = b"\x98\x06\x01"
    page = c.request(PAGE, dict(table="desk"))
    read = c.request(READ, dict(table="desk", gets=[dict(key=b"t00")]))
    delete = c.request(
        WRITE, dict(table="desk", operations=[dict(op="OP_DELETE", key=b"t00")])
    )
    for path, request, part in (
        (PAGE, page, page),
        (READ, read, read.gets[0]),
        (WRITE, delete, delete.operations[0]),
    ):
        part.MergeFromString(field_99)
        with pytest.raises(grpc.RpcError, match="does not know field 99"):
            c.call(path)(request, timeout=PATIENCE)
    assert keys(c) == list(TICKETS)


def test_a_partition_key_gives_only_its_items(c):
    assert keys(c, partition_key=b"t00") == [b"t00"]
    assert keys(c, partition_key=b"t00", exact=True) == [b"t00"]
    with pytest.raises(grpc.RpcError, match="leave out partition_key"):
        keys(c, partition_key=b"t00", exact=False)
    listed = c.stream("kvs.v1.Items/List", table="desk", partition_key=b"t00")
    assert len(list(listed)) == 1


def test_an_atomic_write_spans_partitions(c):
    check = dict(op="OP_CHECK", key=b"t00", if_present=True)
    done = write(c, check, *(put(key, "1") for key in TICKETS), atomic=True)
    assert {r.status for r in done.results} == {204} and not done.warning
    assert {stored(c, key) for key in TICKETS} == {b"1"}


def test_a_pointer_with_a_star_is_refused(c):
    starred = dict(add_indexes=[dict(name="sku", path="/lines/*/sku")])
    with pytest.raises(grpc.RpcError, match="has no step"):
        c.unary("kvs.v1.Tables/Alter", table="desk", patch=starred)


def test_compound_indexes_in_the_other_services(c):
    tags = dict(name="tags", path="$.tags[*],$['a,b']", type="string,number")
    c.unary("kvs.v1.Tables/Alter", table="desk", patch=dict(add_indexes=[tags]))
    indexes = c.unary("kvs.v1.Tables/Get", table="desk").indexes
    assert [dict(name=i.name, path=i.path, type=i.type) for i in indexes] == [
        INBOX,
        tags,
    ]
    found = c.stream("kvs.v1.Items/Query", table="desk", index="inbox", eq=b"u1")
    assert sorted(item.key for item in found) == tickets(assignee="u1")


def test_several_values_and_the_previous_page(c):
    query = dict(
        table="desk", index="inbox", eq=[b"u0"], any_of=[b"open", b""], limit=4
    )
    first = c.unary(PAGE, **query)
    second = c.unary(PAGE, cursor=first.next, **query)
    assert [item.key for item in first.items] == [b"t00", b"t02", b"t06", b"t08"]
    assert c.unary(PAGE, before=second.previous, **query).items == first.items
    c.fails(PAGE, S.INVALID_ARGUMENT, table="desk", any_of=[b"open"])


def test_statistics_and_upserts(c):
    merge = dict(op="OP_PATCH", key=b"new", merge='{"created":-0.25}')
    results = write(c, merge, dict(merge, upsert=True)).results
    assert [r.status for r in results] == [404, 201]
    page = c.unary(
        PAGE, table="desk", count=True, stats="$.created,$.none", group_by="$.assignee"
    )
    found = {
        group.by: [group.count] + [(s.count, s.sum, s.min, s.max) for s in group.stats]
        for group in page.groups
    }
    assert found['["u1"]'] == [30, (30, "900", "1", "59"), (0, "0", "", "")]
    assert found["[null]"][:2] == [1, (1, "-0.25", "-0.25", "-0.25")]


def test_a_live_query_continues_after_its_cursor(c):
    query = dict(table="desk", index="inbox", eq=[b"u0"], any_of=[b"open", b"closed"])
    held: dict[str, bytes] = {}

    def follow(replies, expected: list[bytes]) -> str:
        for reply in replies:
            for change in reply.changes:
                held.pop(change.id, None)
                if change.HasField("item"):
                    held[change.id] = change.item.key
            if reply.ready and sorted(held.values()) == sorted(expected):
                return reply.next
        raise AssertionError("the call has ended")

    mine = tickets(assignee="u0", status="open") + tickets(
        assignee="u0", status="closed"
    )
    replies = c.stream(LIVE, **query)
    follow(replies, mine)
    write(c, dict(op="OP_DELETE", key=mine[0]))
    cursor = follow(replies, mine[1:])
    replies.cancel()
    write(c, dict(op="OP_PATCH", key=mine[1], merge='{"status":""}'))
    replies = c.stream(LIVE, after=cursor, **query)
    follow(replies, mine[2:])
    replies.cancel()
    with pytest.raises(grpc.RpcError) as refused:
        next(c.stream(LIVE, table="desk", eq=[b"u0"]))
    assert refused.value.code() == S.INVALID_ARGUMENT


def test_a_live_query_with_a_limit_repeats_its_whole_result(c):
    replies = c.stream(LIVE, table="desk", limit=2, order="ORDER_DESC")

    def shown() -> list[bytes]:
        reply = next(reply for reply in replies if reply.reset)
        return [change.item.key for change in reply.changes]

    assert shown() == [b"t59", b"t58"]
    write(c, dict(op="OP_DELETE", key=b"t59"))
    assert shown() == [b"t58", b"t57"]
    replies.cancel()
