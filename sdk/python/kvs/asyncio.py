# SPDX-License-Identifier: MIT
"""The client for asyncio.

    import kvs.asyncio

    async with kvs.asyncio.connect("http://127.0.0.1:9200") as client:
        shop = client.table("orders")
        await shop.put("42", {"customer": "ann", "total": 10}, ttl="30m")
        async for item in shop.query("customer", eq="ann"):
            print(item.key, item.value["total"], item.version)

The module kvs has the same methods for threads: they call these, and block."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import inspect
import json
import re
import ssl
import time
from typing import (
    TYPE_CHECKING,
    Any,
    AsyncIterator,
    Awaitable,
    Callable,
    Dict,
    Generic,
    Iterable,
    List,
    Literal,
    Mapping,
    Optional,
    Tuple,
    Type,
    TypeVar,
    Union,
    cast,
    overload,
)
from urllib.parse import quote

from . import _bypass, _commit, _errors, _indexes, _pages
from ._batch import Batch as Batch
from ._commit import Operations as Operations
from ._feed import Feed
from ._filters import check_text
from ._live import Live as Live
from ._lock import Lock as Lock
from ._operation import Operation
from ._pages import Page as Page
from ._patches import Patch
from ._reply import Reply
from ._request import LONG_POLL_MAX, Request, table_path
from ._selection import parameters_of
from ._session import Sessions, Settings
from ._streams import StreamPool
from ._token import Token
from ._transaction import Run, run_function
from ._transaction import Transaction as Transaction
from ._update import Update, UpdateOptions
from ._values import (
    Duration,
    Item,
    Key,
    V,
    decode,
    encode_body,
    key_bytes,
    load_mapper,
    milliseconds,
    seconds,
    ttl_text,
)
from ._watch import Watch as Watch

if TYPE_CHECKING:
    from ._mapper import Mapper

T = TypeVar("T")
Unique = Literal["table", "partition_key"]

SHARED_SIZE_MAX = 64 << 10  # bytes; larger values are sent in a request of their own
_TABLE_NAME = re.compile(r"[a-z][a-z0-9_-]{0,63}")
_PATH = re.compile(r"/[!-~]*")
_ANY = _pages.ANY


def connect(
    endpoints: Union[str, List[str]] = "http://127.0.0.1:9200",
    *,
    token: Optional[str] = None,
    token_file: Optional[str] = None,
    ca_file: Optional[str] = None,
    cert_file: Optional[str] = None,
    key_file: Optional[str] = None,
    timeout: Duration = 10,
    try_timeout: Optional[Duration] = None,
    retries_per_second: float = 10,
    max_answer: int = 64 << 20,
) -> Client:
    """Creates a client. It connects on the first call.

    endpoints    one or more servers of the cluster, such as "http://host:9200": a list,
                 or text separated by commas
    token        API token, if the servers require one
    token_file   a file with the token instead; it may be replaced at any time
    ca_file      CA certificate file (PEM); default: the system's certificates
    cert_file    client certificate (PEM), with its key in key_file
    timeout      timeout of a call, including retries
    try_timeout  timeout of a single attempt; default: a third of `timeout`
    retries_per_second  limits retries, to protect a cluster in trouble: this many per
                 second, plus one for every five calls
    max_answer   maximum size of a response in bytes
    """
    if isinstance(endpoints, str):
        endpoints = endpoints.split(",")
    tls = None
    if any("https://" in endpoint for endpoint in endpoints):
        tls = ssl.create_default_context(cafile=ca_file)
        if cert_file is not None:
            tls.load_cert_chain(cert_file, key_file)
    settings = Settings(
        endpoints=tuple(endpoints),
        token=Token(token, token_file),
        tls=tls,
        timeout=milliseconds(timeout) / 1000,
        try_timeout=seconds(try_timeout),
        retries_per_second=retries_per_second,
        max_answer=max_answer,
    )
    return Client(Sessions(settings, StreamPool))


class Client:
    """A client for one cluster. Create it with `connect`; `with` closes it."""

    def __init__(self, calls: Sessions) -> None:
        self.calls = calls

    def __repr__(self) -> str:
        return f"<kvs client of {', '.join(self.calls.current().map.servers)}>"

    async def __aenter__(self) -> Client:
        return self

    async def __aexit__(self, *_: Any) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes all connections. Calls in progress, watches and further calls fail
        with the code "closed"."""
        self.calls.current().pool.close()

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
        """Returns a Table for reading and writing items. Does not check that it exists.
        The options apply to all calls made with it:

        model    a dataclass, a TypedDict, a model of pydantic, or any other type that
                 pydantic knows. Values are then objects of that type, and one that does
                 not fit, or would not be read back equal, raises WrongType. Selections
                 remain dicts. It needs pydantic 2.10 or later
        timeout  default: the client's timeout
        read     "committed" is the default. "uncommitted" returns the leader's latest
                 value even if it is not replicated yet. "any" reads from any replica:
                 slightly stale, but works without a leader
        acks     what a write waits for: "none", "leader" or "all"; default: the table's
                 setting
        """
        table: Table[Any] = Table(self.calls, name, seconds(timeout), read, acks)
        table._model = None if model is None else load_mapper(model)
        return table

    async def transaction(
        self,
        function: Callable[[Transaction], Awaitable[T]],
        *,
        timeout: Optional[Duration] = None,
    ) -> T:
        """Calls `function` with a Transaction, commits its writes completely or not at
        all, and returns its result. If anything that it has read has changed meanwhile,
        it is called again, so it must have no other effects. If it raises an exception,
        nothing is written. Within it, other calls of this client on items are refused.

        timeout  of each request, and for further runs after the first conflict, which
                 then end with Conflict; default: the client's timeout. With asyncio, 64
                 functions run at a time, and others wait up to this long for their turn
        """

        async def call(run: Run) -> T:
            result: Any = function(Transaction(run))
            if inspect.isawaitable(result):
                result = await result
            await asyncio.sleep(0)  # tasks that it has left behind begin their calls
            return cast(T, result)

        return await run_function(self.calls, self._limit(timeout), call)

    def operations(self, *, timeout: Optional[Duration] = None) -> Operations:
        """Begins a transaction that is a list of operations, and takes one request:
        client.operations().add(stock, "tea", -1).put(orders, "o1", "tea").commit()"""
        return Operations(self.calls, self._limit(timeout))

    async def read(
        self,
        items: Iterable[Tuple[_commit.AnyTable, Key]],
        *,
        timeout: Optional[Duration] = None,
    ) -> List[Optional[Item[Any]]]:
        """Returns items of any tables as of one moment, with None for a missing one:
        client.read([(accounts, "a"), (accounts, "b")]). For an item with a partition
        key, pass table.within(partition_key)."""
        gets = _commit.gets_of(items)
        return await _commit.Commit(self.calls, self._limit(timeout), gets).read()

    async def tables(self) -> List[Dict[str, Any]]:
        """Returns all tables with their settings."""
        return list((await self.request("GET", "/v1/tables"))["tables"])

    async def create_table(
        self,
        name: str,
        *,
        if_absent: bool = False,
        indexes: Optional[Mapping[str, str]] = None,
        unique: Optional[Mapping[str, Unique]] = None,
        check: Optional[str] = None,
        keep_previous: bool = False,
        ttl: Optional[Duration] = None,
        **settings: Any,
    ) -> Dict[str, Any]:
        """Creates a table and returns its settings.

        if_absent  an existing table is no error, and needs no administrator's token. It
                   keeps its settings, even if they differ from those given here. To
                   change them, use change_table
        indexes    secondary indexes, with the path of the indexed member in JSON
                   values: {"customer": "/customer", "total": "/total:number"}. With the
                   path "", `put` specifies the values to index. Table.add_index has
                   more forms
        unique     which of these indexes are unique, and where: {"mail": "table"}
        check      a filter that every new value must pass, such as "@.left >= 0".
                   Other writes raise CheckFailed
        keep_previous  deletes and expiries show the removed value in Change.previous
        ttl        time to live of items that are written without a ttl
        settings   any other member of POST /v1/tables, such as partitions= and
                   replication_factor=
        """
        settings["name"] = _check_table_name(name)
        if ttl is not None:
            settings["ttl"] = ttl_text(ttl)
        if indexes is not None or unique:
            settings["indexes"] = _indexes.define_all(indexes or {}, unique or {})
        if check is not None:
            settings["check"] = check_text("check", check)
        if keep_previous:
            settings["keep_previous"] = True
        try:
            return dict(
                await self.request("POST", "/v1/tables", settings, repeatable=if_absent)
            )
        except _errors.Error as error:
            if if_absent and error.code in ("already_exists", "forbidden"):
                with contextlib.suppress(_errors.NotFound, _errors.AccessDenied):
                    return dict(await self.request("GET", table_path(name)))
            raise

    async def change_table(self, name: str, **settings: Any) -> Dict[str, Any]:
        """Changes a table and returns its settings. They are the members of PATCH
        /v1/tables/NAME, such as check="@.left >= 0", keep_previous=True or ttl="1h".

        With a check, it returns when the stored items have passed that, however long
        this takes. If one fails, it raises Conflict with the code "index_refused", and
        the former check stays. check=None removes the check."""
        table = self.table(name)
        if settings.get("ttl") is not None:
            settings["ttl"] = ttl_text(settings["ttl"])
        changed = dict(await self.request("PATCH", table_path(name), settings))
        if not settings.get("check"):
            return changed
        return await _indexes.wait_until_checked(
            table, lambda now: bool(now.get("check") == settings["check"]), changed
        )

    async def delete_table(self, name: str) -> None:
        """Deletes a table and all its items."""
        await self.request("DELETE", table_path(_check_table_name(name)))

    async def request(
        self,
        verb: str,
        path: str,
        body: Any = None,
        *,
        repeatable: bool = False,
        timeout: Optional[Duration] = None,
    ) -> Any:
        """Calls any other method of the API (see /openapi.json of a server). Requests
        other than GET are retried only if they were certainly not applied, or with
        repeatable=True."""
        if not _PATH.fullmatch(path):
            raise _errors.InvalidRequest(
                f"invalid path {path!r}: it must begin with / and be percent-encoded"
            )
        data, content_type = (None, None) if body is None else encode_body(verb, body)
        request = Request(
            verb,
            path,
            body=data,
            content_type=content_type,
            repeatable=repeatable,
            parse=_parse_body,
        )
        return (await self.calls.current().call(request, self._limit(timeout))).value

    def _limit(self, timeout: Optional[Duration]) -> float:
        return seconds(timeout) or self.calls.settings.timeout


class Table(Generic[V]):
    """The items of one table. Common arguments:

    key              str or bytes; 1 to 1,024 bytes long
    value            str, bytes, or anything JSON can represent, including a dataclass,
                     a Decimal, and a datetime with a time zone
    ttl              seconds, "30m", a timedelta, or "none"; default: the table's
    partition_key    items with the same one are in the same partition; part of their
                     identity
    exact            fail unless there is a partition_key. With one, False is refused
    if_version       write only if the item still has this version, otherwise raise
                     ConditionFailed
    where            a filter on the JSON value, such as '@.status == "open"': read only
                     the items that match, or write only if the item does. kvs.where
                     inserts values safely
    select           return only these members of the value: "$.title,$.author.name"
    idempotency_key  from an OutcomeUnknown exception: repeats that write safely
    """

    def __init__(
        self,
        calls: Sessions,
        name: str,
        timeout: Optional[float],
        read: Optional[str],
        acks: Optional[str],
    ) -> None:
        self.name = _check_table_name(name)
        self.calls = calls
        self.timeout = timeout or calls.settings.timeout
        self.acks = acks
        self._read = read
        self._partition_key: Optional[bytes] = None
        self._model: Optional[Mapper] = None

    def __repr__(self) -> str:
        return f"<kvs table {self.name!r}>"

    def within(self, partition_key: Key) -> Table[V]:
        """Returns a Table whose calls all have this partition key. Its lists, queries
        and watches return only the items with that key."""
        table = copy.copy(self)
        table._partition_key = self._check_within(
            key_bytes(partition_key, "partition key")
        )
        return table

    async def get(
        self,
        key: Key,
        *,
        select: Optional[str] = None,
        partition_key: Optional[Key] = None,
    ) -> Optional[Item[V]]:
        """Returns the item, or None if it does not exist."""
        operation = self._place(Operation("get", key, partition_key, select=select))
        return _make_item(await self._send_alone(operation), operation)

    async def wait(
        self,
        key: Key,
        version: Optional[str] = None,
        *,
        timeout: Duration = "30s",
        partition_key: Optional[Key] = None,
    ) -> Optional[Item[V]]:
        """Waits until the item exists, or with `version` until it changes or is
        deleted; with version="*" until it is deleted. After that, or when the timeout
        is over, returns what `get` returns."""
        operation = self._place(Operation("get", key, partition_key))
        end = time.monotonic() + (seconds(timeout) or 0.0)
        while (began := time.monotonic()) < end:
            wait = min(LONG_POLL_MAX, end - began)
            reply = await self._send_alone(operation, unless=version, wait=wait)
            has_changed = bool(version) if reply is None else reply.status != 304
            if has_changed:
                return _make_item(reply, operation)
            # A server that ends the wait early must not cause a busy loop.
            if time.monotonic() < min(end, began + 1):
                await self.calls.current().pool.sleep(0.2)
        return _make_item(await self._send_alone(operation), operation)

    async def put(
        self,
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
        idempotency_key: Optional[str] = None,
    ) -> str:
        """Writes the item and returns its version.

        if_absent  raise ConditionFailed if the item exists
        upsert     for `where`, a missing item counts as {}
        indexes    for indexes without a path: {"tag": "red"} or {"tag": ["a", "b"]}
        """
        write = self.batch().put(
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
        return str(await self._write(write, idempotency_key))

    async def patch(
        self,
        key: Key,
        patch: Patch,
        *,
        where: Optional[str] = None,
        upsert: bool = False,
        select: Optional[str] = None,
        if_version: Optional[str] = None,
        ttl: Optional[Duration] = None,
        partition_key: Optional[Key] = None,
        idempotency_key: Optional[str] = None,
    ) -> Optional[Item[Any]]:
        """Changes a part of a JSON value, completely or not at all. Returns the item
        with its new version, or None if it does not exist. Only with `select` does the
        result have a value. Raises PatchFailed if the patch does not fit the value.

        patch   a dict is merged into the value, and None removes a member (RFC 7396).
                In place of a member's value, it can have kvs.NOW or an operator, such
                as kvs.increment(1) or kvs.union("tea"). A list is a JSON Patch
        upsert  a missing item counts as {}, also for `where`, and is created
        ttl     default: the item keeps its deadline
        """
        write = self.batch().patch(
            key,
            patch,
            where=where,
            select=select,
            if_version=if_version,
            ttl=ttl,
            partition_key=partition_key,
            upsert=upsert,
        )
        item: Optional[Item[Any]] = await self._write(write, idempotency_key)
        return item

    async def update(
        self,
        key: Key,
        change: Callable[[Optional[Item[V]]], Optional[V]],
        *,
        ttl: Optional[Duration] = None,
        indexes: Optional[Mapping[str, Any]] = None,
        content_type: Optional[str] = None,
        partition_key: Optional[Key] = None,
        as_put: bool = False,
    ) -> Optional[V]:
        """Changes an item that others may change at the same time, and returns the new
        value.

        change  receives what `get` returns, and returns the new value, or None to write
                nothing. It is called again if the item has changed in the meantime
        as_put  keep nothing of the item, as `put` does

        The item keeps its content type, index entries and deadline, unless they are
        given here. A table with a ttl extends the deadline, as with a put.
        """
        give_up_at = time.monotonic() + self.timeout * 2 / 3
        deadline = self._deadline()
        read = self._place(Operation("get", key, partition_key))
        options = UpdateOptions(ttl, indexes, content_type, partition_key, as_put)
        while True:
            reply = await self._until(deadline)._send_alone(read, envelope=True)
            old = None if reply is None else Item[V](reply.value, self._model)
            update = Update(old, options)
            began = time.monotonic()
            value = change(old)
            deadline += time.monotonic() - began
            if value is None:
                return None
            write = update.put(self._until(deadline), key, value)
            write.operations[0].members.update(
                if_absent=old is None or None, if_version=old.version if old else None
            )
            try:
                await write.run_one(None)
                return value
            except _errors.ConditionFailed:
                if time.monotonic() > give_up_at:  # too little time for another round
                    raise

    async def delete(
        self,
        key: Key,
        *,
        if_version: Optional[str] = None,
        partition_key: Optional[Key] = None,
        where: Optional[str] = None,
        idempotency_key: Optional[str] = None,
    ) -> bool:
        """Deletes the item. Returns False if it did not exist."""
        write = self.batch().delete(
            key, if_version=if_version, partition_key=partition_key, where=where
        )
        return bool(await self._write(write, idempotency_key))

    async def touch(
        self,
        key: Key,
        ttl: Optional[Duration] = None,
        *,
        partition_key: Optional[Key] = None,
        where: Optional[str] = None,
        idempotency_key: Optional[str] = None,
    ) -> bool:
        """Sets a new time to live. Returns False if the item does not exist."""
        write = self.batch().touch(key, ttl, partition_key=partition_key, where=where)
        return bool(await self._write(write, idempotency_key))

    async def add(
        self,
        key: Key,
        by: int = 1,
        *,
        ttl: Optional[Duration] = None,
        partition_key: Optional[Key] = None,
        where: Optional[str] = None,
        idempotency_key: Optional[str] = None,
    ) -> int:
        """Increments a counter and returns the new value. A missing item counts as 0;
        ttl only applies if the item is created. Retries do not count twice."""
        write = self.batch().add(
            key, by, ttl=ttl, partition_key=partition_key, where=where
        )
        return int(await self._write(write, idempotency_key))

    def batch(self, *, atomic: bool = False) -> Batch[V]:
        """Combines operations into one call: await table.batch().put("a", 1).run()

        With atomic=True, it is a transaction on this table: either all or none take
        effect."""
        return Batch(self, atomic)

    def list(
        self,
        prefix: Optional[Key] = None,
        *,
        start: Optional[Key] = None,
        end: Optional[Key] = None,
        descending: bool = False,
        where: Optional[str] = None,
        select: Optional[str] = None,
        partition_key: Optional[Key] = None,
        exact: Optional[bool] = None,
        values: bool = True,
        page_size: int = 1000,
    ) -> AsyncIterator[Item[V]]:
        """Iterates over the items in the order of their keys, or over those from
        `start` to `end`. This is not a snapshot: items written or deleted in the
        meantime may or may not be included."""
        rest, given = _pages.range_of(
            self, None, _ANY, None, prefix, start, end, partition_key, exact
        )
        given.update(_pages.form_of(descending, where, select, values), limit=page_size)
        return _pages.iterate(self, rest, given)

    def query(
        self,
        index: str,
        *,
        eq: Any = _ANY,
        any_of: Optional[Iterable[Any]] = None,
        start: Any = None,
        end: Any = None,
        prefix: Optional[Key] = None,
        descending: bool = False,
        where: Optional[str] = None,
        select: Optional[str] = None,
        partition_key: Optional[Key] = None,
        exact: Optional[bool] = None,
        values: bool = True,
        page_size: int = 1000,
    ) -> AsyncIterator[Item[V]]:
        """Iterates over the items with the value `eq`, in the range from `start` to
        `end`, or whose value begins with `prefix`, in the order of that value.

        For a compound index, `eq` is a tuple with values for its first members. The
        range or prefix then applies to the member after those.

        any_of  up to 32 values for the member after those of `eq`. The range and the
                order then apply to the later members
        """
        rest, given = _pages.range_of(
            self, index or "", eq, any_of, prefix, start, end, partition_key, exact
        )
        given.update(_pages.form_of(descending, where, select, values), limit=page_size)
        return _pages.iterate(self, rest, given)

    async def page(
        self,
        index: Optional[str] = None,
        *,
        eq: Any = _ANY,
        any_of: Optional[Iterable[Any]] = None,
        start: Any = None,
        end: Any = None,
        prefix: Optional[Key] = None,
        descending: bool = False,
        where: Optional[str] = None,
        select: Optional[str] = None,
        partition_key: Optional[Key] = None,
        values: bool = True,
        limit: int = 100,
        cursor: Optional[str] = None,
        before: Optional[str] = None,
    ) -> Page[V]:
        """Returns one page of a `query`, or without an index, of a `list`. Only the
        last page has fewer than `limit` items.

        cursor  `next` of the previous page; None or "" for the first one. All other
                arguments except `limit` and `select` must stay the same
        before  `previous` of a page, instead of `cursor`: returns the page before it
        """
        rest, given = _pages.range_of(
            self, index, eq, any_of, prefix, start, end, partition_key
        )
        given.update(_pages.form_of(descending, where, select, values))
        return await _pages.page(self, rest, given, cursor, before, limit)

    async def count(
        self,
        index: Optional[str] = None,
        *,
        eq: Any = _ANY,
        any_of: Optional[Iterable[Any]] = None,
        start: Any = None,
        end: Any = None,
        prefix: Optional[Key] = None,
        where: Optional[str] = None,
        partition_key: Optional[Key] = None,
    ) -> int:
        """Counts the items of a `query`, or without an index, of a `list`. With a
        filter, the time grows with the range. This is not a snapshot."""
        rest, given = _pages.range_of(
            self, index, eq, any_of, prefix, start, end, partition_key
        )
        given.update(where=check_text("where", where))
        return await _pages.count(self, rest, given)

    async def stats(
        self,
        index: Optional[str] = None,
        *,
        of: Optional[str] = None,
        group_by: Optional[str] = None,
        eq: Any = _ANY,
        any_of: Optional[Iterable[Any]] = None,
        start: Any = None,
        end: Any = None,
        prefix: Optional[Key] = None,
        where: Optional[str] = None,
        partition_key: Optional[Key] = None,
    ) -> Any:
        """Returns the Stats of a `query`, or without an index, of a `list`: a count,
        and the sum, min, max and average of one member. This is not a snapshot.

        of        the path of that member, such as "$.cents"
        group_by  a path: the result is then a dict with the Stats for each of its
                  values. With several paths, "$.a,$.b", the keys are tuples
        """
        rest, given = _pages.range_of(
            self, index, eq, any_of, prefix, start, end, partition_key
        )
        given.update(_pages.stats_form_of(where, of, group_by))
        return await _pages.stats(self, rest, given)

    def live(
        self,
        index: Optional[str] = None,
        *,
        eq: Any = _ANY,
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
    ) -> Live[V]:
        """Follows the result of a `query`, or without an index, of a `list`:

            for now in shop.within("ann").live(prefix="order/"):
                show(now.items)

        The client keeps the whole result in memory.

        limit  follow only the first so many items, at most 100. With descending=True,
               those are the last ones of the range
        """
        _, given = _pages.range_of(
            self, index, eq, any_of, prefix, start, end, partition_key
        )
        is_limited = limit is not None
        given.update(_pages.form_of(descending and is_limited, where, select, values))
        given.update(limit=None if limit is None else _pages.check_limit(limit))
        given.update(
            index=index, exact=None, read=None, values="true" if values else "false"
        )
        parameters: Dict[str, Any] = parameters_of(given)
        path = table_path(self.name, "/live", **parameters)
        model = self._model if select is None else None
        return Live(self, path, parameters.get("partition_key"), model, descending)

    async def add_index(
        self,
        name: str,
        definition: str,
        *,
        unique: Optional[Unique] = None,
        wait: bool = True,
    ) -> None:
        """Adds a secondary index. If the table already has the same one, that is no
        error, and needs no administrator's token.

        definition  the members to index, and after a colon their types, by default
                    string: "$.customer", "$.tags[*]", "$.status,$.total:string,number"
        unique      no two items of the "table", or with the same "partition_key", may
                    have the same value. Such a write raises Duplicate
        wait        return only when the index is built, however long that takes. If
                    stored items do not fit it, raise Conflict with "index_refused"
        """
        await _indexes.add(self, _indexes.define(name, definition, unique))
        if wait:
            await _indexes.wait_until_built(self, name)
        if wait and unique:
            await _indexes.wait_until_checked(
                self, lambda now: any(one["name"] == name for one in now["indexes"])
            )

    async def drop_index(self, name: str) -> None:
        """Removes a secondary index. If there is none, that is no error."""
        await _indexes.drop(self, name)

    async def watch(
        self,
        prefix: Optional[Key] = None,
        *,
        after: Optional[str] = None,
        values: bool = True,
    ) -> Watch[V]:
        """Follows the changes of the table, or of the keys that begin with `prefix`.

        It begins after the cursor `after`; after="start" begins with all existing
        items. Raises ChangesGone if the changes after the cursor have been discarded.
        """
        path = table_path(
            self.name,
            "/changes",
            values="true" if values else "false",
            prefix=None if prefix is None else key_bytes(prefix, "prefix"),
            partition_key=self._partition_key,
        )
        feed = Feed(self, path, self._partition_key, after or "")
        watch: Watch[V] = Watch(feed, self._model)
        if not after:
            await watch.poll(0)
        return watch

    def lock(
        self,
        key: Key,
        *,
        ttl: Duration = "15s",
        wait: Optional[Duration] = None,
        value: Any = "",
        on_lost: Optional[Callable[[], Any]] = None,
    ) -> Lock:
        """A lock, for `with` or `async with`. Only one client at a time can hold it.

        ttl      the lock expires after this time unless it is renewed, which happens
                 automatically
        wait     how long to wait for the lock before raising ConditionFailed; default:
                 no limit
        value    stored in the lock's item, for example to show who holds the lock
        on_lost  called when the lock is lost; the end of `with` raises LockLost
        """
        table: Table[Any] = Table(
            self.calls, self.name, self.timeout, read=None, acks="all"
        )
        table._partition_key = self._partition_key
        return Lock(table, key, ttl, wait, value, on_lost)

    def _deadline(self) -> float:
        return time.monotonic() + self.timeout

    def _with_timeout(self, timeout: float) -> Table[Any]:
        table = copy.copy(self)
        table.timeout = max(timeout, 0.001)
        return table

    def _until(self, deadline: float) -> Table[Any]:
        return self._with_timeout(deadline - time.monotonic())

    def _check_within(self, partition_key: Optional[bytes]) -> Optional[bytes]:
        """Returns the partition key of a call that has asked for this one."""
        if self._partition_key is None:
            return partition_key
        if partition_key not in (None, self._partition_key):
            raise _errors.InvalidRequest(
                "this Table is within another partition key: leave out partition_key"
            )
        return self._partition_key

    def _place(self, operation: Operation) -> Operation:
        operation.partition_key = self._check_within(operation.partition_key)
        if operation.members.get("select") is None:
            operation.model = self._model
        return operation

    async def _write(self, write: Batch[Any], idempotency_key: Optional[str]) -> Any:
        """Sends a write in one request with other concurrent writes, or alone if it has
        an idempotency key or a large value."""
        operation = write.operations[0]
        _bypass.refuse(self.calls.settings, operation)
        session = self.calls.current()
        leader = session.map.leader(self.name, operation.routing_key)
        is_large = len(operation.content[0] or b"") > SHARED_SIZE_MAX
        if leader is None or idempotency_key is not None or is_large:
            return await write.run_one(idempotency_key)
        deadline = write._deadline = self._deadline()
        route = (leader, self.name, self.acks, self.timeout)
        sharing = session.pool.sharing
        try:
            if not await sharing.write(route, write):
                return await write.run_one(None)
        finally:
            sharing.finish(route, write)
        result = operation.result
        if not isinstance(result, _errors.Error):
            return result
        if _is_worth_repeating_alone(result) and time.monotonic() < deadline:
            write.table = self._until(deadline)
            return await write.run_one(None)
        raise result

    async def _send_alone(
        self,
        operation: Operation,
        *,
        key: Optional[str] = None,
        unless: Optional[str] = None,
        wait: float = 0.0,
        envelope: bool = False,
    ) -> Optional[Reply]:
        """Sends a get, put, patch or delete. Returns None if the item does not exist.

        key       idempotency key
        unless    the version that the item must no longer have
        envelope  get the item as JSON, with all that it has
        """
        members = operation.members
        is_get = operation.kind == "get"
        path = table_path(
            self.name,
            "/items/" + quote(operation.key, safe=""),
            ttl=members.get("ttl"),
            partition_key=operation.partition_key,
            read=self._read if is_get else None,
            acks=None if is_get else self.acks,
            format="envelope" if envelope else None,
            where=members.get("where"),
            upsert="true" if members.get("upsert") else None,
            select=members.get("select"),
        )
        body, content_type = operation.content
        parse = _parse_envelope if envelope else _check_version
        request = Request(
            operation.kind.upper(),
            path,
            routing_key=operation.routing_key,
            body=body,
            content_type=content_type,
            keyed=not is_get,
            key=key,
            wait=wait,
            parse=None if operation.kind == "delete" else parse,
        )
        request.any_replica = self._read == "any" and is_get and not (wait or envelope)
        unless = "*" if members.get("if_absent") else unless
        request.add_header("If-None-Match", _entity_tag(unless))
        request.add_header("If-Match", _entity_tag(members.get("if_version")))
        try:
            return await self.calls.current().call(request, self.timeout)
        except _errors.NotFound as error:
            if error.code == "not_found":
                return None
            raise


def _check_table_name(name: str) -> str:
    if not _TABLE_NAME.fullmatch(name):
        raise _errors.InvalidRequest(
            f"invalid table name {name!r}: use up to 64 of a-z, 0-9, _ and -, "
            "beginning with a letter"
        )
    return name


def _is_worth_repeating_alone(error: _errors.Error) -> bool:
    """Whether a write that shared a request was not applied, and would fare better
    alone: it is then retried until its deadline. A refusal may be due to another
    write, or to the form of a batch."""
    if isinstance(error, (_errors.InvalidRequest, _errors.TooLarge)):
        return True
    return isinstance(error, _errors.Unavailable) and error.outcome != _errors.APPLIED


def _entity_tag(version: Optional[str]) -> Optional[str]:
    return version if version in (None, "*") else f'"{version}"'


def _parse_body(reply: Reply) -> None:
    if reply.body:
        reply.value = decode(reply.body, reply.headers.get("content-type", ""))


def _parse_envelope(reply: Reply) -> None:
    reply.value = json.loads(reply.body)
    if not reply.value["version"]:
        raise ValueError("it has no version")


def _check_version(reply: Reply) -> None:
    if not reply.version:
        raise ValueError("it has no ETag")


def _make_item(reply: Optional[Reply], operation: Operation) -> Optional[Item[Any]]:
    return None if reply is None else operation.item_in(reply)
