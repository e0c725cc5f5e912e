# SPDX-License-Identifier: MIT
"""A stock that cannot become negative, and unique addresses: python3 shelves.py URL

The manual explains it on the page "Rules"."""

from __future__ import annotations

import sys

import kvs

client = kvs.connect(sys.argv[1])

IN_STOCK = "is(@.left, 'integer') && @.left >= 0"
client.create_table("shelves", check=IN_STOCK, if_absent=True)
shelves = client.table("shelves")


def sell_one(product: str) -> bool:
    try:
        return shelves.patch(product, {"left": kvs.increment(-1)}) is not None
    except kvs.CheckFailed:
        return False


client.create_table("members", if_absent=True)
members = client.table("members")
members.add_index("mail", "$.mail", unique="table")


def set_mail(member: str, address: str) -> bool:
    try:
        members.patch(member, {"mail": address.lower()}, upsert=True)
    except kvs.Duplicate:
        return False
    return True


def main() -> None:
    shelves.put("tea", {"name": "Tea", "left": 1})
    print("sold:", sell_one("tea"), sell_one("tea"))
    print("ann:", set_mail("ann", "ann@example.org"))
    print("bob:", set_mail("bob", "Ann@example.org"))


if __name__ == "__main__":
    main()
