# SPDX-License-Identifier: MIT
"""A transaction, a query and a live result. Run it with the address of a server."""
import sys
import uuid

import kvs

client = kvs.connect(sys.argv[1])
client.create_table("store", indexes={"state": "$.state"})
store = client.table("store")
store.put("tea", {"stock": 3})


def buy(tx: kvs.Transaction) -> None:  # both items change, or neither
    tx.patch(store, "tea", {"stock": kvs.increment(-1)}, where="@.stock > 0")
    tx.put(store, f"order/{uuid.uuid4()}", {"state": "open", "cents": 450})


client.transaction(buy)
print([item.value for item in store.query("state", eq="open", where="@.cents > 100")])

for now in store.live("state", eq="open"):  # the result, again after each change
    print(len(now.items), "open")
    if not now.items:
        break
    store.patch(now.items[0].key, {"state": "sent"})
