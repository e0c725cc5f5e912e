# SPDX-License-Identifier: MIT
"""The service Transactions."""
import pytest

pytest.importorskip("client", reason="needs python3-grpcio and python3-protobuf")
import grpc
from client import PATIENCE, problem

S = grpc.StatusCode
COMMIT, READ = "kvs.v1.Transactions/Commit", "kvs.v1.Transactions/Read"
TEA, ORDER = dict(table="stock", key=b"tea"), dict(table="orders", key=b"\xff1")
GETS = [dict(op="OP_GET", **TEA), dict(op="OP_GET", **ORDER)]
TAKE = '[{"op":"increment","path":"/left","value":-1}]'
BUY = [
    dict(op="OP_PATCH", patch=TAKE, where="@.left > 0", select="$.left", **TEA),
    dict(op="OP_PUT", json="{}", if_absent=True, **ORDER),
    dict(op="OP_CHECK", if_present=True, **TEA),
]


@pytest.fixture(autouse=True)
def tables(c):
    for name in ("stock", "orders"):
        c.unary("kvs.v1.Tables/Create", spec=dict(name=name, partitions=2))
    c.unary(COMMIT, operations=[dict(op="OP_PUT", json='{"left":2}', **TEA)])


def values(c):
    return [r.item.value for r in c.unary(READ, operations=GETS).results]


def test_a_retry_gets_the_first_results(c):
    first, retry = (
        c.unary(COMMIT, operations=BUY, idempotency_key=b"once") for _ in range(2)
    )
    assert [r.status for r in first.results] == [200, 201, 204]
    assert first.results[0].json == '{"left":1}' and first.results == retry.results
    assert (first.replayed, retry.replayed) == (False, True)
    assert values(c) == [b'{"left":1}', b"{}"]


def test_a_failure_names_its_operation_and_changes_nothing(c):
    c.unary(COMMIT, operations=BUY)
    failure = problem(c.fails(COMMIT, S.FAILED_PRECONDITION, operations=BUY))
    assert (failure["operation"], failure["reason"]) == (1, "exists")
    assert values(c) == [b'{"left":1}', b"{}"]


def test_a_read_takes_no_writes_and_continues_after_a_missing_item(c):
    c.fails(READ, S.INVALID_ARGUMENT, operations=BUY)
    assert [r.status for r in c.unary(READ, operations=GETS).results] == [200, 404]


def test_reservations(c):
    c.fails(COMMIT, S.INVALID_ARGUMENT, operations=GETS, reserve="2s")
    c.unary(COMMIT, operations=GETS, reservation="mine", reserve="2s")
    c.unary(COMMIT, operations=BUY, reservation="mine")


@pytest.mark.parametrize("path", [COMMIT, READ])
def test_what_would_be_lost_is_refused(c, path):
    broken = dict(op="OP_PUT", json='1,"if_absent":true', **TEA)
    error = c.fails(path, S.INVALID_ARGUMENT, operations=[broken])
    assert problem(error)["code"] == "malformed_json"
    request = c.request(path, dict(operations=GETS))
    request.operations[0].MergeFromString(b"\x98\x06\x01")
    with pytest.raises(grpc.RpcError, match="does not know field 99"):
        c.call(path)(request, timeout=PATIENCE)


def test_a_batch_refuses_the_table_of_an_operation(c):
    put = dict(op="OP_PUT", json="{}", **ORDER)
    done = c.unary("kvs.v1.Documents/Write", table="stock", operations=[put])
    assert done.results[0].status == 400


def test_a_query_has_a_result_and_a_version_that_guards_a_commit(c):
    index = dict(name="by", path="$.who,$.n", type="string,number")
    c.unary("kvs.v1.Tables/Create", spec=dict(name="holds", indexes=[index]))

    def hold(n):
        text = '{"who":"%s","n":%d}' % ("ab"[n % 2], n)
        return dict(op="OP_PUT", table="holds", key=b"\xff%d" % n, json=text)

    c.unary(COMMIT, operations=[hold(n) for n in range(6)])
    query = dict(op="OP_QUERY", table="holds")
    count = dict(query, index="by", eq=[b"a"], count=True, stats="$.n")
    last = dict(query, index="by", any_of=[b"a", b"b"], from_value=b"1", to_value=b"5")
    last.update(order="ORDER_DESC", limit=2, select="$.n")
    keys = dict(query, start=b"\xff5", keys_only=True)
    counted, selected, listed = c.unary(READ, operations=[count, last, keys]).results
    assert (counted.count, counted.groups[0].stats[0].sum) == (3, "6")
    assert [item.json for item in selected.items] == ['{"n":4}', '{"n":3}']
    assert [(i.key, i.HasField("value")) for i in listed.items] == [(b"\xff5", False)]
    guard = dict(count, if_version=counted.version)
    c.unary(COMMIT, operations=[guard, hold(6)])
    failure = c.fails(COMMIT, S.FAILED_PRECONDITION, operations=[guard, hold(8)])
    assert problem(failure)["operation"] == 0


def test_a_table_has_rules_and_keeps_previous_values(c):
    index = dict(name="n", path="$.n", type="number", unique="table")
    spec = dict(name="rules", indexes=[index], check="@.n > 0", keep_previous=True)
    table = c.unary("kvs.v1.Tables/Create", spec=spec)
    assert (table.indexes[0].unique, table.check) == ("table", "@.n > 0")
    puts = [
        dict(op="OP_PUT", key=key, json='{"n":%d}' % n)
        for key, n in ((b"a", 1), (b"b", 1), (b"c", 0))
    ]
    problems = [
        c.unary("kvs.v1.Documents/Write", table="rules", operations=[put])
        .results[0]
        .problem
        for put in puts
    ]
    assert [(p.code, p.index) for p in problems] == [
        ("", ""),
        ("duplicate", "n"),
        ("check_failed", ""),
    ]
    replies = c.stream("kvs.v1.Items/Changes", table="rules")
    next(replies)
    c.unary("kvs.v1.Items/Delete", table="rules", key=b"a")
    change = next(change for reply in replies for change in reply.changes)
    replies.cancel()
    assert change.previous.value == b'{"n":1}'
    patch = dict(check="", keep_previous=False)
    table = c.unary("kvs.v1.Tables/Alter", table="rules", patch=patch)
    assert (table.check, table.keep_previous) == ("", False)
