# SPDX-License-Identifier: MIT
"""A client for kvs, a durable, distributed, in-memory key-value store.

    import kvs

    shop = kvs.connect("http://127.0.0.1:9200").table("orders")
    shop.put("42", {"customer": "ann", "total": 10}, ttl="30m", if_absent=True)
    for item in shop.query("customer", eq="ann"):
        print(item.key, item.value["total"], item.version)

Clients are thread-safe and survive a fork. kvs.asyncio has the same methods with
`await`. All exceptions are subclasses of kvs.Error."""

from __future__ import annotations

import contextlib
import functools
import inspect
import threading
from typing import (
    TYPE_CHECKING,
    Any,
    AsyncIterator,
    Callable,
    Coroutine,
    Generic,
    Iterable,
    Iterator,
    List,
    Mapping,
    Optional,
    Protocol,
    Tuple,
    Type,
    TypeVar,
    overload,
)

from . import _commit, _transaction
from . import asyncio as _aio
from ._blocking import BlockingPool, run
from ._errors import (
    AccessDenied,
    BatchFailed,
    ChangesGone,
    CheckFailed,
    ConditionFailed,
    Conflict,
    Duplicate,
    Error,
    InvalidRequest,
    LockLost,
    NotFound,
    OutcomeUnknown,
    PatchFailed,
    ServerFailed,
    StorageFull,
    TooLarge,
    Unavailable,
    WrongType,
)
from ._filters import escape, where
from ._live import Live, LiveChange, Snapshot
from ._lock import Lock
from ._pages import Page
from ._patches import (
    NOW,
    append,
    exactly,
    if_missing,
    increment,
    maximum,
    minimum,
    union,
    without,
)
from ._session import Sessions
from ._stats import Stats
from ._update import UpdateOptions
from ._values import Duration, Item, Key, V
from ._watch import Change, Watch

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec

    P = ParamSpec("P")
    S = TypeVar("S")
    T = TypeVar("T")

    class _Outer(Protocol[S]):
        """Lets checkers pass the type of a table's values on to its methods."""

        inner: S


__all__ = [
    "AccessDenied",
    "Batch",
    "BatchFailed",
    "Change",
    "ChangesGone",
    "CheckFailed",
    "Client",
    "ConditionFailed",
    "Conflict",
    "Duplicate",
    "Error",
    "InvalidRequest",
    "Item",
    "Live",
    "LiveChange",
    "Lock",
    "LockLost",
    "NOW",
    "NotFound",
    "Operations",
    "OutcomeUnknown",
    "Page",
    "PatchFailed",
    "ServerFailed",
    "Snapshot",
    "Stats",
    "StorageFull",
    "Table",
    "TooLarge",
    "Transaction",
    "Unavailable",
    "Watch",
    "WrongType",
    "append",
    "connect",
    "escape",
    "exactly",
    "if_missing",
    "increment",
    "maximum",
    "minimum",
    "union",
    "where",
    "without",
]


def _blocking(
    method: Callable[Concatenate[S, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[_Outer[S], P], T]:
    """Makes a method of kvs.asyncio blocking."""

    @functools.wraps(method)
    def call(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        return run(method(self.inner, *args, **kwargs))

    return call


def _blocking_iterator(
    method: Callable[Concatenate[S, P], AsyncIterator[T]],
) -> Callable[Concatenate[_Outer[S], P], Iterator[T]]:
    """Makes a method of kvs.asyncio blocking if it returns an iterator."""

    def each(items: Any) -> Iterator[T]:
        with contextlib.suppress(StopAsyncIteration):
            while True:
                yield run(items.__anext__())

    @functools.wraps(method)
    def call(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        return each(method(self.inner, *args, **kwargs))

    return call


def _passing(
    method: Callable[Concatenate[S, P], T]
) -> Callable[Concatenate[_Outer[S], P], T]:
    """For a method of kvs.asyncio whose result also serves threads."""

    @functools.wraps(method)
    def call(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        return method(self.inner, *args, **kwargs)

    return call


def _reading(
    method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Transaction, P], T]:
    """For a method of the Transaction of kvs.asyncio that leaves the waiting to
    `_call`, which blocks here."""
    return method  # type: ignore[return-value]


def _returning(kind: Callable[[Any], T], function: Callable[P, Any]) -> Callable[P, T]:
    @functools.wraps(function)
    def call(*args: Any, **kwargs: Any) -> T:
        return kind(function(*args, **kwargs))

    return call


class Client:
    __doc__ = _aio.Client.__doc__

    def __init__(self, inner: _aio.Client) -> None:
        self.inner = inner
        inner.calls = Sessions(inner.calls.settings, BlockingPool)

    def __repr__(self) -> str:
        return repr(self.inner)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()

    close = _blocking(_aio.Client.close)
    tables = _blocking(_aio.Client.tables)
    create_table = _blocking(_aio.Client.create_table)  # type: ignore[arg-type]
    change_table = _blocking(_aio.Client.change_table)  # type: ignore[arg-type]
    delete_table = _blocking(_aio.Client.delete_table)
    request = _blocking(_aio.Client.request)
    read = _blocking(_aio.Client.read)

    def transaction(
        self,
        function: Callable[[Transaction], T],
        *,
        timeout: Optional[Duration] = None,
    ) -> T:
        async def call(one: _transaction.Run) -> T:
            result = function(Transaction(one))
            if inspect.iscoroutine(result):
                result.close()
                raise TypeError("an async function needs a client of kvs.asyncio")
            return result

        limit = self.inner._limit(timeout)
        return run(_transaction.run_function(self.inner.calls, limit, call))

    transaction.__doc__ = _aio.Client.transaction.__doc__

    def operations(self, *, timeout: Optional[Duration] = None) -> Operations:
        return Operations(self.inner.calls, self.inner._limit(timeout))

    operations.__doc__ = _aio.Client.operations.__doc__

    @overload
    def table(
        self,
        name: str,
        *,
        timeout: Optional[Duration] = None,
        read: Optional[str] = None,
        acks: Optional[str] = None,
    ) -> Table[Any]:
        ...

    @overload
    def table(
        self,
        name: str,
        model: Type[V],
        *,
        timeout: Optional[Duration] = None,
        read: Optional[str] = None,
        acks: Optional[str] = None,
    ) -> Table[V]:
        ...

    def table(
        self,
        name: str,
        model: Optional[type] = None,
        *,
        timeout: Optional[Duration] = None,
        read: Optional[str] = None,
        acks: Optional[str] = None,
    ) -> Table[Any]:
        inner: Any = self.inner
        return Table(inner.table(name, model, timeout=timeout, read=read, acks=acks))

    table.__doc__ = _aio.Client.table.__doc__


connect = _returning(Client, _aio.connect)


class Table(Generic[V]):
    __doc__ = _aio.Table.__doc__

    def __init__(self, inner: _aio.Table[V]) -> None:
        self.inner = inner
        self.name = inner.name

    def __repr__(self) -> str:
        return repr(self.inner)

    get = _blocking(_aio.Table.get)
    wait = _blocking(_aio.Table.wait)
    put = _blocking(_aio.Table.put)
    patch = _blocking(_aio.Table.patch)
    update = _blocking(_aio.Table.update)
    delete = _blocking(_aio.Table.delete)
    touch = _blocking(_aio.Table.touch)
    add = _blocking(_aio.Table.add)
    list = _blocking_iterator(_aio.Table.list)
    query = _blocking_iterator(_aio.Table.query)
    page = _blocking(_aio.Table.page)
    count = _blocking(_aio.Table.count)
    add_index = _blocking(_aio.Table.add_index)
    drop_index = _blocking(_aio.Table.drop_index)
    watch = _blocking(_aio.Table.watch)
    stats = _blocking(_aio.Table.stats)
    live = _passing(_aio.Table.live)

    def within(self, partition_key: Key) -> Table[V]:
        return Table(self.inner.within(partition_key))

    within.__doc__ = _aio.Table.within.__doc__

    def lock(
        self,
        key: Key,
        *,
        ttl: Duration = "15s",
        wait: Optional[Duration] = None,
        value: Any = "",
        on_lost: Optional[Callable[[], Any]] = None,
    ) -> Lock:
        return self.inner.lock(key, ttl=ttl, wait=wait, value=value, on_lost=on_lost)

    lock.__doc__ = _aio.Table.lock.__doc__

    def batch(self, *, atomic: bool = False) -> Batch[V]:
        """Combines operations into one call: table.batch().put("a", 1).run()

        With atomic=True, it is a transaction on this table: either all or none take
        effect."""
        return Batch(self.inner, atomic)


class Batch(_aio.Batch[V]):
    __doc__ = _aio.Batch.__doc__

    def run(  # type: ignore[override]
        self, *, idempotency_key: Optional[str] = None
    ) -> List[Any]:
        return run(super().run(idempotency_key=idempotency_key))


class Operations(_aio.Operations):
    __doc__ = _aio.Operations.__doc__

    def commit(  # type: ignore[override]
        self, *, idempotency_key: Optional[str] = None
    ) -> List[Any]:
        return run(super().commit(idempotency_key=idempotency_key))

    commit.__doc__ = _aio.Operations.commit.__doc__


class Transaction(_transaction.BaseTransaction):
    __doc__ = _aio.Transaction.__doc__

    def __init__(self, one: _transaction.Run) -> None:
        super().__init__(one)
        self._turn = threading.RLock()

    def _call(self, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        with self._run.begin_call(), self._turn:
            return run(work())

    def get(
        self, table: Table[Any], key: Key, *, partition_key: Optional[Key] = None
    ) -> Optional[Item[Any]]:
        return self._call(lambda: self._get(table, key, partition_key))

    get.__doc__ = _aio.Transaction.get.__doc__

    def get_many(
        self, items: Iterable[Tuple[Table[Any], Key]]
    ) -> List[Optional[Item[Any]]]:
        return self._call(lambda: self._run.get(_commit.gets_of(items)))

    get_many.__doc__ = _aio.Transaction.get_many.__doc__

    def update(
        self,
        table: Table[V],
        key: Key,
        change: Callable[[Optional[Item[V]]], Optional[V]],
        *,
        ttl: Optional[Duration] = None,
        indexes: Optional[Mapping[str, Any]] = None,
        content_type: Optional[str] = None,
        partition_key: Optional[Key] = None,
        as_put: bool = False,
    ) -> Optional[V]:
        options = UpdateOptions(ttl, indexes, content_type, partition_key, as_put)
        return self._call(lambda: self._update(table, key, change, options))

    update.__doc__ = _aio.Transaction.update.__doc__

    list = _reading(_aio.Transaction.list)
    query = _reading(_aio.Transaction.query)
    count = _reading(_aio.Transaction.count)
    stats = _reading(_aio.Transaction.stats)
