# SPDX-License-Identifier: MIT
"""The ordinary programs, which run during every step. They repeat each request until
they know its outcome, so the judges know exactly what must be there."""
from __future__ import annotations

import json
import secrets
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from random import Random

from protocols import Answer
from registry import CLIENTS, Client, client
from verdict import Failure, NotYet, Refused, check
from world import World

PAUSE_S = 0.05  # between the operations of a client
OPERATIONS_MIN = 5  # of each client in each step
REGISTER_OPERATIONS = 150  # of one client; then it goes on to new keys
CUSTOMERS = 8
ACCOUNTS = [(t, f"account-{n}") for t in ("orders", "registers") for n in range(4)]
TRANSACTIONS_LEVEL = 11
RULES_LEVEL = 12
HOLDS_MAX = 4
LIVE_PAGES_MAX = 120  # most of them wait for a second
JSON_PATCH = "application/json-patch+json"
ENQUEUE = (
    "if redis.call('sadd', KEYS[1], ARGV[1]) == 1 then "
    "redis.call('lpush', KEYS[2], ARGV[1]) redis.call('publish', 'news', ARGV[1]) end"
)


@contextmanager
def running(w: World, names: list[str], **more: Client) -> Iterator[None]:
    """Raises the first failure, be it of a client or of the step."""
    chosen = {name: CLIENTS[name] for name in names} | more
    is_over, failures = threading.Event(), list[BaseException]()

    def run(name: str, operations: Client) -> None:
        try:
            for n, _ in enumerate(operations(w, Random(f"{w.seed} {w.step} {name}"))):
                if is_over.wait(PAUSE_S) and n >= OPERATIONS_MIN:
                    return
        except Exception as error:
            is_ours = isinstance(error, Failure)
            failures.append(Failure(f"{name}: {error}") if is_ours else error)
            w.patiently.is_over.set()

    threads = [threading.Thread(target=run, args=pair) for pair in chosen.items()]
    for thread in threads:
        thread.start()
    try:
        yield
    except BaseException as error:
        failures.append(error)
        w.patiently.is_over.set()
    is_over.set()
    for thread in threads:
        thread.join()
    if failures:
        raise failures[0]


def note(w: World, who: int, began_ns: int, *words: str) -> None:
    """The words are op, key, value, expect, outcome and seen."""
    line = f"{who} {began_ns} {time.monotonic_ns()} {' '.join(words)} - - 0"
    w.traffic.history.append(line)


def value_of(answer: Answer) -> str:
    return "nil" if answer.status == 404 else answer.body.decode()


def read_register(w: World, who: int, key: str) -> Answer:
    began_ns = time.monotonic_ns()
    answer = w.http(f"GET /v1/tables/registers/items/{key}", also=[404])
    note(w, who, began_ns, "get", key, "-", "-", "ok", value_of(answer))
    return answer


def use_registers(w: World, rng: Random, who: int) -> Iterator[None]:
    count = 0
    while True:
        count += 1
        key = f"{w.step}-{count // REGISTER_OPERATIONS}-{rng.randrange(3)}"
        op, value, expected = rng.choice(["put", "cas", "del"]), f"v{who}-{count}", "-"
        headers, old = {"Idempotency-Key": secrets.token_hex(16)}, read_register(
            w, who, key
        )
        if op == "cas":
            expected = value_of(old)
            headers |= {"If-Match": old.etag} if old.etag else {"If-None-Match": "*"}
        verb, body = ("DELETE", None) if op == "del" else ("PUT", value)
        path, began_ns = f"/v1/tables/registers/items/{key}", time.monotonic_ns()
        answer = w.http(f"{verb} {path}", body, headers, also=[404, 412])
        outcome = "ok" if answer.status < 300 else "failed"
        note(w, who, began_ns, op, key, body or "-", expected, outcome, "-")
        yield


@client
def first_writer(w: World, rng: Random) -> Iterator[None]:
    return use_registers(w, rng, 1)


@client
def second_writer(w: World, rng: Random) -> Iterator[None]:
    return use_registers(w, rng, 2)


@client
def reader_at_troubled_server(w: World, rng: Random) -> Iterator[None]:
    """It need not get a response, but one that it gets must not be stale."""
    while True:
        trouble, began_ns = w.trouble, time.monotonic_ns()
        if trouble and w.traffic.history:
            key = w.traffic.history[-1].split()[4]
            request = f"GET /v1/tables/registers/items/{key}"
            with suppress(NotYet, Refused):
                answer = w.links.http(trouble.server, request, also=[404], wait_s=0.3)
                note(w, 3, began_ns, "get", key, "-", "-", "ok", value_of(answer))
        time.sleep(PAUSE_S)
        yield


@client
def shop(w: World, rng: Random) -> Iterator[None]:
    """Stores an order, and counts it in the same atomic batch."""
    orders = w.tables["orders"].items
    assert orders is not None
    while True:
        customer = f"customer-{rng.randrange(CUSTOMERS)}"
        key, count = f"order-{len(orders)}", int(orders.get(customer, 0)) + 1
        value = json.dumps({"n": count})
        put = {"op": "put", "key": key, "value": value}
        put |= {"content_type": "application/json", "partition_key": customer}
        add = {"op": "add", "key": customer, "by": 1, "partition_key": customer}
        w.batch("orders", [put, add], atomic=True)
        orders |= {key: value, customer: str(count)}
        time.sleep(PAUSE_S)
        yield


@client
def banker(w: World, rng: Random) -> Iterator[None]:
    """Moves money between accounts in two tables, and reads them all at one moment."""
    orders = w.tables["orders"].items
    assert orders is not None
    has_transactions = w.get("cluster")["feature_level"] >= TRANSACTIONS_LEVEL
    while not has_transactions:
        yield
    while True:
        amount, pair = rng.randrange(1, 100), rng.sample(ACCOUNTS, 2)
        moves = list(zip(pair, (-amount, amount)))
        adds = [{"op": "add", "table": t, "key": k, "by": by} for (t, k), by in moves]
        w.transact(adds)
        for (table, key), by in moves:
            w.balances[table, key] = w.balances.get((table, key), 0) + by
            if table == "orders":
                orders[key] = str(w.balances[table, key])
        gets = [{"op": "get", "table": table, "key": key} for table, key in w.balances]
        results = w.http("POST /v1/transactions/read", gets).json()
        found = dict(zip(w.balances, (int(r["item"]["value"]) for r in results)))
        check(found == w.balances, f"the accounts have {found}, not {w.balances}")
        time.sleep(PAUSE_S)
        yield


@client
def storekeeper(w: World, rng: Random) -> Iterator[None]:
    """Takes from a stock with a conditional patch, and refills it when it is empty."""
    orders = w.tables["orders"].items
    assert orders is not None
    while True:
        key = f"stock-{rng.randrange(3)}"
        left = json.loads(orders.get(key, '{"n":0}'))["n"] - 1
        answer = w.http(
            f"PATCH /v1/tables/orders/items/{key}?where=@.n%3E0&select=$.n",
            json.dumps([{"op": "increment", "path": "/n", "value": -1}]),
            {"Content-Type": JSON_PATCH, "Idempotency-Key": secrets.token_hex(16)},
            also=[404, 412] * (left < 0),
        )
        if answer.status != 200:
            w.batch("orders", [{"op": "put", "key": key, "value": '{"n":5}'}])
            left = 5
        else:
            check(answer.json() == {"n": left}, f"{key} is {answer.body!r}, not {left}")
        orders[key] = f'{{"n":{left}}}'
        time.sleep(PAUSE_S)
        yield


@client
def clerk(w: World, rng: Random) -> Iterator[None]:
    """Counts with upserts, and compares a live query of the odd counts with a list."""
    orders = w.tables["orders"].items
    assert orders is not None
    has_upserts = w.get("cluster")["feature_level"] >= TRANSACTIONS_LEVEL
    while not has_upserts:
        yield
    query, after, rows = "prefix=tally-&where=@.is_odd==true", "start", dict[str, str]()
    while True:
        key = f"tally-{rng.randrange(5)}"
        count = json.loads(orders.get(key, '{"n":0}'))["n"] + 1
        steps = [
            {"op": "increment", "path": "/n", "value": 1},
            {"op": "set", "path": "/is_odd", "value": count % 2 == 1},
        ]
        w.batch("orders", [{"op": "patch", "key": key, "patch": steps, "upsert": True}])
        orders[key] = json.dumps(
            {"n": count, "is_odd": count % 2 == 1}, separators=(",", ":")
        )
        listed = w.http(f"GET /v1/tables/orders/items?{query}").json()["items"]
        wanted = sorted(item["key"] + item["value"] for item in listed)
        for _ in range(LIVE_PAGES_MAX):
            page = w.http(
                f"GET /v1/tables/orders/live?{query}&wait=1s&after={after}"
            ).json()
            after, rows = page["next"], {} if page.get("reset") else rows
            for change in page["changes"]:
                rows.pop(change["id"], None)
                if item := change.get("item"):
                    rows[change["id"]] = item["key"] + item["value"]
            if page.get("ready") and sorted(rows.values()) == wanted:
                break
        check(sorted(rows.values()) == wanted, f"a live query has {rows}, not {wanted}")
        time.sleep(PAUSE_S)
        yield


def hold_seats(w: World, rng: Random, who: str) -> Iterator[None]:
    """Adds a hold if there are too few, and otherwise ends one. Two clients do this."""
    has_queries = w.get("cluster")["feature_level"] >= RULES_LEVEL
    while not has_queries:
        yield
    query = {"op": "query", "table": "registers", "prefix": "hold-"}
    while True:
        (found,) = w.http("POST /v1/transactions/read", [query]).json()
        keys = [item["key"] for item in found["items"]]
        check(len(keys) <= HOLDS_MAX, f"there are too many holds: {keys}")
        write = {"op": "put", "key": f"hold-{who}-{rng.randrange(99)}", "value": who}
        if len(keys) == HOLDS_MAX:
            write = {"op": "delete", "key": rng.choice(keys)}
        unchanged = query | {"if_version": found["version"]}
        w.http(
            "POST /v1/transactions",
            [unchanged, write | {"table": "registers"}],
            {"Idempotency-Key": secrets.token_hex(16)},
            also=[412],
        )
        yield


@client
def first_booker(w: World, rng: Random) -> Iterator[None]:
    return hold_seats(w, rng, "ann")


@client
def second_booker(w: World, rng: Random) -> Iterator[None]:
    return hold_seats(w, rng, "bob")


def take_addresses(w: World, rng: Random) -> Iterator[None]:
    """Gives five users three unique addresses. Two clients do this."""
    has_users = any(table.name == "users" for table in w.serving())
    gets = [{"op": "get", "table": "users", "key": str(n)} for n in range(5)]
    while not has_users:
        yield
    while True:
        headers = {"Idempotency-Key": secrets.token_hex(16)}
        user = {"mail": rng.choice(["a", "b", "c", None])}
        path = f"/v1/tables/users/items/{rng.randrange(len(gets))}"
        answer = w.http(f"PUT {path}", user, headers, also=[409])
        is_right = answer.status != 409 or user["mail"] and b"duplicate" in answer.body
        check(bool(is_right), f"{user} is refused: {answer.body!r}")
        results = w.http("POST /v1/transactions/read", gets).json()
        users = [json.loads(r["item"]["value"]) for r in results if "item" in r]
        mails = [user["mail"] for user in users if user["mail"]]
        check(len(set(mails)) == len(mails), f"two users share an address: {mails}")
        yield


@client
def first_registrar(w: World, rng: Random) -> Iterator[None]:
    return take_addresses(w, rng)


@client
def second_registrar(w: World, rng: Random) -> Iterator[None]:
    return take_addresses(w, rng)


def read_changes(w: World, wait: str) -> bool:
    """Applies a page to the mirror of the orders. Returns whether it had changes."""
    request = f"GET /v1/tables/orders/changes?wait={wait}&after={w.cursor}"
    answer = w.http(request, also=[410] * (w.step == w.drops_history_in))
    if answer.status == 410:
        w.cursor = "start"
        return True
    page = answer.json()
    for change in page["changes"]:
        check(change["kind"] in ("copy", "copied", "put"), f"nobody did this: {change}")
        if change["kind"] != "copied":
            w.mirror[change["key"]] = change["value"]
        if "transaction" in change:
            w.transacted_ms = max(w.transacted_ms, change["written_at"])
    w.cursor = page["next"]
    return bool(page["changes"])


@client
def follower(w: World, rng: Random) -> Iterator[None]:
    while True:
        read_changes(w, "100ms")
        yield


@client
def thumbnailer(w: World, rng: Random) -> Iterator[None]:
    """Its cache is always full."""
    while True:
        keys = [str(rng.randrange(1000)) for _ in range(20)]
        w.batch("thumbnails", [{"op": "put", "key": k, "value": k * 99} for k in keys])
        time.sleep(2 * PAUSE_S)
        yield


@client
def producer(w: World, rng: Random) -> Iterator[None]:
    while True:
        job = f"{w.step}-{len(w.traffic.jobs)}"
        w.redis(0, ("EVAL", ENQUEUE, 2, "known", w.queues()[0], job))
        w.traffic.jobs.append(job)
        time.sleep(PAUSE_S)
        yield


@client
def worker(w: World, rng: Random) -> Iterator[None]:
    while True:
        w.redis(0, ("BLMOVE", *w.queues(), "RIGHT", "LEFT", 0.1))
        yield
