# SPDX-License-Identifier: MIT
"""Checks what the types of the Python client allow. It is only read by mypy, which
reports an `ignore` that nothing needs."""

from dataclasses import dataclass

import kvs
import kvs.asyncio


@dataclass
class Order:
    total: int


def blocking(client: kvs.Client) -> None:
    orders, untyped = client.table("orders", Order), client.table("orders")
    orders.put("a", Order(1), ttl="1h")
    untyped.put("a", 5)
    orders.put("a", 5)  # type: ignore[arg-type]
    orders.put("a", Order(1), tl="1h")  # type: ignore[call-arg]
    orders.within("p").batch().put("a", {"total": 1})  # type: ignore[arg-type]
    orders.update("a", lambda item: 5)  # type: ignore[arg-type,return-value]
    if item := orders.get("a"):
        print(item.value.totl)  # type: ignore[attr-defined]
    for item in orders.list():
        print(item.value.totl)  # type: ignore[attr-defined]
    for now in orders.live():
        print(now.items[0].value.totl)  # type: ignore[attr-defined]
    for change in orders.watch():
        print(change.value.totl)  # type: ignore[attr-defined]


async def with_asyncio(client: kvs.asyncio.Client) -> None:
    orders = client.table("orders", Order)
    await orders.put("a", Order(1))
    await orders.put("a", 5)  # type: ignore[arg-type]
    print((await orders.page()).items[0].value.totl)  # type: ignore[attr-defined]


def with_queries(tx: kvs.Transaction, orders: kvs.Table[Order]) -> int:
    tx.query(orders, "customer", equals="ann")  # type: ignore[call-arg]
    orders.add_index("total", "$.total", unique="yes")  # type: ignore[arg-type]
    return tx.count(orders, "customer", eq="ann") + len(tx.list(orders, limit=2))
