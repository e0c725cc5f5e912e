# SPDX-License-Identifier: MIT
"""Stores, reads and changes single items: python3 products.py URL

The manual explains it on the page "A first table"."""

from __future__ import annotations

import sys

import kvs

client = kvs.connect(sys.argv[1])
client.create_table("products", if_absent=True)
products = client.table("products")


def add_product(key: str, name: str, left: int) -> bool:
    try:
        products.put(key, {"name": name, "left": left}, if_absent=True)
    except kvs.ConditionFailed:
        return False
    return True


def sell_one(key: str) -> bool:
    def one_less(item: kvs.Item | None) -> dict | None:
        if item is None or item.value["left"] < 1:
            return None
        return item.value | {"left": item.value["left"] - 1}

    return products.update(key, one_less) is not None


def main() -> None:
    products.put("tea/green", {"name": "Green tea", "left": 10})
    products.put("tea/black", {"name": "Black tea", "left": 0})
    print(products.get("tea/green").value["name"])  # Green tea
    print(products.get("coffee"))  # None
    print([item.key for item in products.list("tea/")])  # ['tea/black', 'tea/green']
    products.delete("tea/black")

    print("added:", add_product("cocoa", "Cocoa", 1), add_product("cocoa", "Cocoa", 9))
    print("sold:", sell_one("cocoa"), sell_one("cocoa"))

    client.create_table("carts", ttl="30m", if_absent=True)
    carts = client.table("carts")
    carts.put("ann", ["tea/green"])  # expires in 30 minutes
    carts.touch("ann", "2h")  # expires in two hours


if __name__ == "__main__":
    main()
