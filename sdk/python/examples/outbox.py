# SPDX-License-Identifier: MIT
"""Tells another system of every order, without a loss: python3 outbox.py URL

The manual explains it on the page "An outbox"."""

from __future__ import annotations

import sys
import time
import uuid
from typing import Callable

import kvs

Send = Callable[[dict], None]

client = kvs.connect(sys.argv[1])
client.create_table("stock", check="@ >= 0", if_absent=True)
for name in ("orders", "outbox", "locks", "received", "to-ship"):
    client.create_table(name, if_absent=True)
stock, orders = client.table("stock"), client.table("orders")
outbox, locks = client.table("outbox"), client.table("locks")
received, to_ship = client.table("received"), client.table("to-ship")


def save(tx: kvs.Transaction, key: str, order: dict) -> None:
    order = order | {"number": order.get("number", 0) + 1}
    tx.put(orders, key, order)
    message = order | {"order": key, "id": uuid.uuid4().hex}
    tx.put(outbox.within(key), f"{key}/{order['number']:06}", message)


def place(key: str, product: str) -> None:
    def run(tx: kvs.Transaction) -> None:
        if tx.get(orders, key) is None:
            tx.add(stock, product, -1)
            save(tx, key, {"product": product, "state": "placed"})

    client.transaction(run)


def cancel(key: str) -> None:
    def run(tx: kvs.Transaction) -> None:
        order = tx.get(orders, key)
        if order and order.value["state"] == "placed":
            tx.add(stock, order.value["product"], 1)
            save(tx, key, order.value | {"state": "cancelled"})

    client.transaction(run)


def deliver(send: Send) -> int:
    sent = 0
    for item in outbox.list():
        send(item.value)
        outbox.delete(item.key, partition_key=item.partition_key)
        sent += 1
    return sent


def relay(send: Send) -> None:
    with locks.lock("relay") as lock:
        while lock.left > 0:
            if deliver(send) == 0:
                time.sleep(0.2)


def receive(message: dict) -> None:
    count = 1 if message["state"] == "placed" else -1
    operations = client.operations()
    operations.put(received, message["id"], True, if_absent=True, ttl="30d")
    operations.add(to_ship, message["product"], count)
    try:
        operations.commit()
    except kvs.ConditionFailed:
        pass  # this message has been handled before


def main() -> None:
    def send(message: dict) -> None:
        print(message["order"], message["state"])
        receive(message)

    stock.put("tea", 2)
    place("o1", "tea")
    place("o2", "tea")
    try:
        place("o3", "tea")
    except kvs.CheckFailed:
        print("o3: sold out")
    cancel("o1")
    deliver(send)
    print("in stock:", stock.get("tea").value, "to ship:", to_ship.get("tea").value)


if __name__ == "__main__":
    main()
