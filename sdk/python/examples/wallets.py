#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Users who pay each other and hold seats. The page "Transactions" of the manual
explains it.

    wallets.py [URL]
"""

from __future__ import annotations

import sys
from concurrent.futures import ThreadPoolExecutor

import kvs

client = kvs.connect(sys.argv[1] if len(sys.argv) > 1 else "http://127.0.0.1:9200")
for name in ("wallets", "payments", "users"):
    client.create_table(name, if_absent=True)
client.create_table("holds", indexes={"customer": "$.customer"}, if_absent=True)
wallets, payments = client.table("wallets"), client.table("payments")
users, holds = client.table("users"), client.table("holds")


class TooPoor(Exception):
    pass


def pay(payment: str, payer: str, payee: str, amount: int) -> None:
    if amount <= 0:
        raise ValueError("the amount must be positive")

    def transfer(tx: kvs.Transaction) -> None:
        done, source = tx.get_many([(payments, payment), (wallets, payer)])
        if done:
            return
        if source is None or source.value < amount:
            raise TooPoor(payer)
        tx.check(wallets, payee, if_present=True)
        tx.put(wallets, payer, source.value - amount)
        tx.add(wallets, payee, amount)
        tx.put(payments, payment, {"from": payer, "to": payee, "amount": amount})

    client.transaction(transfer)


def hold(seat: str, customer: str) -> bool:
    def take(tx: kvs.Transaction) -> bool:
        if tx.get(holds, seat) or tx.count(holds, "customer", eq=customer) >= 4:
            return False
        tx.put(holds, seat, {"customer": customer}, ttl="10m")
        return True

    return client.transaction(take)


def sign_up(user: str, address: str) -> bool:
    operations = client.operations()
    operations.put(users, user, {"mail": address}, if_absent=True)
    operations.put(wallets, user, 100)
    try:
        operations.commit()
    except kvs.ConditionFailed:
        return False
    return True


def total(names: list[str]) -> int:
    items = client.read([(wallets, name) for name in names])
    return sum(item.value for item in items if item)


def main() -> None:
    print("ann:", sign_up("ann", "ann@example.org"), sign_up("ann", "a@example.org"))
    print("bob:", sign_up("bob", "bob@example.org"))

    with ThreadPoolExecutor(4) as threads:
        # Each of the ten payments is made twice, and counts once.
        paid = [threads.submit(pay, f"p{n // 2}", "ann", "bob", 7) for n in range(20)]
        print("totals meanwhile:", *{total(["ann", "bob"]) for _ in range(20)})
        for one in paid:
            one.result()
    print("ann has", total(["ann"]), "and bob has", total(["bob"]))
    try:
        pay("p10", "ann", "bob", 31)
    except TooPoor as error:
        print("too poor:", error)

    with ThreadPoolExecutor(12) as threads:
        held = threads.map(hold, [f"seat{n}" for n in range(12)], ["ann"] * 12)
        print("of 12 holds at once,", sum(held), "succeed and", holds.count(), "exist")


if __name__ == "__main__":
    main()
