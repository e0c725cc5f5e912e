# SPDX-License-Identifier: MIT
"""Transactions that are functions; see "Transactions" in sdk/client/protocol.md."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import secrets
import time
from typing import (
    TYPE_CHECKING,
    Any,
    Awaitable,
    Callable,
    Dict,
    Iterable,
    List,
    Optional,
    Tuple,
    TypeVar,
)

from . import _errors
from ._batch import Batch
from ._commit import Name, Step, Writes, batch_in, gets_of, read, send
from ._errors import Error
from ._reply import REPEAT_ADVICE
from ._values import Item, Key

if TYPE_CHECKING:
    from ._commit import AnyTable
    from ._session import Sessions

T = TypeVar("T")
F = TypeVar("F", bound="BaseTransaction")

RESERVE_SECONDS = 2  # the most that servers allow


class Run:
    """One run of a function.

    named          a get for each item that this run or an earlier one has used
    writes         its writes and checks, in order
    has_conflict   an item that it has read has changed, so it must run again
    """

    def __init__(self, calls: Sessions, timeout: float) -> None:
        self.named: Dict[Name, Step] = {}
        self.writes: List[Step] = []
        self.has_conflict = False
        self.is_over = False
        self._calls = calls
        self._timeout = timeout
        # These items are of one moment. The function has seen those in `_used`.
        self._known: Dict[Name, Tuple[Step, Optional[Item[Any]]]] = {}
        self._used: Dict[Name, None] = {}
        self._reservation = secrets.token_hex(12)
        self._reserved: Dict[Name, Step] = {}

    def note(self, step: Step) -> None:
        """Notes that the function uses an item."""
        if self.is_over:
            raise _errors.InvalidRequest("the function of this transaction has ended")
        self.named[step.name] = step.with_kind("get")

    async def read_ahead(self, gets: List[Step], may_reserve: bool) -> bool:
        """Reads the items of earlier runs. Returns whether the client may reserve."""
        options = {"reservation": self._reservation, "reserve": f"{RESERVE_SECONDS}s"}
        try:
            results = await self._send(gets, **(options if may_reserve else {}))
        except _errors.AccessDenied as error:
            if not may_reserve or error.status != 403:
                raise
            return await self.read_ahead(gets, may_reserve=False)
        except (_errors.TooLarge, _errors.NotFound):
            return may_reserve  # the function may no longer need all of them
        for get, result in zip(gets, results):
            self.note(get)
            if may_reserve:
                self._reserved[get.name] = get
            if not isinstance(result, Error):
                self._known[get.name] = get, result
        return may_reserve

    async def get(self, gets: List[Step]) -> List[Optional[Item[Any]]]:
        for get in gets:
            self.note(get)
        written = {
            write.name: write
            for write in self.writes
            if write.operation.kind not in ("check", "touch")
        }
        own = {g.name: _item_after(written[g.name]) for g in gets if g.name in written}
        others = {get.name: get for get in gets if get.name not in own}
        await self._fetch([g for g in others.values() if g.name not in self._known])
        self._used.update(dict.fromkeys(others))
        # The function may change the value of an item that it is given.
        return [
            copy.copy(own[get.name] if get.name in own else self._known[get.name][1])
            for get in gets
        ]

    async def _fetch(self, gets: List[Step]) -> None:
        if not gets:
            return
        checks = self._checks(self._known)
        try:
            results = await read(self._calls, checks + gets, self._timeout)
        except _errors.ConditionFailed:
            self.has_conflict = True
            raise _conflict("an item has changed, so the function runs again") from None
        for get, item in zip(gets, results[len(checks) :]):
            self._known[get.name] = get, item

    async def commit(self) -> None:
        """Commits, or sets `has_conflict`, or raises the error that ends the call."""
        if not self.writes:
            return  # the last read has checked all others
        checks = self._checks(self._used)
        steps = checks + self.writes
        options = {"reservation": self._reservation} if self._reserved else {}
        try:
            await self._send(steps, **options)
        except Error as error:
            if error.outcome != _errors.APPLIED:
                return await self._judge(error, checks)
        for step in steps:
            self._reserved.pop(step.name, None)

    async def _judge(self, error: Error, checks: List[Step]) -> None:
        """Raises the error of a commit, unless it may be due to an outdated read."""
        error.idempotency_key = None  # a program has no way to repeat this commit
        error.args = (str(error).replace(REPEAT_ADVICE, ". It may have been applied"),)
        if error.operation is None or error.outcome == _errors.UNKNOWN:
            raise error
        if error.operation >= len(checks):
            error.operation -= len(checks)
            # Of several failures, a server reports any one.
            if await self._hold(checks):
                raise error
        elif error.status != 412:
            error.operation = None
            raise error
        self.has_conflict = True

    async def _hold(self, checks: List[Step]) -> bool:
        try:
            await self._send(checks)
        except _errors.ConditionFailed:
            return False
        return True

    async def release(self) -> None:
        """Ends what is left of the reservation. If this fails, it ends by itself."""
        checks = [
            g.with_kind("check", if_present=True) for g in self._reserved.values()
        ]
        timeout = min(self._timeout, RESERVE_SECONDS)
        with contextlib.suppress(Error):
            await send(self._calls, checks, timeout, reservation=self._reservation)

    def _checks(self, names: Iterable[Name]) -> List[Step]:
        return [
            (
                get.with_kind("check", if_version=item.version)
                if item
                else get.with_kind("check", if_absent=True)
            )
            for get, item in (self._known[name] for name in names)
        ]

    async def _send(self, steps: List[Step], **parameters: str) -> List[Any]:
        return await send(self._calls, steps, self._timeout, None, **parameters)


def _conflict(detail: str) -> Error:
    return _errors.Conflict(
        f"transaction: {detail}", code="conflict", outcome=_errors.NOT_APPLIED
    )


def _item_after(write: Step) -> Optional[Item[Any]]:
    operation = write.operation
    if operation.kind == "delete":
        return None
    if operation.kind != "put":
        raise _errors.InvalidRequest(
            f"transaction: the result of the {write} is known only after the commit. "
            "Get the item first, and put its new value"
        )
    data, content_type = operation.content
    return operation.item_of({"data": data, "content_type": content_type})


async def run_function(
    calls: Sessions, timeout: float, function: Callable[[Run], Awaitable[T]]
) -> T:
    earlier: List[Step] = []
    may_reserve = True
    give_up_at = float("inf")
    while time.monotonic() < give_up_at:
        run = Run(calls, timeout)
        may_reserve = await run.read_ahead(earlier, may_reserve)
        try:
            try:
                result = await function(run)
            finally:
                run.is_over = True
            if not run.has_conflict:  # the function may have caught the exception
                await run.commit()
        except Exception:
            if not run.has_conflict:
                await run.release()
                raise
        await run.release()
        if not run.has_conflict:
            return result
        earlier = list(run.named.values())
        give_up_at = min(give_up_at, time.monotonic() + timeout)
    raise _conflict(
        "others kept changing its items until the timeout. A function is protected "
        f"from them for {RESERVE_SECONDS} s, if it uses the same items in each run"
    )


class BaseTransaction(Writes):
    def __init__(self, run: Run) -> None:
        self._run = run
        self._steps = run.writes

    def _append(self: F, batch: Batch[Any]) -> F:
        self._run.note(Step.of(batch))
        return super()._append(batch)


class Transaction(BaseTransaction):
    """What the function of `client.transaction` reads and writes with. The methods are
    those of Table, with the table as their first argument. Writes are sent when the
    function has returned, so they have no results."""

    def __init__(self, run: Run) -> None:
        super().__init__(run)
        self._reading = asyncio.Lock()  # each read must check all before it

    async def get(
        self, table: AnyTable, key: Key, *, partition_key: Optional[Key] = None
    ) -> Optional[Item[Any]]:
        """Returns the item, or None if it does not exist. All gets of a run show the
        same moment, and the function's own puts and deletes. An item that it has put
        has no version yet, and one that it has patched or added to is refused."""
        get = Step.of(batch_in(table).get(key, partition_key=partition_key))
        async with self._reading:
            return (await self._run.get([get]))[0]

    async def get_many(
        self, items: Iterable[Tuple[AnyTable, Key]]
    ) -> List[Optional[Item[Any]]]:
        """Gets several items in one request: get_many([(users, "u1"), (carts, "u1")]).
        For an item with a partition key, pass table.within(partition_key)."""
        async with self._reading:
            return await self._run.get(gets_of(items))
