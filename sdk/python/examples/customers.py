# SPDX-License-Identifier: MIT
"""Gives documents a new format while they are in use: python3 customers.py URL

The manual explains it on the page "Migrating stored documents"."""

from __future__ import annotations

import sys

import kvs

client = kvs.connect(sys.argv[1])
client.create_table("customers", indexes={"mail": "$.mail"}, if_absent=True)
customers = client.table("customers")


def upgraded(value: dict) -> dict:
    if "format" in value:
        return value
    others = {name: field for name, field in value.items() if name != "mail"}
    return others | {"format": 2, "mails": [value["mail"]] if value.get("mail") else []}


def load(key: str) -> dict | None:
    item = customers.get(key)
    return upgraded(item.value) if item else None


def prepare() -> None:
    customers.add_index("mails", "$.mails[*]")


def find(address: str) -> set[str]:
    old = {item.key for item in customers.query("mail", eq=address)}
    return old | {item.key for item in customers.query("mails", eq=address)}


def add_credit(key: str, cents: int) -> None:
    customers.patch(key, {"credit": kvs.increment(cents)})


def convert(item: kvs.Item | None) -> dict | None:
    if item is None or "format" in item.value:
        return None  # deleted or converted in the meantime
    return upgraded(item.value)


def convert_all() -> int:
    converted = 0
    for item in customers.list(where="!@.format", values=False):
        if customers.update(item.key, convert, partition_key=item.partition_key):
            converted += 1
    return converted


def finish() -> None:
    client.change_table("customers", check="@.format == 2 && !@.mail")


def main() -> None:
    customers.put("ann", {"mail": "ann@example.org", "credit": 500})
    customers.put("bob", {"credit": 0})
    prepare()
    print(load("ann")["mails"], find("ann@example.org"))
    add_credit("ann", 250)
    print("converted:", convert_all(), "and then", convert_all())
    finish()
    print(customers.get("ann").value, find("ann@example.org"))
    customers.drop_index("mail")


if __name__ == "__main__":
    main()
