# SPDX-License-Identifier: MIT
"""Transactions that are a list of operations. Functions are in _transaction.py."""

from __future__ import annotations

from dataclasses import dataclass
from typing import (
    TYPE_CHECKING,
    Any,
    Dict,
    Iterable,
    List,
    Mapping,
    Optional,
    Sequence,
    Tuple,
    TypeVar,
    Union,
)
from urllib.parse import urlencode

from ._batch import Batch
from ._errors import Error, InvalidRequest
from ._operation import Operation
from ._patches import Patch
from ._reply import Reply
from ._request import Request
from ._response import Row, parse_results
from ._values import Duration, Item, Key, exact_json

if TYPE_CHECKING:
    from . import Table as BlockingTable
    from ._session import Sessions
    from .asyncio import Table

    AnyTable = Union[Table[Any], BlockingTable[Any]]

RESERVE_SECONDS = 2  # the most that servers allow
HELD_SECONDS_MAX = 3  # how long servers let a request wait for its items

W = TypeVar("W", bound="Writes")
Name = Tuple[str, bytes, bytes]  # of an item: its table, partition key and key


class Step:
    """An operation of a transaction, with its table."""

    __slots__ = ("is_query", "name", "operation", "table")

    def __init__(self, table: Table[Any], operation: Operation) -> None:
        self.table = table
        self.operation = operation
        self.is_query = operation.kind == "query"
        # No item has an empty partition key.
        partition_key = b"" if self.is_query else operation.routing_key
        self.name: Name = table.name, partition_key, operation.key

    @classmethod
    def of(cls, batch: Batch[Any]) -> Step:
        """Takes the only operation of a batch, which has checked its arguments."""
        batch.operations[0].members["table"] = batch.table.name
        return cls(batch.table, batch.operations[0])

    def __str__(self) -> str:
        return f"{self.operation} in {self.table.name}"

    def with_kind(self, kind: str, **members: Any) -> Step:
        """Returns another operation on the same item."""
        members["table"] = self.table.name
        return Step(self.table, self.operation.with_kind(kind, **members))


def batch_in(table: AnyTable) -> Batch[Any]:
    inner: Any = getattr(table, "inner", table)
    if not hasattr(inner, "calls"):
        raise TypeError(f"expected a Table from client.table, not {table!r}")
    return Batch(inner, atomic=False)


def gets_of(items: Iterable[Tuple[AnyTable, Key]]) -> List[Step]:
    return [Step.of(batch_in(table).get(key)) for table, key in items]


class Writes:
    """The methods are those of Table, with the table as their first argument."""

    def __init__(self) -> None:
        self._steps: List[Step] = []

    def _append(self: W, batch: Batch[Any]) -> W:
        step = Step.of(batch)
        step.operation.number = len(self._steps)
        self._steps.append(step)
        return self

    def put(
        self: W,
        table: AnyTable,
        key: Key,
        value: Any,
        *,
        ttl: Optional[Duration] = None,
        if_absent: bool = False,
        if_version: Optional[str] = None,
        indexes: Optional[Mapping[str, Any]] = None,
        content_type: Optional[str] = None,
        partition_key: Optional[Key] = None,
        where: Optional[str] = None,
        upsert: bool = False,
    ) -> W:
        batch = batch_in(table).put(
            key,
            value,
            ttl=ttl,
            if_absent=if_absent,
            if_version=if_version,
            indexes=indexes,
            content_type=content_type,
            partition_key=partition_key,
            where=where,
            upsert=upsert,
        )
        return self._append(batch)

    def patch(
        self: W,
        table: AnyTable,
        key: Key,
        patch: Patch,
        *,
        where: Optional[str] = None,
        upsert: bool = False,
        select: Optional[str] = None,
        if_version: Optional[str] = None,
        ttl: Optional[Duration] = None,
        partition_key: Optional[Key] = None,
    ) -> W:
        """A missing item fails the transaction, unless `upsert` is set."""
        batch = batch_in(table).patch(
            key,
            patch,
            where=where,
            select=select,
            if_version=if_version,
            ttl=ttl,
            partition_key=partition_key,
            upsert=upsert,
        )
        return self._append(batch)

    def delete(
        self: W,
        table: AnyTable,
        key: Key,
        *,
        if_version: Optional[str] = None,
        partition_key: Optional[Key] = None,
        where: Optional[str] = None,
    ) -> W:
        batch = batch_in(table).delete(
            key, if_version=if_version, partition_key=partition_key, where=where
        )
        return self._append(batch)

    def touch(
        self: W,
        table: AnyTable,
        key: Key,
        ttl: Optional[Duration] = None,
        *,
        partition_key: Optional[Key] = None,
        where: Optional[str] = None,
    ) -> W:
        """A missing item fails the transaction."""
        return self._append(
            batch_in(table).touch(key, ttl, partition_key=partition_key, where=where)
        )

    def add(
        self: W,
        table: AnyTable,
        key: Key,
        by: int = 1,
        *,
        ttl: Optional[Duration] = None,
        partition_key: Optional[Key] = None,
        where: Optional[str] = None,
    ) -> W:
        batch = batch_in(table).add(
            key, by, ttl=ttl, partition_key=partition_key, where=where
        )
        return self._append(batch)

    def check(
        self: W,
        table: AnyTable,
        key: Key,
        *,
        if_version: Optional[str] = None,
        if_absent: bool = False,
        if_present: bool = False,
        where: Optional[str] = None,
        partition_key: Optional[Key] = None,
    ) -> W:
        """Changes nothing, but fails the transaction unless the condition holds."""
        batch = batch_in(table).check(
            key,
            if_version=if_version,
            if_absent=if_absent,
            if_present=if_present,
            where=where,
            partition_key=partition_key,
        )
        return self._append(batch)


class Operations(Writes):
    """Up to 1,000 operations on any tables, which take effect in order, and completely
    or not at all. The methods are those of Table, with the table as their first
    argument."""

    def __init__(self, calls: Sessions, timeout: float) -> None:
        super().__init__()
        self._calls = calls
        self._timeout = timeout

    def __len__(self) -> int:
        return len(self._steps)

    def get(
        self: W,
        table: AnyTable,
        key: Key,
        *,
        select: Optional[str] = None,
        where: Optional[str] = None,
        partition_key: Optional[Key] = None,
    ) -> W:
        batch = batch_in(table).get(
            key, select=select, where=where, partition_key=partition_key
        )
        return self._append(batch)

    async def commit(self, *, idempotency_key: Optional[str] = None) -> List[Any]:
        """Runs the transaction and returns the results of its operations, in order. If
        one of them fails, raises its error, whose `operation` counts from 0.

        If the transaction took effect, but a result is too large to be returned, an
        error is in the place of that result."""
        if idempotency_key is not None and not idempotency_key:
            raise InvalidRequest("the idempotency_key is empty")
        commit = Commit(self._calls, self._timeout, self._steps, key=idempotency_key)
        return await commit.send()


@dataclass
class Commit:
    """The request of a transaction, which goes to the leader of its first item.

    key        the idempotency key; None for a new one
    reserves   its items stay reserved
    has_slot   it belongs to a function, whose slot covers it
    positions  "items" or "logs": asks where in their logs the results stand
    is_final   it commits a function, which needs no results
    rows       of the response
    """

    calls: Sessions
    timeout: float
    steps: Sequence[Step]
    key: Optional[str] = None
    reservation: Optional[str] = None
    reserves: bool = False
    has_slot: bool = False
    positions: Optional[str] = None
    is_final: bool = False
    rows: Sequence[Row] = ()

    async def read(self) -> List[Optional[Item[Any]]]:
        """Like `send`, but raises the error of a result."""
        results = await self.send()
        for result in results:
            if isinstance(result, Error):
                raise result
        return results

    async def send(self) -> List[Any]:
        """Returns the results of the operations."""
        if not self.steps:
            return []
        request = self._request()
        try:
            return list((await self.calls.current().call(request, self.timeout)).value)
        except Error as error:
            if error.operation in range(len(self.steps)):
                step = self.steps[error.operation or 0]
                rest = str(error).removeprefix(request.name)
                error.args = (f"{request.name}: {step}{rest}",)
            raise

    def _request(self) -> Request:
        first = next((s for s in self.steps if not s.is_query), self.steps[0])
        operation = first.operation
        write = next((s for s in self.steps if not s.operation.only_reads), None)
        parameters = {
            "reservation": self.reservation,
            "reserve": f"{RESERVE_SECONDS}s" if self.reserves else None,
            "acks": write.table.acks if write else None,
        }
        given = {name: text for name, text in parameters.items() if text}
        query = urlencode(given) if given else ""
        path = "/v1/transactions" if write or query else "/v1/transactions/read"
        request = Request(
            "POST",
            f"{path}?{query}" if query else path,
            routing_key=operation.partition_key
            if first.is_query
            else operation.routing_key,
            body=b"".join(step.operation.line for step in self.steps),
            content_type="application/x-ndjson",
            keyed=bool(write),
            key=self.key if write else None,
            repeatable=True,
            parse=self._parse,
        )
        request.add_header("KVS-Positions", self.positions)
        request.add_header("KVS-Versions", "optional" if self.is_final else None)
        if write and self.reservation:  # a function waits when it reserves, not here
            request.add_header("KVS-If-Busy", "fail")
        request.table = first.table.name
        request.is_write = bool(write)
        request.name = "transaction"
        request.has_slot = self.has_slot
        if self.reserves:  # if the client gave up first, its turn would be wasted
            request.queues_for = HELD_SECONDS_MAX
            request.final_code = "held"
        return request

    def _parse(self, reply: Reply) -> None:
        self.rows = parse_results(reply, len(self.steps))
        if self.is_final:
            reply.value = []
            return
        for at, row in enumerate(self.rows):
            if "groups" in row:  # sums keep their digits
                row.update(exact_json(reply.body.splitlines()[at]))
        reply.value = [_result(s, row, reply) for s, row in zip(self.steps, self.rows)]


def _result(step: Step, line: Dict[str, Any], reply: Reply) -> Any:
    if line["status"] < 400:
        return step.operation.parse_success(line)
    if line["status"] == 404:
        return None if step.operation.kind == "get" else False
    failure = Reply.from_failed_line(line, reply)
    return failure.error(str(step), failure.problem.get("outcome"), None)
