# SPDX-License-Identifier: MIT
"""Batches.

The operations are split by server, and the parts are sent in parallel. Operations on
the same partition take effect in order: if they do not fit into one request, the next
request is sent after the previous one has succeeded."""

from __future__ import annotations

import functools
import time
from typing import (
    TYPE_CHECKING,
    Any,
    Dict,
    Generic,
    Hashable,
    Iterator,
    List,
    Mapping,
    Optional,
    TypeVar,
)

from . import _bypass, _errors
from ._errors import Error
from ._map import TableLayout
from ._operation import Operation
from ._patches import Patch, encode_patch
from ._pool import is_from_signal_handler
from ._reply import Reply
from ._request import Request, table_path
from ._response import parse_results
from ._values import JSON, Duration, Key, V, encode, to_json, ttl_text

if TYPE_CHECKING:
    from .asyncio import Table

OPERATIONS_MAX = 10_000
BYTES_MAX = (16 << 20) - 4096
REST_BYTES_MAX = 32 << 20  # of a response; the largest item fits, even in base64
# Versions that no item has. By whether a batch is divided, they record its form.
FORM_VERSIONS = {True: "4294967295-1", False: "4294967295-0"}

B = TypeVar("B", bound="Batch[Any]")


class SharedKey(str):
    """The idempotency key of operations that shared a request. To repeat one of them,
    the whole request must be repeated: otherwise servers do not recognize the repeat.
    """

    operations: List[Operation] = []


class Batch(Generic[V]):
    """Any number of operations in one call. Those on the same partition take effect in
    order, the others in any order. The methods are those of Table, and all of them
    accept `where`."""

    # For a single write that may share a request.
    _deadline = 0.0
    _shared: Optional[BatchRequest] = None

    def __init__(self, table: Table[V], atomic: bool) -> None:
        self.table = table
        self.operations: List[Operation] = []
        self._atomic = atomic

    def __len__(self) -> int:
        return len(self.operations)

    def _append(self: B, operation: Operation) -> B:
        if self.table._partition_key is not None or self.table._model is not None:
            self.table._place(operation)
        operation.number = len(self.operations)
        self.operations.append(operation)
        return self

    def get(
        self: B,
        key: Key,
        *,
        select: Optional[str] = None,
        where: Optional[str] = None,
        partition_key: Optional[Key] = None,
    ) -> B:
        return self._append(
            Operation("get", key, partition_key, select=select, where=where)
        )

    def put(
        self: B,
        key: Key,
        value: V,
        *,
        ttl: Optional[Duration] = None,
        if_absent: bool = False,
        if_version: Optional[str] = None,
        indexes: Optional[Mapping[str, Any]] = None,
        content_type: Optional[str] = None,
        partition_key: Optional[Key] = None,
        where: Optional[str] = None,
        upsert: bool = False,
    ) -> B:
        stored: Any = value
        if (model := self.table._model) is not None:
            stored = to_json(model.write(value, model.name))
            content_type = content_type or JSON
        data, content_type = encode(stored, content_type)
        operation = Operation(
            "put",
            key,
            partition_key,
            value=data,
            content_type=content_type,
            ttl=ttl_text(ttl),
            if_absent=if_absent or None,
            if_version=if_version,
            indexes=indexes,
            where=where,
            upsert=upsert or None,
        )
        return self._append(operation)

    def patch(
        self: B,
        key: Key,
        patch: Patch,
        *,
        where: Optional[str] = None,
        upsert: bool = False,
        select: Optional[str] = None,
        if_version: Optional[str] = None,
        ttl: Optional[Duration] = None,
        partition_key: Optional[Key] = None,
    ) -> B:
        operation = Operation(
            "patch",
            key,
            partition_key,
            where=where,
            select=select,
            if_version=if_version,
            ttl=ttl_text(ttl),
            upsert=upsert or None,
        )
        operation.patch = encode_patch(patch, self.table._model)
        return self._append(operation)

    def delete(
        self: B,
        key: Key,
        *,
        if_version: Optional[str] = None,
        partition_key: Optional[Key] = None,
        where: Optional[str] = None,
    ) -> B:
        return self._append(
            Operation("delete", key, partition_key, if_version=if_version, where=where)
        )

    def touch(
        self: B,
        key: Key,
        ttl: Optional[Duration] = None,
        *,
        partition_key: Optional[Key] = None,
        where: Optional[str] = None,
    ) -> B:
        return self._append(
            Operation("touch", key, partition_key, ttl=ttl_text(ttl), where=where)
        )

    def add(
        self: B,
        key: Key,
        by: int = 1,
        *,
        ttl: Optional[Duration] = None,
        partition_key: Optional[Key] = None,
        where: Optional[str] = None,
    ) -> B:
        if by is None:
            raise _errors.InvalidRequest("the amount is None. To add 1, leave it out")
        return self._append(
            Operation("add", key, partition_key, by=by, ttl=ttl_text(ttl), where=where)
        )

    def check(
        self: B,
        key: Key,
        *,
        if_version: Optional[str] = None,
        if_absent: bool = False,
        if_present: bool = False,
        where: Optional[str] = None,
        partition_key: Optional[Key] = None,
    ) -> B:
        """Changes nothing, but fails an atomic batch unless the condition holds."""
        operation = Operation(
            "check",
            key,
            partition_key,
            if_version=if_version,
            if_absent=if_absent or None,
            if_present=if_present or None,
            where=where,
        )
        return self._append(operation)

    async def run(self, *, idempotency_key: Optional[str] = None) -> List[Any]:
        """Runs all operations and returns their results, in order.

        Raises BatchFailed if any failed: `results` then contains an error in place of
        each failed one. To be able to repeat a batch whose outcome is unknown, pass an
        idempotency_key of your own."""
        if idempotency_key is not None and not idempotency_key:
            raise _errors.InvalidRequest("the idempotency_key is empty")
        _bypass.refuse(self.table.calls.settings, f"batch in {self.table.name}")
        if not self.operations:
            return []
        run = _BatchRun(self.table, self._atomic, idempotency_key)
        cause = await run.execute(self.operations)
        results = [operation.result for operation in self.operations]
        failed = [result for result in results if isinstance(result, Error)]
        if not failed:
            return results
        cause = cause or failed[0]
        # A get has no outcome, but the writes that it has made fail have one.
        outcomes = (e.outcome for e in failed if e.outcome and self._atomic)
        raise _errors.BatchFailed(
            f"batch in {self.table.name}: {len(failed)} of {len(self)} operations "
            f"failed: {cause}. error.results has all",
            results=results,
            code=cause.code,
            outcome=cause.outcome or next(outcomes, None),
            status=cause.status,
            version=cause.version,
            reason=cause.reason,
            idempotency_key=idempotency_key,
        )

    async def run_one(self, key: Optional[str]) -> Any:
        """Runs a batch of one operation and returns its result."""
        operation = self.operations[0]
        shared: List[Operation] = getattr(key, "operations", [])
        if not shared and not operation.needs_batch:
            reply = await self.table._send_alone(operation, key=key)
            if operation.kind == "put":
                return reply and reply.version
            if operation.kind == "patch":
                return reply and operation.item_in(reply)
            return reply is not None
        operation = next((o for o in shared if o.line == operation.line), operation)
        operations = shared if operation in shared else [operation]
        await BatchRequest(self.table, operations, key).send(self.table._deadline())
        if isinstance(operation.result, Error):
            raise operation.result
        return operation.result

    def _may_share(self) -> bool:
        """A write without a line is refused here. Its own caller then sends it alone,
        and gets the true error."""
        try:
            return bool(self.operations[0].line)
        except (TypeError, ValueError, RecursionError) as error:
            if is_from_signal_handler(error):
                raise
            self.operations[0].result = _errors.InvalidRequest(str(error))
            return False

    async def run_together(self, writes: List[Batch[Any]]) -> None:
        """Runs several batches of one operation each in one request. If this is
        interrupted, another call repeats the same request."""
        if self._shared is None:
            operations = [w.operations[0] for w in writes if w._may_share()]
            if not operations:
                return
            self._shared = BatchRequest(self.table, operations, None, shared=True)
        await self._shared.send(min(write._deadline for write in writes))


class _BatchRun:
    """Sends the requests of a batch. The timeout begins anew whenever one of them
    succeeds, so that it limits waiting, but not the size of a batch."""

    def __init__(self, table: Table[Any], atomic: bool, key: Optional[str]) -> None:
        self._table = table
        self._atomic = atomic
        self._key = key
        self._deadline = table._deadline()
        self._requests: List[BatchRequest] = []

    async def execute(self, operations: List[Operation]) -> Optional[Error]:
        """Sets the results. If an atomic batch fails, returns the cause."""
        session = self._table.calls.current()
        if self._key is not None and all(one.only_reads for one in operations):
            self._key = None  # there is nothing to repeat
        try:
            layout = await self._choose_layout(operations)
        except Error as error:
            error.idempotency_key = self._key
            for operation in operations:
                operation.result = error
            return None
        began = time.monotonic()
        parts = self._divide(operations, layout)
        chains = [self._make_requests(*part) for part in parts.items()]
        self._deadline += time.monotonic() - began
        try:
            await session.pool.run_all(
                [functools.partial(self._send_in_order, chain) for chain in chains]
            )
        finally:
            for request in self._requests:
                request.abandon()  # other threads continue if this one is interrupted
        return self._requests[0].cause() if self._atomic else None

    def _divide(
        self, operations: List[Operation], layout: Optional[TableLayout]
    ) -> Dict[Hashable, List[Operation]]:
        """A repetition must have the same requests, even if leaders have moved. So a
        batch with a key is divided by partition. So is one that reads and writes, whose
        gets cannot be sent again if a response is too small for them."""
        is_mixed = len({operation.only_reads for operation in operations}) > 1
        by_partition = self._key is not None or is_mixed
        if layout is None or (not by_partition and layout.only_leader is not None):
            return {None: operations}
        part_of = layout.root if by_partition else layout.destination
        parts: Dict[Hashable, List[Operation]] = {}
        for operation in operations:
            parts.setdefault(part_of(operation.routing_key), []).append(operation)
        return parts

    async def _choose_layout(
        self, operations: List[Operation]
    ) -> Optional[TableLayout]:
        """Returns how to divide the batch, or None to send it whole. See "Repeating a
        batch" in sdk/client/protocol.md."""
        if self._atomic:
            return None
        session = self._table.calls.current()
        await session.load_map(self._deadline, self._table.timeout)
        layout = session.map.tables.get(self._table.name)
        can_divide = layout is not None and layout.can_hash
        if self._key is None:
            return layout
        if await self._record_form(can_divide):
            return layout
        if can_divide:
            return None
        raise _errors.OutcomeUnknown(
            "repeating this batch needs a map with its table",
            code="not_sent",
            outcome=_errors.UNKNOWN,
        )

    async def _record_form(self, is_divided: bool) -> bool:
        """Returns False if an earlier call with this key has taken the other form."""
        name = f"{self._key}.how"
        try:
            await self._table._until(self._deadline).delete(
                name, if_version=FORM_VERSIONS[is_divided], idempotency_key=name
            )
        except Error as error:
            if error.status not in (412, 422):
                raise
            return error.status == 412
        return True

    def _make_requests(
        self, partition: Hashable, part: List[Operation]
    ) -> List[BatchRequest]:
        requests = []
        for number, some in enumerate([part] if self._atomic else _split_by_size(part)):
            # The form of this key must not change: a newer client may repeat the batch.
            key = self._key and f"{self._key}.{partition}.{number}"
            requests.append(BatchRequest(self._table, some, key, atomic=self._atomic))
        self._requests += requests
        return requests

    async def _send_in_order(self, requests: List[BatchRequest]) -> None:
        error: Optional[Error] = None
        for request in requests:
            if error is not None:
                request.skip(error)
            else:
                error = await self._send_with_rest(request)

    async def _send_with_rest(self, request: BatchRequest) -> Optional[Error]:
        while (error := await request.send(self._deadline)) is None:
            self._deadline = self._table._deadline()
            rest = [] if self._atomic else request.unread()
            if not rest:
                break
            request = BatchRequest(self._table, rest, None, is_rest=True)
            self._requests.append(request)
        return error


class BatchRequest:
    """One request, and what its attempts have revealed about each operation.

    shared   the operations are unrelated writes: one that is not possible at the moment
             fails instead of delaying the others
    is_rest  they are gets that did not fit into an earlier response
    """

    def __init__(
        self,
        table: Table[Any],
        operations: List[Operation],
        key: Optional[str],
        *,
        atomic: bool = False,
        shared: bool = False,
        is_rest: bool = False,
    ) -> None:
        self._table = table
        self._operations = operations
        self._shared = shared
        self._is_rest = is_rest
        self._successes: Dict[int, Any] = {}
        self._failures: Dict[int, Reply] = {}
        only_reads = all(operation.only_reads for operation in operations)
        path = table_path(
            table.name,
            "/batch/read" if only_reads else "/batch",
            acks=table.acks,
            atomic="true" if atomic else None,
            max_bytes=str(REST_BYTES_MAX) if is_rest else None,
        )
        self._request = Request(
            "POST",
            path,
            routing_key=operations[0].routing_key,
            body=b"".join([operation.line for operation in operations]),
            lean=True,
            content_type="application/x-ndjson",
            keyed=True,
            key=key,
        )
        if len(operations) == 1:
            self._request.name = f"{operations[0]} in {table.name}"

    async def send(self, deadline: float) -> Optional[Error]:
        """Sets the result of each operation. Returns the error of the whole request."""
        if self._request.abandoned:
            return None
        session = self._table.calls.current()
        error: Optional[Error] = None
        try:
            self._request.parse = self._parse
            await session.call(self._request, self._table.timeout, deadline)
        except Error as e:
            error = self._with_shared_key(e)
        finally:
            self._request.parse = None  # a cycle would keep large bodies in memory
        for index, operation in enumerate(self._operations):
            if index in self._successes:
                operation.result = self._successes[index]
            elif index not in self._failures:
                operation.result = error
            elif self._failures[index].code == "not_found" and operation.kind != "put":
                operation.result = None if operation.kind in ("get", "patch") else False
            else:
                operation.result = self._error(index)
        return error

    def skip(self, error: Error) -> None:
        """Sets the results if an earlier request has failed."""
        # With a key, an earlier call may have applied these operations.
        if self._request.key is None:
            error = _errors.Unavailable(
                f"not sent, because an operation before it failed: {error}",
                code="not_sent",
                outcome=_errors.NOT_APPLIED,
            )
        for operation in self._operations:
            operation.result = error

    def abandon(self) -> None:
        self._request.abandoned = True

    def cause(self) -> Optional[Error]:
        """Returns the error of the operation that made an atomic batch fail."""
        causes = [i for i, f in sorted(self._failures.items()) if f.code != "conflict"]
        has_failed = 0 < len(causes) < len(self._failures) and not self._successes
        return self._error(causes[0]) if has_failed else None

    def unread(self) -> List[Operation]:
        """Returns the gets that did not fit into the response, unless a later
        operation may have changed their item, or none of a rest did fit."""
        unread: List[Operation] = []
        written = set()
        for index in reversed(range(len(self._operations) if self._failures else 0)):
            operation = self._operations[index]
            name = operation.key, operation.routing_key
            if not operation.only_reads:
                written.add(name)
            elif index in self._failures and self._failures[index].status == 413:
                if name not in written:
                    unread.append(operation)
        is_stuck = self._is_rest and len(unread) == len(self._operations)
        return [] if is_stuck else unread[::-1]

    def _parse(self, reply: Reply) -> Optional[Reply]:
        lines = parse_results(reply, len(self._operations))
        for index, (operation, line) in enumerate(zip(self._operations, lines)):
            if index in self._successes:
                continue  # whatever happens to a retry, it was applied
            if line["status"] < 400:
                self._successes[index] = operation.parse_success(line)
                if self._failures:
                    self._failures.pop(index, None)
                continue
            failure = Reply.from_failed_line(line, reply)
            if earlier := self._failures.get(index):
                failure.doubt = earlier.doubt or earlier.is_ambiguous
            self._failures[index] = failure
        # If one operation is worth retrying, all are sent again under the same key.
        transient = [
            f for f in self._failures.values() if f.status >= 500 and f.is_transient
        ]
        if self._shared:
            doubt = self._request.doubt or reply.doubt
            transient = [
                f for f in transient if f.outcome(doubt) != _errors.NOT_APPLIED
            ]
        return transient[0] if transient else None

    def _error(self, index: int) -> Error:
        failure = self._failures[index]
        operation = self._operations[index]
        outcome = (
            None if operation.kind == "get" else failure.outcome(self._request.doubt)
        )
        error = failure.error(f"{operation} in {self._table.name}", outcome, None)
        return self._with_shared_key(error)

    def _with_shared_key(self, error: Error) -> Error:
        if error.outcome == _errors.UNKNOWN or len(self._operations) == 1:
            key = SharedKey(self._request.key or "")
            key.operations = self._operations
            error.idempotency_key = key
        return error


def _split_by_size(operations: List[Operation]) -> Iterator[List[Operation]]:
    """Splits operations into parts that fit into one request."""
    begin = size = 0
    for end, length in enumerate([len(operation.line) for operation in operations]):
        size += length
        if end > begin and (size > BYTES_MAX or end - begin == OPERATIONS_MAX):
            yield operations[begin:end]
            begin, size = end, length
    yield operations[begin:]
