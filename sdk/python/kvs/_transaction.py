# SPDX-License-Identifier: MIT
"""Transactions that are functions; see "Transactions" in sdk/client/protocol.md."""

from __future__ import annotations

import asyncio
import contextlib
import secrets
import time
from typing import (
    TYPE_CHECKING,
    Any,
    Awaitable,
    Callable,
    ContextManager,
    Coroutine,
    Dict,
    Iterable,
    List,
    Mapping,
    Optional,
    Set,
    Tuple,
    TypeVar,
)

from . import _bypass, _errors, _pages, _query
from ._batch import Batch
from ._commit import RESERVE_SECONDS, Commit, Name, Step, Writes, batch_in, gets_of
from ._errors import Error
from ._filters import check_text
from ._pages import ANY, Selection
from ._reply import REPEAT_ADVICE
from ._response import Row
from ._stats import Stats, add_groups
from ._update import Update, UpdateOptions
from ._values import Duration, Item, Key

if TYPE_CHECKING:
    from ._commit import AnyTable
    from ._session import Sessions

T = TypeVar("T")
F = TypeVar("F", bound="BaseTransaction")

CHECKED_ITEMS_MAX = 2  # up to this many known items, a read simply checks them all
# If reading ahead gets one of these, the function may no longer need the cause.
OBSOLETE_STATUSES = (400, 404, 409, 413)
HELD_PAUSE_SECONDS = 0.02  # in case a server refuses to let a function wait


class Run:
    """One run of a function.

    named          a get for each item that this run or an earlier one has used, and
                   each such query. Here, the result of a query counts as an item
    writes         its writes and checks, in order
    has_conflict   an item that it needs has changed or is held, so it must run again
    may_reserve    the client has the right to reserve items, as far as it knows
    """

    def __init__(self, calls: Sessions, timeout: float, may_reserve: bool) -> None:
        self.named: Dict[Name, Step] = {}
        self.writes: List[Step] = []
        self.has_conflict = False
        self.may_reserve = may_reserve
        self._calls = calls
        self._timeout = timeout
        self._is_over = False
        self._running: Set[object] = set()  # the calls that the function has begun
        self._last_changes: Dict[Name, Step] = {}
        self._last_touches: Dict[Name, Step] = {}  # those after the last change
        # These items are of one moment. The function has seen those in `_used`.
        self._known: Dict[Name, Tuple[Step, Any]] = {}
        self._used: Dict[Name, None] = {}
        self._logs: Dict[str, int] = {}  # how far they were committed at that moment
        self._reservation = secrets.token_hex(12)
        self._reserved: Dict[Name, Step] = {}

    async def execute(
        self, earlier: List[Step], function: Callable[[Run], Awaitable[T]]
    ) -> T:
        """Calls the function, and commits unless there is a conflict."""
        await self._read_ahead(earlier)
        try:
            with _bypass.guard(self._calls.settings):
                result = await function(self)
        finally:
            self._is_over = True
        if self._running:
            raise _errors.InvalidRequest(
                "transaction: the function has ended while one of its calls was still "
                "running, so nothing was written. Is an await missing?"
            )
        # The function may have caught a conflict. Without writes, its reads are enough.
        if self.writes and not self.has_conflict:
            await self._commit()
        return result

    def begin_call(self) -> ContextManager[object]:
        """Counts a call of the function as running, until the end of `with`."""
        call = contextlib.ExitStack()
        self._running.add(call)
        call.callback(self._running.discard, call)
        return call

    def note(self, step: Step) -> None:
        """Notes that the function uses an item."""
        if self._is_over:
            raise _errors.InvalidRequest("the function of this transaction has ended")
        self.named[step.name] = step.with_kind("get")
        if step.operation.kind == "touch":
            self._last_touches[step.name] = step
        elif not step.operation.only_reads:
            self._last_changes[step.name] = step
            self._last_touches.pop(step.name, None)

    def writes_to(self, name: Name) -> List[Step]:
        """Returns the writes that have given an item its present state."""
        lasts = self._last_changes.get(name), self._last_touches.get(name)
        return [write for write in lasts if write is not None]

    async def _read_ahead(self, gets: List[Step]) -> None:
        """Reads and reserves the items of earlier runs."""
        read = self._request(gets)
        if self.may_reserve:
            read.reservation, read.reserves = self._reservation, True
            # Already now: a request that is given up must leave the queue, too.
            self._reserved = {get.name: get for get in gets}
        try:
            results = await read.send()
        except Error as error:
            if error.status not in (403, *OBSOLETE_STATUSES) and error.code != "held":
                raise
            self._reserved = {}
            return await self._do_without_reservation(gets, error)
        for get, result in zip(gets, results):
            self.note(get)
            if not isinstance(result, Error):
                self._known[get.name] = get, result

    async def _do_without_reservation(self, gets: List[Step], refusal: Error) -> None:
        if refusal.status in OBSOLETE_STATUSES:
            return
        if not self.may_reserve:
            raise refusal
        if refusal.status == 403:
            self.may_reserve = False
            return await self._read_ahead(gets)
        self.named = {get.name: get for get in gets}
        self.has_conflict = True
        await self._calls.current().pool.sleep(HELD_PAUSE_SECONDS)
        raise refusal

    async def get(self, gets: List[Step]) -> List[Optional[Item[Any]]]:
        for get in gets:
            self.note(get)
        changes = self._last_changes
        own = {g.name: _item_after(changes[g.name]) for g in gets if g.name in changes}
        others = {get.name: get for get in gets if get.name not in own}
        await self._fetch([g for g in others.values() if g.name not in self._known])
        self._used.update(dict.fromkeys(others))
        items = [own[g.name] if g.name in own else self._known[g.name][1] for g in gets]
        # Each get has a value of its own, with the type of its own table.
        return [
            item and Item(item._row, get.table._model) for get, item in zip(gets, items)
        ]

    async def query(self, query: Step) -> Row:
        table = query.table.name
        if any(
            w.table.name == table and not w.operation.only_reads for w in self.writes
        ):
            raise _errors.InvalidRequest(
                "transaction: a query would not see the function's own writes to "
                f"{table}. Query the table before you write to it"
            )
        self.note(query)
        await self._fetch([] if query.name in self._known else [query])
        self._used[query.name] = None
        result: _query.Result = self._known[query.name][1]
        return result.page

    async def _fetch(self, gets: List[Step]) -> None:
        if not gets:
            return
        items = await self._read_unchanged(gets) or await self._read_checking(gets)
        for get, item in zip(gets, items):
            self._known[get.name] = get, item

    async def _read_unchanged(self, gets: List[Step]) -> List[Optional[Item[Any]]]:
        """Returns the items if all of them were the same at the moment of this run."""
        if not self._logs or gets[0].is_query:
            return []
        read = self._request(gets, positions="items")
        items = await read.read()
        return items if all(map(self._is_unchanged, read.rows)) else []

    def _is_unchanged(self, row: Row) -> bool:
        end = self._logs.get(row.get("log", ""))
        return end is not None and "since" in row and row["since"] <= end

    async def _read_checking(self, gets: List[Step]) -> List[Optional[Item[Any]]]:
        """Moves the moment of this run to the present, unless there is a conflict."""
        checks = self._checks(self._known)
        # A query has no position in a log, so each later read must check it.
        has_query = any(step.is_query for step in checks + gets)
        positions = None if has_query or len(checks) <= CHECKED_ITEMS_MAX else "logs"
        read = self._request(checks + gets, positions=positions)
        try:
            results = await read.read()
        except _errors.ConditionFailed:
            self.has_conflict = True
            raise _conflict("an item has changed, so the function runs again") from None
        self._logs = read.rows[0].get("logs", {})
        return results[len(checks) :]

    async def _commit(self) -> None:
        """Commits, or sets `has_conflict`, or raises the error that ends the call."""
        checks = self._checks(self._used)
        commit = self._request(checks + self.writes, is_final=True)
        if checks:
            commit.reservation = self._reservation
        else:  # under a reservation, a collision would fail the function's own check
            await self.release()
        try:
            await commit.send()
        except Error as error:
            if error.outcome != _errors.APPLIED:
                return await self._judge(error, checks)
        for step in commit.steps:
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
            await self._request(checks).send()
        except _errors.ConditionFailed:
            return False
        return True

    async def release(self, is_cancelled: bool = False) -> None:
        """Ends what is left of the reservation. If this fails, it ends by itself."""
        if not self._reserved:
            return
        gets, self._reserved = self._reserved.values(), {}
        checks = [get.with_kind("check", if_present=True) for get in gets]
        request = self._request(checks, reservation=self._reservation)
        request.timeout = min(self._timeout, RESERVE_SECONDS)

        async def send() -> None:
            with contextlib.suppress(Error):
                await request.send()

        await self._calls.current().pool.clean_up(send, is_cancelled)

    def _checks(self, names: Iterable[Name]) -> List[Step]:
        return [
            (
                get.with_kind("check", if_version=item.version)
                if item
                else get.with_kind("check", if_absent=True)
            )
            for get, item in (self._known[name] for name in names)
        ]

    def _request(self, steps: List[Step], **more: Any) -> Commit:
        return Commit(self._calls, self._timeout, steps, has_slot=True, **more)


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
    _bypass.refuse(calls.settings, "transaction")
    pool = calls.current().pool
    if not await pool.acquire(None, time.monotonic() + timeout):
        raise _errors.Unavailable(
            "transaction: it did not begin, because the client's other functions kept "
            "it waiting until the timeout",
            code="busy",
            outcome=_errors.NOT_APPLIED,
        )
    try:
        return await _run_until_done(calls, timeout, function)
    finally:
        pool.release(None)


async def _run_until_done(
    calls: Sessions, timeout: float, function: Callable[[Run], Awaitable[T]]
) -> T:
    earlier: List[Step] = []
    may_reserve = True
    give_up_at = float("inf")
    while time.monotonic() < give_up_at:
        run = Run(calls, timeout, may_reserve)
        try:
            result = await run.execute(earlier, function)
        except asyncio.CancelledError:
            await run.release(is_cancelled=True)
            raise
        except Exception:
            if not run.has_conflict:
                raise
        finally:
            await run.release()
        if not run.has_conflict:
            return result
        earlier, may_reserve = list(run.named.values()), run.may_reserve
        give_up_at = min(give_up_at, time.monotonic() + timeout)
    raise _conflict(
        "others kept changing or holding its items until the timeout. A function is "
        f"protected from them for {RESERVE_SECONDS} s, if it uses the same items in "
        "each run"
    )


class BaseTransaction(Writes):
    def __init__(self, run: Run) -> None:
        self._run = run
        self._steps = run.writes

    def _append(self: F, batch: Batch[Any]) -> F:
        self._run.note(Step.of(batch))
        return super()._append(batch)

    async def _get(
        self, table: AnyTable, key: Key, partition_key: Optional[Key]
    ) -> Optional[Item[Any]]:
        get = Step.of(batch_in(table).get(key, partition_key=partition_key))
        return (await self._run.get([get]))[0]

    async def _items(
        self,
        table: AnyTable,
        index: Optional[str],
        selection: Selection,
        form: Dict[str, Any],
        limit: Optional[int],
    ) -> List[Item[Any]]:
        form["limit"] = None if limit is None else _pages.check_limit(limit)
        query = _query.step_of(table, index, selection, form)
        model = query.table._model if form["select"] is None else None
        return [Item(row, model) for row in (await self._run.query(query))["items"]]

    async def _count(
        self,
        table: AnyTable,
        index: Optional[str],
        selection: Selection,
        where: Optional[str],
    ) -> int:
        form = {"count": True, "where": check_text("where", where)}
        page = await self._run.query(_query.step_of(table, index, selection, form))
        return int(page["count"])

    async def _stats(
        self,
        table: AnyTable,
        index: Optional[str],
        selection: Selection,
        form: Dict[str, Any],
    ) -> Any:
        query = _query.step_of(table, index, selection, {"count": True, **form})
        totals: Dict[Any, Stats] = {}
        add_groups(totals, {}, (await self._run.query(query))["groups"])
        return totals.get((), Stats()) if form["group_by"] is None else totals

    async def _update(
        self,
        table: AnyTable,
        key: Key,
        change: Callable[[Optional[Item[Any]]], Optional[T]],
        options: UpdateOptions,
    ) -> Optional[T]:
        old = await self._get(table, key, options.partition_key)
        update = Update(old, options)
        value = change(old)
        if value is None:
            return None
        write = update.put(batch_in(table).table, key, value)
        for earlier in self._run.writes_to(Step.of(write).name) if old else []:
            update.follow(write.operations[0], earlier.operation)
        self._append(write)
        return value


class Transaction(BaseTransaction):
    """What the function of `client.transaction` reads and writes with. The methods are
    those of Table, with the table as their first argument. Writes are sent when the
    function has returned, so they have no results."""

    def __init__(self, run: Run) -> None:
        super().__init__(run)
        self._turn = asyncio.Lock()  # each read depends on all before it

    def _call(self, work: Callable[[], Awaitable[T]]) -> Coroutine[Any, Any, T]:
        """The call counts as running from now on, even if it is never awaited."""
        call = self._run.begin_call()

        async def perform() -> T:
            with call:
                async with self._turn:
                    return await work()

        return perform()

    def get(
        self, table: AnyTable, key: Key, *, partition_key: Optional[Key] = None
    ) -> Coroutine[Any, Any, Optional[Item[Any]]]:
        """Returns the item, or None if it does not exist. All gets of a run show the
        same moment, and the function's own puts and deletes. An item that it has put
        has no version yet, and one that it has patched or added to is refused."""
        return self._call(lambda: self._get(table, key, partition_key))

    def get_many(
        self, items: Iterable[Tuple[AnyTable, Key]]
    ) -> Coroutine[Any, Any, List[Optional[Item[Any]]]]:
        """Gets several items in one request: get_many([(users, "u1"), (carts, "u1")]).
        For an item with a partition key, pass table.within(partition_key)."""
        return self._call(lambda: self._run.get(gets_of(items)))

    def update(
        self,
        table: AnyTable,
        key: Key,
        change: Callable[[Optional[Item[Any]]], Optional[T]],
        *,
        ttl: Optional[Duration] = None,
        indexes: Optional[Mapping[str, Any]] = None,
        content_type: Optional[str] = None,
        partition_key: Optional[Key] = None,
        as_put: bool = False,
    ) -> Coroutine[Any, Any, Optional[T]]:
        """Gets the item, and puts what `change` makes of it. Unlike `put`, it keeps all
        that Table.update keeps, such as members that the type does not declare."""
        options = UpdateOptions(ttl, indexes, content_type, partition_key, as_put)
        return self._call(lambda: self._update(table, key, change, options))

    def list(
        self,
        table: AnyTable,
        prefix: Optional[Key] = None,
        *,
        start: Optional[Key] = None,
        end: Optional[Key] = None,
        descending: bool = False,
        where: Optional[str] = None,
        select: Optional[str] = None,
        partition_key: Optional[Key] = None,
        values: bool = True,
        limit: Optional[int] = None,
    ) -> Coroutine[Any, Any, List[Item[Any]]]:
        """Returns the items of Table.list, as `query` does."""
        selection = Selection(ANY, None, prefix, start, end, partition_key)
        form = _pages.form_of(descending, where, select, values)
        return self._call(lambda: self._items(table, None, selection, form, limit))

    def query(
        self,
        table: AnyTable,
        index: str,
        *,
        eq: Any = ANY,
        any_of: Optional[Iterable[Any]] = None,
        start: Any = None,
        end: Any = None,
        prefix: Optional[Key] = None,
        descending: bool = False,
        where: Optional[str] = None,
        select: Optional[str] = None,
        partition_key: Optional[Key] = None,
        values: bool = True,
        limit: Optional[int] = None,
    ) -> Coroutine[Any, Any, List[Item[Any]]]:
        """Returns the items of Table.query, or the first `limit` of them. They are of
        the same moment as the gets, and the function commits only if the result is
        still the same. It is refused after the function's own write to that table.
        Raises TooLarge beyond 1,000 items or 10,000 examined entries."""
        selection = Selection(eq, any_of, prefix, start, end, partition_key)
        form = _pages.form_of(descending, where, select, values)
        return self._call(
            lambda: self._items(table, index or "", selection, form, limit)
        )

    def count(
        self,
        table: AnyTable,
        index: Optional[str] = None,
        *,
        eq: Any = ANY,
        any_of: Optional[Iterable[Any]] = None,
        start: Any = None,
        end: Any = None,
        prefix: Optional[Key] = None,
        where: Optional[str] = None,
        partition_key: Optional[Key] = None,
    ) -> Coroutine[Any, Any, int]:
        """Counts the items of a `query`, or without an index, of a `list`. The function
        commits only if their number is still the same."""
        selection = Selection(eq, any_of, prefix, start, end, partition_key)
        return self._call(lambda: self._count(table, index, selection, where))

    def stats(
        self,
        table: AnyTable,
        index: Optional[str] = None,
        *,
        of: Optional[str] = None,
        group_by: Optional[str] = None,
        eq: Any = ANY,
        any_of: Optional[Iterable[Any]] = None,
        start: Any = None,
        end: Any = None,
        prefix: Optional[Key] = None,
        where: Optional[str] = None,
        partition_key: Optional[Key] = None,
    ) -> Coroutine[Any, Any, Any]:
        """Returns what Table.stats returns, with the protection of `count`."""
        selection = Selection(eq, any_of, prefix, start, end, partition_key)
        form = _pages.stats_form_of(where, of, group_by)
        return self._call(lambda: self._stats(table, index, selection, form))
