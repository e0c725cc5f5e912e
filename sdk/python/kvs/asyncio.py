# SPDX-License-Identifier: MIT
"""The client for asyncio.

    import kvs.asyncio

    async with kvs.asyncio.connect("http://127.0.0.1:9200") as client:
        shop = client.table("orders")
        await shop.put("42", {"customer": "ann", "total": 10}, ttl="30m")
        async for item in shop.query("customer", eq="ann"):
            print(item.key, item.value["total"], item.version)

The module kvs has the same methods for threads: they call those in this file, and block."""

from __future__ import annotations

import re
import ssl
import time
from typing import Any, AsyncIterator, Callable, Dict, List, Mapping, Optional, Union
from urllib.parse import quote

from . import _errors
from ._batch import Batch as Batch, Operation
from ._calls import Calls, Request, path_of, read_page
from ._http import Reply
from ._sockets import Looping
from ._values import (
    Duration,
    Item,
    Key,
    decode,
    encode,
    key_bytes,
    key_text,
    milliseconds,
    seconds,
    text_bytes,
    ttl_text,
)
from ._watch import WAIT, Lock, Watch

SHARED_SIZE_MAX = 64 << 10  # bytes; larger values are sent in a request of their own
_TABLE = re.compile(r"[a-z][a-z0-9_-]{0,63}")


def connect(
    endpoints: Union[str, List[str]] = "http://127.0.0.1:9200",
    *,
    token: Optional[str] = None,
    ca_file: Optional[str] = None,
    cert_file: Optional[str] = None,
    key_file: Optional[str] = None,
    timeout: Duration = 10,
    try_timeout: Optional[Duration] = None,
    retries_per_second: float = 10,
    max_answer: int = 64 << 20,
) -> Client:
    """Creates a client. It connects on the first call.

    endpoints    one or more servers of the cluster, such as "http://host:9200": a list, or text
                 separated by commas
    token        API token, if the servers require one
    ca_file      CA certificate file (PEM); default: the system's certificates
    cert_file    client certificate (PEM), with its key in key_file
    timeout      timeout of a call, including retries
    try_timeout  timeout of a single attempt; default: a third of `timeout`
    retries_per_second  limits retries, to protect a cluster in trouble: this many per second, plus
                 one for every five calls
    max_answer   maximum size of a response in bytes
    """
    if isinstance(endpoints, str):
        endpoints = endpoints.split(",")
    tls = None
    if any(e.startswith("https://") for e in endpoints):
        tls = ssl.create_default_context(cafile=ca_file)
        if cert_file is not None:
            tls.load_cert_chain(cert_file, key_file)
    return Client(
        Calls(
            Looping(tls, max_answer),
            endpoints,
            token,
            milliseconds(timeout) / 1000,
            seconds(try_timeout),
            retries_per_second,
        )
    )


class Client:
    """A client for one cluster. Create it with `connect`; `with` closes it at the end."""

    def __init__(self, calls: Calls) -> None:
        self.calls = calls

    def __repr__(self) -> str:
        return f"<kvs client of {', '.join(self.calls.map.servers)}>"

    async def __aenter__(self) -> Client:
        return self

    async def __aexit__(self, *_: Any) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes all connections. Further calls fail."""
        self.calls.close()

    def table(
        self,
        name: str,
        *,
        timeout: Optional[Duration] = None,
        read: Optional[str] = None,
        acks: Optional[str] = None,
    ) -> Table:
        """Returns a Table for reading and writing items. Does not check that it exists. The options
        apply to all calls made with it:

        timeout  default: the client's timeout
        read     "committed" is the default. "uncommitted" returns the leader's latest value even if
                 it is not replicated yet. "any" reads from any replica: slightly stale, but works
                 without a leader
        acks     what a write waits for: "none", "leader" or "all"; default: the table's setting
        """
        return Table(self.calls, name, seconds(timeout), read, acks)

    async def tables(self) -> List[Dict[str, Any]]:
        """Returns all tables with their settings."""
        return list((await self.request("GET", "/v1/tables"))["tables"])

    async def create_table(
        self,
        name: str,
        *,
        if_absent: bool = False,
        indexes: Optional[Mapping[str, str]] = None,
        ttl: Optional[Duration] = None,
        **settings: Any,
    ) -> Dict[str, Any]:
        """Creates a table and returns its settings. With if_absent=True, an existing table keeps
        its settings, even if they differ from those given here: the result shows them. To change
        them, use request("PATCH", "/v1/tables/orders", {"ttl": "1h"}).

        indexes   secondary indexes, with the path of the indexed member in JSON values:
                  {"customer": "/customer", "total": "/total:number"}. With the path "", `put`
                  specifies the values to index
        ttl       time to live of items that are written without a ttl
        settings  any other member of POST /v1/tables, such as partitions= and replication_factor=
        """
        settings["name"] = _table_name(name)
        if ttl is not None:
            settings["ttl"] = ttl_text(ttl)
        if indexes is not None:
            parts = [(index, *path.partition(":")) for index, path in indexes.items()]
            settings["indexes"] = [
                {
                    "name": index,
                    "type": kind or "string",
                    **({"path": path} if path else {}),
                }
                for index, path, _, kind in parts
            ]
        try:
            return dict(
                await self.request("POST", "/v1/tables", settings, repeatable=if_absent)
            )
        except _errors.Conflict as e:
            if if_absent and e.code == "already_exists":
                return dict(await self.request("GET", path_of(name, "")))
            raise

    async def delete_table(self, name: str) -> None:
        """Deletes a table and all its items."""
        await self.request("DELETE", path_of(_table_name(name), ""))

    async def request(
        self,
        verb: str,
        path: str,
        body: Any = None,
        *,
        repeatable: bool = False,
        timeout: Optional[Duration] = None,
    ) -> Any:
        """Calls any other method of the API (see /openapi.json of a server). Requests other than
        GET are retried only if they were certainly not applied, or with repeatable=True.
        """

        def read(reply: Reply) -> None:
            if reply.body:
                reply.value = decode(reply.body, reply.headers.get("content-type", ""))

        if (
            not path.startswith("/")
            or not path.isascii()
            or not path.isprintable()
            or " " in path
        ):
            raise _errors.InvalidRequest(
                f"invalid path {path!r}: it must begin with / and be " "percent-encoded"
            )
        data, content_type = (None, None) if body is None else encode(body, None)
        r = Request(
            verb, path, body=data, content_type=content_type, safe=repeatable, read=read
        )
        return (await self.calls.call(r, seconds(timeout))).value


def _table_name(name: str) -> str:
    if not _TABLE.fullmatch(name):
        raise _errors.InvalidRequest(
            f"invalid table name {name!r}: use up to 64 of a-z, 0-9, _ "
            "and -, beginning with a letter"
        )
    return name


class Table:
    """The items of one table. Common arguments:

    key              str or bytes; 1 to 1,024 bytes long
    value            str, bytes, or anything JSON can represent
    ttl              seconds, "30m", a timedelta, or "none"; default: the table's setting
    partition_key    items with the same one are in the same partition; part of their identity
    if_version       write only if the item still has this version, otherwise raise ConditionFailed
    idempotency_key  from an OutcomeUnknown exception: repeats that write safely
    """

    def __init__(
        self,
        calls: Calls,
        name: str,
        timeout: Optional[float],
        read: Optional[str],
        acks: Optional[str],
    ) -> None:
        self.name = _table_name(name)
        self.calls, self.timeout = calls, timeout or calls.timeout
        self._read, self.acks = read, acks

    def __repr__(self) -> str:
        return f"<kvs table {self.name!r}>"

    def _within(self, timeout: float) -> Table:
        return Table(self.calls, self.name, timeout, self._read, self.acks)

    async def get(
        self, key: Key, *, partition_key: Optional[Key] = None
    ) -> Optional[Item]:
        """Returns the item, or None if it does not exist."""
        one = self.batch().get(key, partition_key=partition_key).operations[0]
        return _item_of(await self._item(one), one)

    async def wait(
        self,
        key: Key,
        version: Optional[str] = None,
        *,
        timeout: Duration = "30s",
        partition_key: Optional[Key] = None,
    ) -> Optional[Item]:
        """Waits until the item exists, or with `version` until it changes or is deleted; with
        version="*" until it is deleted. After that, or when the timeout is over, returns what
        `get` returns."""
        one = self.batch().get(key, partition_key=partition_key).operations[0]
        end = time.monotonic() + (seconds(timeout) or 0.0)
        while time.monotonic() < end:
            began = time.monotonic()
            reply = await self._item(one, version=version, wait=min(WAIT, end - began))
            if reply is None and version or reply is not None and reply.status != 304:
                return _item_of(reply, one)
            if time.monotonic() < min(
                end, began + 1
            ):  # an older server, which does not wait
                await self.calls.connections.sleep(0.2)
        return _item_of(await self._item(one), one)

    async def put(
        self,
        key: Key,
        value: Any,
        *,
        ttl: Optional[Duration] = None,
        if_absent: bool = False,
        if_version: Optional[str] = None,
        indexes: Optional[Mapping[str, Any]] = None,
        content_type: Optional[str] = None,
        partition_key: Optional[Key] = None,
        idempotency_key: Optional[str] = None,
    ) -> str:
        """Writes the item and returns its version. With if_absent=True, raises ConditionFailed if
        the item exists. indexes={"tag": "red"} or {"tag": ["red", "big"]} are values for indexes
        without a path."""
        return str(
            await self._write(
                idempotency_key,
                self.batch().put(
                    key,
                    value,
                    ttl=ttl,
                    if_absent=if_absent,
                    if_version=if_version,
                    indexes=indexes,
                    content_type=content_type,
                    partition_key=partition_key,
                ),
            )
        )

    async def update(
        self,
        key: Key,
        change: Callable[[Optional[Item]], Any],
        *,
        ttl: Optional[Duration] = None,
        indexes: Optional[Mapping[str, Any]] = None,
        content_type: Optional[str] = None,
        partition_key: Optional[Key] = None,
    ) -> Any:
        """Changes an item that others may change at the same time, and returns the new value.

        change  receives what `get` returns, and returns the new value, or None to write nothing. It
                is called again if the item has changed in the meantime
        """
        deadline = time.monotonic() + self.timeout
        while True:
            item = await self.get(key, partition_key=partition_key)
            value = change(item)
            if value is None:
                return None
            try:
                await self.put(
                    key,
                    value,
                    ttl=ttl,
                    if_absent=item is None,
                    if_version=item.version if item else None,
                    indexes=indexes,
                    content_type=content_type,
                    partition_key=partition_key,
                )
                return value
            except _errors.ConditionFailed:
                if time.monotonic() > deadline:
                    raise

    async def delete(
        self,
        key: Key,
        *,
        if_version: Optional[str] = None,
        partition_key: Optional[Key] = None,
        idempotency_key: Optional[str] = None,
    ) -> bool:
        """Deletes the item. Returns False if it did not exist."""
        return bool(
            await self._write(
                idempotency_key,
                self.batch().delete(
                    key, if_version=if_version, partition_key=partition_key
                ),
            )
        )

    async def touch(
        self,
        key: Key,
        ttl: Optional[Duration] = None,
        *,
        partition_key: Optional[Key] = None,
        idempotency_key: Optional[str] = None,
    ) -> bool:
        """Sets a new time to live. Returns False if the item does not exist."""
        return bool(
            await self._write(
                idempotency_key,
                self.batch().touch(key, ttl, partition_key=partition_key),
            )
        )

    async def add(
        self,
        key: Key,
        by: int = 1,
        *,
        ttl: Optional[Duration] = None,
        partition_key: Optional[Key] = None,
        idempotency_key: Optional[str] = None,
    ) -> int:
        """Increments a counter and returns the new value. A missing item counts as 0; ttl only
        applies if the item is created. Retries do not count twice."""
        return int(
            await self._write(
                idempotency_key,
                self.batch().add(key, by, ttl=ttl, partition_key=partition_key),
            )
        )

    async def _write(self, idempotency_key: Optional[str], one: Batch) -> Any:
        """Sends a write in one request with other concurrent writes, or alone if it has an
        idempotency key or a large value."""
        operation = one.operations[0]
        is_large = len(operation.more.get("value", b"")) > SHARED_SIZE_MAX
        leader = self.calls.leader(self.name, operation.place)
        if leader is None or idempotency_key is not None or is_large:
            return await one.run_one(idempotency_key)
        deadline = time.monotonic() + self.timeout
        result = await self.calls.connections.shared.write(
            (leader, self.name, self.acks, self.timeout), one
        )
        left = deadline - time.monotonic()
        if left > 0 and (
            isinstance(result, _errors.Unavailable)
            or isinstance(result, _errors.ConditionFailed)
            and not result.version
        ):
            # The write was not applied, so send it again, but alone: it is then retried until its
            # deadline, and a failed condition reports the item's version.
            one.table = self._within(left)
            return await one.run_one(None)
        if isinstance(result, _errors.Error):
            raise result
        return result

    async def _item(
        self,
        one: Operation,
        *,
        key: Optional[str] = None,
        version: Optional[str] = None,
        wait: float = 0.0,
    ) -> Optional[Reply]:
        """Sends a get, put or delete on its own. Returns None if the item does not exist.

        key      idempotency key
        version  the version that the item must no longer have
        """
        verb, more = {"put": "PUT", "delete": "DELETE"}.get(one.kind, "GET"), one.more
        how = {"read": self._read} if verb == "GET" else {"acks": self.acks}
        path = path_of(
            self.name,
            "/items/" + quote(one.key, safe=""),
            ttl=more.get("ttl"),
            partition_key=one.partition_key,
            **how,
        )
        r = Request(
            verb,
            path,
            place=one.place,
            body=more.get("value"),
            content_type=more.get("content_type"),
            keyed=verb != "GET",
            key=key,
            wait=wait,
            read=None if verb == "DELETE" else _check_version,
        )
        for name, value in (
            ("If-None-Match", "*" if more.get("if_absent") else version),
            ("If-Match", more.get("if_version")),
        ):
            r.header(name, f'"{value}"' if value not in (None, "*") else value)
        try:
            return await self.calls.call(r, self.timeout)
        except _errors.NotFound as e:
            if e.code == "not_found":
                return None
            raise

    def batch(self, *, atomic: bool = False) -> Batch:
        """Combines operations into one call: await table.batch().put("a", 1).delete("b").run().
        With atomic=True, either all or none take effect; the items must then have the same
        partition_key."""
        return Batch(self, atomic)

    def list(
        self,
        prefix: Optional[Key] = None,
        *,
        start: Optional[Key] = None,
        end: Optional[Key] = None,
        partition_key: Optional[Key] = None,
        values: bool = True,
        page_size: int = 1000,
    ) -> AsyncIterator[Item]:
        """Iterates over the items in the order of their keys, or over those from `start` to `end`.
        This is not a snapshot: items written or deleted in the meantime may or may not be
        included."""
        return self._pages(
            "/items",
            partition_key,
            values,
            page_size,
            prefix=prefix,
            start=start,
            end=end,
        )

    def query(
        self,
        index: str,
        *,
        eq: Any = None,
        start: Any = None,
        end: Any = None,
        descending: bool = False,
        partition_key: Optional[Key] = None,
        values: bool = True,
        page_size: int = 1000,
    ) -> AsyncIterator[Item]:
        """Iterates over the items with the value `eq`, or in the range from `start` to `end`, in
        the order of that value."""
        return self._pages(
            f"/indexes/{quote(index, safe='')}/items",
            partition_key,
            values,
            page_size,
            eq=eq,
            to=end,
            order="desc" if descending else None,
            **{"from": start},
        )

    async def watch(
        self,
        prefix: Optional[Key] = None,
        *,
        after: Optional[str] = None,
        values: bool = True,
    ) -> Watch:
        """Follows the changes of the table, or of the keys that begin with `prefix`. It begins
        after the cursor `after`; after="start" begins with all existing items. Raises
        ChangesGone if the changes after the cursor have been discarded."""
        path = path_of(
            self.name,
            "/changes",
            values="true" if values else "false",
            prefix=None if prefix is None else key_bytes(prefix, "prefix"),
        )
        watch = Watch(self.calls, path, after or "")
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

        ttl      the lock expires after this time unless it is renewed, which happens automatically
        wait     how long to wait for the lock before raising ConditionFailed; default: no limit
        value    stored in the lock's item, for example to show who holds the lock
        on_lost  called when the lock is lost; the end of `with` raises LockLost
        """
        return Lock(self, key, ttl, wait, value, on_lost)

    async def _pages(
        self,
        rest: str,
        partition_key: Optional[Key],
        values: bool,
        limit: int,
        **parameters: Any,
    ) -> AsyncIterator[Item]:
        parameters.update(
            partition_key=partition_key,
            read=self._read,
            limit=limit,
            values=None if values else "false",
        )
        texts = {
            name: value
            if value is None or isinstance(value, bytes)
            else text_bytes(str(value), name)
            for name, value in parameters.items()
        }
        path, cursor = path_of(self.name, rest, **texts), ""
        deadline = (
            time.monotonic() + self.timeout
        )  # for the next item: pages may be empty
        while True:
            r = Request(
                "GET",
                path + cursor,
                place=texts["partition_key"],
                read=read_page(Item, "items"),
            )
            items, following = (
                await self.calls.call(r, max(0.001, deadline - time.monotonic()))
            ).value
            for item in items:
                yield item
                deadline = time.monotonic() + self.timeout
            if following is None:
                return
            cursor = f"&cursor={quote(following, safe='')}"


def _check_version(reply: Reply) -> None:
    if not reply.version:
        raise ValueError("it has no ETag")


def _item_of(reply: Optional[Reply], one: Operation) -> Optional[Item]:
    if reply is None:
        return None
    return Item(
        {
            "key": key_text(one.key),
            "partition_key": key_text(one.place),
            "version": reply.version,
            "content_type": reply.headers.get("content-type"),
            "expires_at": int(reply.headers.get("kvs-expires-at", 0)),
        },
        reply.body,
    )
