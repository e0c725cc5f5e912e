# SPDX-License-Identifier: MIT
"""Orders with partition keys, and a model of the queries that cover them."""
from desk import Table
from harness import until

INDEXES = [
    {"name": "state", "path": "$.state,$.n", "type": "string,number"},
    {"name": "tags", "path": "$.tags[*],$.n", "type": "string,number"},
]
WORDS = ["a", "ab", "b", "c"]
OWNERS = ["ann", "bob", "k3"]


class Orders:
    def __init__(self, server, rng, name="orders"):
        self.table, self.rng, self.items = Table(server, name), rng, {}

    def write(self, count):
        rng, operations = self.rng, []
        for _ in range(count):
            name = key, owner = f"k{rng.randrange(40)}", rng.choice(OWNERS)
            operation = {"op": "delete", "key": key, "partition_key": owner}
            if rng.random() < 0.2:
                self.items.pop(name, None)
            else:
                self.items[name] = {
                    "state": rng.choice(WORDS),
                    "n": rng.randrange(5),
                    "tags": rng.sample(WORDS, rng.randrange(3)),
                }
                operation.update(op="put", json=self.items[name])
            operations.append(operation)

        def is_written():
            results = self.table.served("POST", "/batch", operations)[1]
            return {r["status"] for r in results} <= {201, 204, 404}

        until("the writes", is_written)

    def draw_query(self):
        rng = self.rng
        query = rng.choice([{}, {"prefix": "k1"}, {"start": "k3"}])
        if rng.random() < 0.75:
            query = rng.choice(
                [
                    {},
                    {"from": "ab"},
                    {"eq": "a"},
                    {"in": rng.choices(WORDS, k=3)},
                    {"in": ["b", "a"], "from": 2},
                ]
            )
            query["index"] = rng.choice(["state", "tags"])
        query |= rng.choice([{}, {"partition_key": rng.choice(OWNERS)}])
        return query | rng.choice([{}, {"where": "@.n != 1"}])

    def places(self, query, name):
        """Where the entries of an item come in the ascending order of a query."""
        (key, owner), order = name, self.items[name]
        tie = key, owner
        if query.get("partition_key", owner) != owner or (
            "where" in query and order["n"] == 1
        ):
            return []
        if "index" not in query:
            return [tie] * (
                key.startswith(query.get("prefix", ""))
                and key >= query.get("start", "")
            )
        words = order["tags"] if query["index"] == "tags" else [order["state"]]
        if "in" in query:
            return [
                (order["n"], tie)
                for w in words
                if w in query["in"] and order["n"] >= query.get("from", 0)
            ]
        return [
            (w, order["n"], tie)
            for w in words
            if query.get("eq", w) == w >= query.get("from", "")
        ]

    def result(self, query):
        is_descending = query.get("order") == "desc"
        first = max if is_descending else min
        names = [name for name in self.items if self.places(query, name)]
        return sorted(
            names,
            key=lambda name: first(self.places(query, name)),
            reverse=is_descending,
        )


def name_of(item):
    return item["key"], item.get("partition_key", item["key"])
