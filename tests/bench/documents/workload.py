# SPDX-License-Identifier: MIT
"""The documents, and the calls of stores.py that are compared."""
from __future__ import annotations

from itertools import count
from random import Random
from typing import Any, Callable, NamedTuple

from stores import Order, Transfer

OWNERS = 200
rng, numbers = Random(1), count()
WORDS = ["".join(rng.choices("aeiounrstlkm", k=rng.randint(3, 9))) for _ in range(2000)]


class Row(NamedTuple):
    title: str
    call: str
    repeats: int  # in one turn, with 100,000 orders
    draw: Callable[[], Any]  # returns the argument of a call
    clients: int = 1


def key_of(n: int) -> str:
    return f"{n * 2654435761 % 2**32:08x}"


def any_owner() -> str:
    return f"owner-{rng.randrange(OWNERS)}"


def order_new() -> Order:
    """It has about 500 bytes."""
    n = next(numbers)
    lines = [{"name": " ".join(rng.choices(WORDS, k=3)), "count": 1} for _ in range(4)]
    return {
        "_id": key_of(n),
        "owner": any_owner(),
        "created": 1_800_000_000_000 + n,
        "note": " ".join(rng.choices(WORDS, k=20)),
        "to": {"street": " ".join(rng.choices(WORDS, k=2)), "city": rng.choice(WORDS)},
        "grams": rng.randrange(10_000),
        "lines": lines,
        "cents": rng.randrange(10_000),
        "edits": 0,
    }


def user_new() -> Order:
    """One in a hundred asks for the same mail address, which all but the first are refused."""
    n = next(numbers)
    name = "info" if n % 100 == 0 else f"{rng.choice(WORDS)}.{n}"
    return {"_id": key_of(n), "mail": name + "@example.org", "name": name}


def transfer_among(items: int) -> Transfer:
    payer, payee = rng.sample(range(items), 2)
    return key_of(payer), key_of(payee), rng.randint(1, 100)


def rows_of_one(items: int) -> list[Row]:
    def any_key() -> str:
        return key_of(rng.randrange(items))

    return [
        Row("get one order", "get", 2000, any_key),
        Row(
            "get 100 orders",
            "get_many",
            100,
            lambda: list({any_key() for _ in range(100)}),
        ),
        Row("the 20 newest orders of an owner, by an index", "newest", 500, any_owner),
        Row(
            "count a tenth of the orders, by an index",
            "count",
            50,
            lambda: rng.randrange(8900, 9100),
        ),
        Row("sum a field over the orders of an owner", "total", 100, any_owner),
        Row("scan all orders for a city", "in_city", 5, lambda: rng.choice(WORDS)),
        Row(
            "scan all orders for a range of numbers",
            "heavy",
            5,
            lambda: rng.randrange(9985, 9995),
        ),
        Row("increment a field", "increment", 500, any_key),
        Row(
            "insert 100 orders, with two indexes",
            "put_many",
            30,
            lambda: [order_new() for _ in range(100)],
        ),
    ]


def rows_of_several(items: int) -> list[Row]:
    """What replication and partitions make harder, beside the rows of one server."""

    def any_keys() -> list[str]:
        return [key_of(n) for n in rng.choices(range(items), k=100)]

    def any_pattern() -> str:
        return "^({}|{}) [a-k]".format(*rng.sample(WORDS, 2))

    return rows_of_one(items) + [
        Row("insert one order, with two indexes", "put", 300, order_new),
        Row("insert a user, with a unique index", "register", 300, user_new),
        Row(
            "count all orders with a filter",
            "count_heavy",
            5,
            lambda: rng.randrange(4000, 6000),
        ),
        Row("sum a field of all orders, for each owner", "totals", 3, lambda: "grams"),
        Row("scan all orders for a pattern", "noted", 3, any_pattern),
        Row(
            "a transaction that reads and writes two orders",
            "transfer",
            200,
            lambda: transfer_among(items),
        ),
        Row(
            "the same, with 16 clients on 10 orders",
            "transfer",
            160,
            lambda: transfer_among(10),
            16,
        ),
        Row("a transaction with 100 gets", "total_of", 5, any_keys),
    ]
