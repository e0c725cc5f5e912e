# SPDX-License-Identifier: MIT
"""What programs rely on in a table."""
from __future__ import annotations

import http.client
import json
import re
import secrets
import socket
from collections.abc import Iterator
from typing import Any

from cells import Ended, Lost, Place, Redeem, witness
from protocols import WAIT_S, Answer, Connections
from verdict import Failure, check, soon
from world import World

DELETED = "confirm"  # a table is deleted only when that is confirmed
GROUP = "big"  # the partition key that has most of the data, if one does
CACHED_SIZE = 10_000
# Members of a table that say where and what it is at the moment.
FACTS = {"id", "first_id", "created_at", "split_at", "split", "hash", "roots"}


def path_of(at: Place, key: str) -> str:
    return f"/v1/tables/{at.tables.table}/items/{at.tag}-{key}"


def put_some(w: World, at: Place, name: str, count: int) -> dict[str, str]:
    items = {
        f"{at.tag}-{name}{n:03}": json.dumps({"of": at.tag, "n": n})
        for n in range(count)
    }
    common = {"op": "put", "content_type": "application/json"}
    puts = [common | {"key": key, "value": value} for key, value in items.items()]
    w.batch(at.tables.table, puts)
    return items


def write(w: World, request: str, body: object, **headers: str) -> Answer:
    """A refusal of its condition ends the promise."""
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    named["Idempotency-Key"] = secrets.token_hex(16)
    answer = w.http(request, body, named, also=[412])
    if answer.status == 412:
        raise Ended("412")
    return answer


def page_at(w: World, path: str) -> Any:
    answer = w.http(f"GET {path}", also=[400, 410])
    if answer.status >= 400:
        raise Ended(str(answer.status))
    return answer.json()


@witness("items", has_bystander=True)
def items(w: World, at: Place) -> Redeem:
    expected = put_some(w, at, "item", 50)

    def redeem() -> None:
        page = w.get(f"tables/{at.tables.table}/items?prefix={at.tag}-&limit=100")
        found = {item["key"]: item["value"] for item in page["items"]}
        check(found == expected, f"{len(found)} items are left, or they differ")

    return redeem


@witness("a version that was read", has_bystander=True)
def version(w: World, at: Place) -> Redeem:
    etag = write(w, f"PUT {path_of(at, 'a')}", "1").etag

    def redeem() -> None:
        write(w, f"PUT {path_of(at, 'a')}", "2", If_Match=etag)

    return redeem


@witness("a deadline", has_bystander=True)
def deadline(w: World, at: Place) -> Redeem:
    def expiry() -> object:
        return w.http(f"GET {path_of(at, 'late')}?format=envelope").json()["expires_at"]

    def has_expired() -> None:
        status = w.http(f"GET {path_of(at, 'soon')}", also=[404]).status
        soon(status == 404, "an item outlives its deadline")

    write(w, f"PUT {path_of(at, 'late')}?ttl=2h", "1")
    write(w, f"PUT {path_of(at, 'soon')}?ttl=3s", "1")
    before = expiry()

    def redeem() -> None:
        check(expiry() == before, f"it has moved from {before} to {expiry()}")
        w.patiently(has_expired)

    return redeem


def fence_of(answer: Answer) -> list[int]:
    return [int(number) for number in answer.etag.strip('"').split("-")]


@witness("a lock and its fence", has_bystander=True)
def lock(w: World, at: Place) -> Redeem:
    acquire = f"PUT {path_of(at, 'lock')}?ttl=1h"
    first = write(w, acquire, "first", If_None_Match="*")

    def redeem() -> None:
        other = w.http(acquire, "second", {"If-None-Match": "*"}, also=[412])
        check(other.status == 412, "the lock has two holders")
        try:
            write(w, acquire, "first", If_Match=first.etag)
        finally:
            write(w, f"DELETE {path_of(at, 'lock')}", None)
            second = write(w, acquire, "second", If_None_Match="*")
            check(fence_of(second) > fence_of(first), "the next fence is not greater")

    return redeem


@witness("a retry with an Idempotency-Key", has_bystander=True)
def lost_response(w: World, at: Place) -> Redeem:
    """Of a single write, a small and a large batch, and a procedure."""
    table = f"/v1/tables/{at.tables.table}"
    keys = [f"{at.tag}-paid{n}" for n in range(3000)]
    adds = [{"op": "add", "key": key, "by": 10} for key in keys]
    run = f"POST {table}/procedures/redis/run?partition_key={at.tag}"
    requests: list[tuple[str, object]] = [
        *((f"PUT {path_of(at, str(n))}", "once") for n in range(8)),
        (f"POST {table}/batch", adds[:5]),
        (f"POST {table}/batch", adds[5:]),
        (run, f"INCR {at.tag}"),
    ]

    def send() -> list[tuple[int, str, bytes]]:
        answers = [
            w.patiently(lambda: settled(n, request, body))
            for n, (request, body) in enumerate(requests)
        ]
        return [(answer.status, answer.etag, answer.body) for answer in answers]

    def settled(n: int, request: str, body: object) -> Answer:
        answer = w.http(request, body, {"Idempotency-Key": f"{at.tag}-{n}"}, also=[410])
        soon(b'"retryable":true' not in answer.body, "a part of a batch has failed")
        return answer

    def versions() -> list[str]:
        page = w.get(
            f"tables/{at.tables.table}/items?prefix={at.tag}&values=false&limit=100"
        )
        return [item["version"] for item in page["items"]]

    first = send()

    def redeem() -> None:
        before, second = versions(), send()
        pairs = zip(requests, first, second)
        again = [r for (r, _), a, b in pairs if a != b and b[0] != 410]
        if again:
            raise Lost(f"{len(again)} have run again, such as {again[0]}", DELETED)
        check(versions() == before, "a retry has written")
        if second != first:
            raise Ended("410")

    return redeem


@witness("the result of a query in a transaction", has_bystander=True, is_new=True)
def query_result(w: World, at: Place) -> Redeem:
    put_some(w, at, "held", 5)
    table = {"table": at.tables.table}
    query = table | {"op": "query", "prefix": f"{at.tag}-held"}
    (found,) = w.http("POST /v1/transactions/read", [query]).json()

    def redeem() -> None:
        put = table | {"op": "put", "key": f"{at.tag}-held-more", "json": {}}
        operations = [query | {"if_version": found["version"]}, put]
        write(w, "POST /v1/transactions", operations)
        again = w.http("POST /v1/transactions", operations, also=[412])
        check(again.status == 412, "a result that has changed is accepted")

    return redeem


@witness("a unique value", has_bystander=True, is_new=True)
def unique_value(w: World, at: Place) -> Redeem:
    """A table that the last release has created has no such index, and takes both."""
    indexes = w.get(f"tables/{at.tables.table}")["indexes"]
    refusal = 409 if any("unique" in index for index in indexes) else 201
    user = {"mail": at.tag}
    write(w, f"PUT {path_of(at, 'user')}", user)

    def redeem() -> None:
        for n in range(4):
            status = w.http(f"PUT {path_of(at, f'user{n}')}", user, also=[409]).status
            check(status == refusal, f"a second item with its value gets {status}")
        write(w, f"DELETE {path_of(at, 'user')}", None)
        write(w, f"PUT {path_of(at, 'heir')}", user)

    return redeem


@witness("a transaction and its retry", has_bystander=True, is_new=True)
def transaction(w: World, at: Place) -> Redeem:
    tables = at.tables.table, at.tables.quota
    items = [{"table": t, "key": f"{at.tag}-tx{n}"} for t in tables for n in range(6)]

    def send() -> Answer:
        adds = [item | {"op": "add", "by": 7} for item in items]
        headers = {"Idempotency-Key": f"{at.tag}-tx"}
        return w.http("POST /v1/transactions", adds, headers, also=[410])

    def values() -> set[object]:
        gets = [item | {"op": "get"} for item in items]
        results = w.http("POST /v1/transactions/read", gets).json()
        return {result.get("item", {}).get("value") for result in results}

    first = send()

    def redeem() -> None:
        check(values() == {"7"}, f"its items have the values {values()}")
        second = send()
        if values() == {"14"}:
            raise Lost("it has run again", DELETED)
        check(values() == {"7"}, f"after the retry, its items have {values()}")
        if second.status == 410:
            raise Ended("410")
        check(second.body == first.body, f"the retry gets {second.body!r}")

    return redeem


@witness("a list or a query halfway", has_bystander=True)
def halfway(w: World, at: Place) -> Redeem:
    expected, table = [*put_some(w, at, "row", 60)], f"/v1/tables/{at.tables.table}"
    paths = [
        f"{table}/items?prefix={at.tag}-&limit=25",
        f"{table}/indexes/of/items?eq={at.tag}&limit=25",
    ]
    pages = [page_at(w, path) for path in paths]

    def redeem() -> None:
        for path, page in zip(paths, pages):
            found = [item["key"] for item in page["items"]]
            while page.get("next"):
                page = page_at(w, f"{path}&cursor={page['next']}")
                found += [item["key"] for item in page["items"]]
            check(sorted(found) == expected, f"{path} has {len(found)} of 60")

    return redeem


class Consumer:
    def __init__(self, w: World, table: str, query: str, after: str = "now") -> None:
        self.w, self.path = w, f"/v1/tables/{table}/changes?values=false&{query}"
        self.cursor, self.changes = after, list[Any]()

    def read(self) -> None:
        page = page_at(self.w, f"{self.path}&after={self.cursor}")
        self.cursor = page["next"]
        self.changes += page["changes"]

    def keys(self) -> list[str]:
        return sorted(change["key"] for change in self.changes if "key" in change)


def catch_up(w: World, consumers: list[Consumer], count: int) -> None:
    """Until they have so many changes together; never more."""

    def read() -> None:
        for consumer in consumers:
            cursor = ""
            while cursor != consumer.cursor and total() < count:
                cursor = consumer.cursor
                consumer.read()
        check(total() <= count, f"{total()} changes arrive, not {count}")
        soon(total() == count, f"{total()} of {count} changes arrive")

    def total() -> int:
        return sum(len(consumer.keys()) for consumer in consumers)

    w.patiently(read)


@witness("a paused cursor of changes", has_bystander=True)
def paused_cursor(w: World, at: Place) -> Redeem:
    """One has just paused, and one when the table was new."""
    tables = at.tables
    recent = Consumer(w, tables.table, f"prefix={at.tag}-")
    oldest = Consumer(w, tables.table, "prefix=history/", tables.first_cursor)
    recent.read()
    before = put_some(w, at, "before", 40)

    def redeem() -> None:
        expected = sorted(before | put_some(w, at, "after", 40))
        catch_up(w, [recent], len(expected))
        check(recent.keys() == expected, "other changes arrive")
        catch_up(w, [oldest], tables.history_count)

    return redeem


@witness("consumers that share the partitions", has_bystander=True)
def sharing_consumers(w: World, at: Place) -> Redeem:
    query = f"prefix={at.tag}-&partitions="
    consumers = [Consumer(w, at.tables.table, f"{query}{n}") for n in range(2)]
    for consumer in consumers:
        consumer.read()
    put_some(w, at, "job", 40)
    catch_up(w, consumers, 40)
    owned = [consumer.keys() for consumer in consumers]

    def redeem() -> None:
        put_some(w, at, "job", 40)
        catch_up(w, consumers, 80)
        for consumer, keys in zip(consumers, owned):
            check(consumer.keys() == sorted(keys * 2), "a consumer has other keys now")

    return redeem


@witness("a cursor that is still copying", has_bystander=True)
def copying_cursor(w: World, at: Place) -> Redeem:
    expected = [*put_some(w, at, "old", 600)]
    query = f"prefix={at.tag}-&max_bytes=4096"
    consumer = Consumer(w, at.tables.table, query, "start")
    consumer.read()
    check(len(consumer.keys()) < len(expected), "the first page has all items")

    def redeem() -> None:
        catch_up(w, [consumer], len(expected))
        check(consumer.keys() == expected, "the copy has other items")

    return redeem


def begin_request(w: World, at: Place, path: str, **headers: str) -> Iterator[bytes]:
    """Sends a GET to the anchor now. Its status and the lines of its body come later."""
    port = at.scene.anchor.port["rest"]
    link = http.client.HTTPSConnection(
        "127.0.0.1", port, context=w.links.context, timeout=4 * WAIT_S
    )
    at.stack.callback(link.close)
    link.request(
        "GET", path, None, headers | {"Authorization": f"Bearer {w.links.token}"}
    )

    def lines() -> Iterator[bytes]:
        try:
            response = link.getresponse()
            yield b"%d" % response.status
            yield from response
        except socket.timeout:
            raise Failure("it waits in vain") from None
        except (OSError, http.client.HTTPException):
            raise Ended("disconnect") from None

    return lines()


@witness("a wait for a change", has_bystander=True)
def wait(w: World, at: Place) -> Redeem:
    lines = begin_request(w, at, f"{path_of(at, 'flag')}?wait=5m")

    def redeem() -> None:
        write(w, f"PUT {path_of(at, 'flag')}", "up")
        status, *body = lines
        if status != b"200":
            raise Ended(status.decode())
        check(body == [b"up"], f"it gets {body}")

    return redeem


@witness("a stream of changes", has_bystander=True)
def stream(w: World, at: Place) -> Redeem:
    consumer = Consumer(w, at.tables.table, f"prefix={at.tag}-")
    consumer.read()
    path = f"{consumer.path}&after={consumer.cursor}"
    lines = begin_request(w, at, path, Accept="application/x-ndjson")

    def redeem() -> None:
        write(w, f"PUT {path_of(at, 'news')}", "1")
        if (status := next(lines)) != b"200":
            raise Ended(status.decode())
        for line in map(json.loads, lines):
            if "key" in line:
                return
            if "status" in line:
                raise Ended(str(line["status"]))
        raise Ended("disconnect")

    return redeem


@witness("the definition of the table", has_bystander=True)
def definition(w: World, at: Place) -> Redeem:
    names = at.tables.table, at.tables.cache, at.tables.quota
    before = [w.get(f"tables/{name}") for name in names]

    def redeem() -> None:
        may_change = at.scene.changed if at.tables is at.scene.subjects else set()
        for old in before:
            new = w.get(f"tables/{old['name']}")
            for shown in old, new:
                shown["first partitions"] = shown.get("roots", shown["partitions"])
                shown["indexes"] = [i | {"id": 0} for i in shown["indexes"]]
            for member in old.keys() - FACTS - may_change:
                text = f"{member} of {old['name']} was {old[member]}"
                check(
                    new.get(member) == old[member], f"{text}, and is {new.get(member)}"
                )

    return redeem


def try_room(w: World, table: str, puts: list[dict[str, str]]) -> bool:
    """Returns whether the table takes them, and deletes them again."""

    def send(operations: list[dict[str, str]]) -> list[int]:
        results = w.http(f"POST /v1/tables/{table}/batch", operations).json()
        statuses = [result["status"] for result in results]
        soon({*statuses} <= {200, 201, 204, 404, 507}, f"a batch gets {statuses}")
        return statuses

    statuses = w.patiently(lambda: send([p | {"value": "r" * 1000} for p in puts]))
    w.patiently(lambda: send([p | {"op": "delete"} for p in puts]))
    return 507 not in statuses


@witness("room to write", has_bystander=True)
def room(w: World, at: Place) -> Redeem:
    puts = [{"op": "put", "key": f"{at.tag}-{n}"} for n in range(100)]
    grouped = [put | {"partition_key": GROUP} for put in puts]
    had_room = [p for p in (puts, grouped) if try_room(w, at.tables.quota, p)]

    def redeem() -> None:
        check(try_room(w, at.tables.table, puts), "a table without limits is full")
        if not all(try_room(w, at.tables.quota, p) for p in had_room):
            raise Lost("writes get 507 below max_bytes", "max_bytes")

    return redeem


@witness("the contents of a cache", has_bystander=True)
def cache(w: World, at: Place) -> Redeem:
    def count() -> int:
        path = f"tables/{at.tables.cache}/items?values=false&limit=1000"
        page = w.get(path)
        found = len(page["items"])
        while page.get("next"):
            page = w.get(f"{path}&cursor={page['next']}")
            found += len(page["items"])
        return found

    before = count()

    def redeem() -> None:
        lost_mib = (before - count()) * CACHED_SIZE / (1 << 20)
        told_mib = sum(map(int, re.findall(r"evict about (\d+) MiB", at.scene.said)))
        text = f"it has lost {lost_mib:.1f} MiB, and {told_mib} were announced"
        if lost_mib > 0:
            check(lost_mib <= 2 * told_mib + 2, text)
            raise Lost(text, "caches will evict")

    return redeem


@witness("the rights of a limited token", has_bystander=True)
def rights(w: World, at: Place) -> Redeem:
    def create() -> str:
        name = f"{at.tag}-{secrets.token_hex(4)}"
        wish = {"name": name, "role": "writer", "tables": at.tables.table}
        return str(w.links.http(w.anyone(), "POST /v1/tokens", wish).json()["token"])

    limited = Connections(w.links.context, w.patiently(create))

    def status(request: str) -> int:
        return limited.http(w.anyone(), request, "1", also=[401, 403]).status

    def is_known() -> None:
        for server in w.well():
            answer = limited.http(server, "GET /v1/tables", also=[401])
            soon(answer.status == 200, f"{server.name} does not know the token")

    w.patiently(is_known)

    def redeem() -> None:
        own = w.patiently(lambda: status(f"PUT {path_of(at, 'own')}"))
        if own == 401:
            raise Lost("the token is unknown", "tokens")
        other = w.patiently(lambda: status("PUT /v1/tables/registers/items/other"))
        check(own < 300 and other == 403, f"its table gives {own}, another {other}")

    return redeem
