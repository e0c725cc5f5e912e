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
