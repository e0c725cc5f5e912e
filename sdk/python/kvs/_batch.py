# SPDX-License-Identifier: MIT
"""Batches.

The operations are split by partition, and the parts are sent in parallel. Operations on the same
partition take effect in order: if they do not fit into one request, the next request is sent after
the previous one has succeeded."""

from __future__ import annotations

import json
from functools import cached_property
from typing import TYPE_CHECKING, Any, Dict, Iterator, List, Mapping, Optional, TypeVar

from . import _errors
from ._calls import Request, path_of
from ._errors import Error
from ._http import Reply
from ._retry import is_passing, outcome_of
from ._values import (
    Duration,
    Item,
    Key,
    encode,
    key_bytes,
    put_bytes,
    to_json,
    ttl_text,
)

if TYPE_CHECKING:
    from .asyncio import Table

OPERATIONS_MAX, BYTES_MAX = 10_000, (16 << 20) - 4096

B = TypeVar("B", bound="Batch")


class Operation:
    """One operation of a batch, or a single write that may share a request with others.

    more    its other members, by name
    result  the result of the operation, or the error it failed with
    """

    result: Any = _errors.OutcomeUnknown(
        "the call was interrupted", outcome=_errors.UNKNOWN
    )

    def __init__(
        self,
        kind: str,
        key: bytes,
        partition_key: Optional[bytes],
        more: Dict[str, Any],
    ) -> None:
        self.kind, self.key, self.partition_key, self.more = (
            kind,
            key,
            partition_key,
            more,
        )
        self.place = partition_key or key

    @cached_property
    def line(self) -> bytes:
        line: Dict[str, Any] = {"op": self.kind}
        for name, value in dict(
            self.more, key=self.key, partition_key=self.partition_key
        ).items():
            if isinstance(value, bytes):
                put_bytes(line, name, value)
            elif value is not None:
                line[name] = value
        return to_json(line).encode() + b"\n"

    def read(self, line: Dict[str, Any], table: str, whole: Reply) -> Any:
        """Returns the result that a line of the response contains."""
        reply = Reply(line["status"], line.get("problem"))
        if reply.status < 400:
            return (
                Item(line["item"])
                if self.kind == "get"
                else int(line["value"])
                if self.kind == "add"
                else line["version"]
                if self.kind == "put"
                else True
            )
        if reply.problem.get("code") == "not_found" and self.kind != "put":
            return None if self.kind == "get" else False
        reply.headers = dict(whole.headers, etag=line.get("version") or "")
        return reply.error(
            f"{self.kind} in {table}",
            None if self.kind == "get" else outcome_of(reply, whole.doubt),
        )


class SharedKey(str):
    """The idempotency key of operations that shared a request. To repeat one of them, the whole
    request must be repeated: otherwise servers do not recognize the repeat."""

    operations: List[Operation] = []


class Batch:
    """Any number of operations in one call. Those on the same partition take effect in order, the
    others in any order. The methods are those of Table."""

    def __init__(self, table: Table, atomic: bool) -> None:
        self.table, self._atomic = table, atomic
        self.operations: List[Operation] = []

    def __len__(self) -> int:
        return len(self.operations)

    def _append(
        self: B, kind: str, key: Key, partition_key: Optional[Key], **more: Any
    ) -> B:
        apart = (
            None if partition_key is None else key_bytes(partition_key, "partition key")
        )
        self.operations.append(Operation(kind, key_bytes(key), apart, more))
        return self

    def get(self: B, key: Key, *, partition_key: Optional[Key] = None) -> B:
        return self._append("get", key, partition_key)

    def put(
        self: B,
        key: Key,
        value: Any,
        *,
        ttl: Optional[Duration] = None,
        if_absent: bool = False,
        if_version: Optional[str] = None,
        indexes: Optional[Mapping[str, Any]] = None,
        content_type: Optional[str] = None,
        partition_key: Optional[Key] = None,
    ) -> B:
        data, content_type = encode(value, content_type)
        return self._append(
            "put",
            key,
            partition_key,
            value=data,
            content_type=content_type,
            ttl=ttl_text(ttl),
            if_absent=if_absent or None,
            if_version=if_version,
            indexes=indexes,
        )

    def delete(
        self: B,
        key: Key,
        *,
        if_version: Optional[str] = None,
        partition_key: Optional[Key] = None,
    ) -> B:
        return self._append("delete", key, partition_key, if_version=if_version)

    def touch(
        self: B,
        key: Key,
        ttl: Optional[Duration] = None,
        *,
        partition_key: Optional[Key] = None,
    ) -> B:
        return self._append("touch", key, partition_key, ttl=ttl_text(ttl))

    def add(
        self: B,
        key: Key,
        by: int = 1,
        *,
        ttl: Optional[Duration] = None,
        partition_key: Optional[Key] = None,
    ) -> B:
        return self._append("add", key, partition_key, by=by, ttl=ttl_text(ttl))

    async def run(self, *, idempotency_key: Optional[str] = None) -> List[Any]:
        """Runs all operations and returns their results, in order. Raises BatchFailed if any
        failed: `results` then contains an error in place of each failed one. To be able to
        repeat a batch whose outcome is unknown, pass an idempotency_key of your own."""
        calls = self.table.calls
        await calls.follow()
        parts: Dict[Optional[int], List[Operation]] = {}
        for one in self.operations:
            at = None if self._atomic else calls.locate(self.table.name, one.place)[1]
            parts.setdefault(at, []).append(one)
        await calls.connections.gather(
            [
                self._run_part(some, idempotency_key and f"{idempotency_key}.{at}")
                for at, some in parts.items()
            ]
        )
        results = [one.result for one in self.operations]
        failed = [result for result in results if isinstance(result, Error)]
        if failed:
            raise _errors.BatchFailed(
                f"batch in {self.table.name}: {len(failed)} of {len(self)} operations failed, the "
                f"first: {failed[0]}. error.results has all",
                results=results,
                code=failed[0].code,
                outcome=failed[0].outcome,
                status=failed[0].status,
                idempotency_key=idempotency_key,
            )
        return results

    async def run_one(self, key: Optional[str]) -> Any:
        """Runs a batch of one operation and returns its result."""
        one = self.operations[0]
        some: List[Operation] = getattr(key, "operations", [])
        if not some and one.kind in ("put", "delete") and not one.more.get("indexes"):
            reply = await self.table._item(one, key=key)
            return reply and (reply.version if one.kind == "put" else True)
        one = next((other for other in some if other.line == one.line), one)
        await self._send(some if one in some else [one], key)
        if isinstance(one.result, Error):
            raise one.result
        return one.result

    async def run_together(self, writes: List[Batch]) -> None:
        """Runs several batches of one operation each in one request, whatever their partitions. An
        operation that is not possible at the moment does not delay the others."""
        await self._run_part([one.operations[0] for one in writes], None, hasty=True)

    async def _run_part(
        self, every: List[Operation], key: Optional[str], hasty: bool = False
    ) -> None:
        """Runs the operations of one partition. The idempotency keys of the requests are derived
        from `key`, so repeating the same batch repeats the same requests."""
        failed: Optional[Error] = None
        for n, some in enumerate([every] if self._atomic else _cut(every)):
            try:
                if (
                    failed
                ):  # with a key, an earlier call may have applied these operations
                    raise failed if key else _errors.Unavailable(
                        f"not sent, because an operation before it failed: {failed}",
                        code="not_sent",
                        outcome=_errors.NOT_APPLIED,
                    )
                await self._send(some, key and f"{key}.{n}", hasty)
            except Error as e:
                failed = failed or e
                for one in some:
                    one.result = e

    async def _send(
        self, some: List[Operation], key: Optional[str], hasty: bool = False
    ) -> None:
        def read(reply: Reply) -> Optional[Reply]:
            reply.value = [json.loads(line) for line in reply.body.splitlines()]
            if len(reply.value) != len(some):
                raise ValueError(
                    f"{len(reply.value)} results for {len(some)} operations"
                )
            # If one operation is worth retrying, all are sent again under the same key.
            failed = [
                r
                for r in (
                    Reply(line["status"], line.get("problem")) for line in reply.value
                )
                if r.status >= 500 and is_passing(r)
            ]
            if hasty and all(
                r.problem.get("outcome") == _errors.NOT_APPLIED for r in failed
            ):
                return None
            return failed[0] if failed else None

        name, calls = self.table.name, self.table.calls
        path = path_of(
            name, "/batch", acks=self.table.acks, atomic=self._atomic and "true" or None
        )
        r = Request(
            "POST",
            path,
            place=some[0].place,
            body=b"".join(o.line for o in some),
            content_type="application/x-ndjson",
            keyed=True,
            key=key,
            read=read,
        )

        def sign(e: Error) -> None:
            e.idempotency_key = key = SharedKey(r.key or "")
            key.operations = some

        try:
            reply = await calls.call(r, self.table.timeout)
        except _errors.OutcomeUnknown as e:
            sign(e)
            raise
        for one, line in zip(some, reply.value):
            one.result = one.read(line, name, reply)
            if isinstance(
                one.result, _errors.OutcomeUnknown if len(some) > 1 else Error
            ):
                sign(one.result)


def _cut(every: List[Operation]) -> Iterator[List[Operation]]:
    """Splits operations into parts that fit into one request."""
    some: List[Operation] = []
    size = 0
    for one in every:
        size += len(one.line)
        if some and (size > BYTES_MAX or len(some) == OPERATIONS_MAX):
            yield some
            some, size = [], len(one.line)
        some.append(one)
    yield some
