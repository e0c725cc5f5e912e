#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Tests of the Python client: operators, complete and live queries, and types.
KVS_URL is the address of a real server."""

import asyncio
import dataclasses
import enum
import itertools
import os
import random
import unittest
import unittest.mock
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any, Literal, Optional, TypedDict

import kvs
import kvs.asyncio
from kvs import _pages
from libraries import needs_pydantic

URL = os.environ["KVS_URL"]
NOON = datetime(2027, 1, 5, 12, 0, 0, 120_000, timezone.utc)
NAMES = (f"documents-{number}" for number in itertools.count())


class WithTable(unittest.TestCase):
    def setUp(self) -> None:
        self.client = kvs.connect(URL)
        self.addCleanup(self.client.close)
        self.table = self.new_table(4)

    def new_table(self, partitions: int) -> kvs.Table[Any]:
        name = next(NAMES)
        indexes = {"inbox": "$.state,$.n:string,number", "at": "/at"}
        self.client.create_table(name, partitions=partitions, indexes=indexes)
        self.addCleanup(self.client.delete_table, name)
        return self.client.table(name)

    def value(self, key: str) -> Any:
        item = self.table.get(key)
        assert item is not None
        return item.value


class Rules(WithTable):
    def test_queries_of_a_function_equal_those_of_its_table(self) -> None:
        table = self.table
        for n in range(9):
            table.put(b"\xff%d" % n, {"state": "abc"[n % 3], "n": n}, partition_key="p")
        asked: Any = dict(any_of=["a", b"b"], start=1, where="@.n != 4")

        def read(tx: kvs.Transaction) -> Any:
            return (
                [item.value for item in tx.query(table, "inbox", **asked)],
                [i.key for i in tx.list(table.within("p"), b"\xff", values=False)],
                tx.list(table, descending=True, limit=1, select="$.n")[0].value,
                tx.count(table, "inbox", eq=("c", 2)),
                tx.stats(table, of="$.n", group_by="$.state"),
                tx.stats(table, prefix="none", of="$.n"),
            )

        expected = (
            [item.value for item in table.query("inbox", **asked)],
            [item.key for item in table.list()],
            {"n": 8},
            1,
            table.stats(of="$.n", group_by="$.state"),
            kvs.Stats(),
        )
        self.assertEqual(self.client.transaction(read), expected)

    def test_only_the_function_itself_must_not_bypass_its_transaction(self) -> None:
        async def main() -> None:
            async with kvs.asyncio.connect(URL) as client:
                table = client.table(self.table.name)
                has_begun, may_end = asyncio.Event(), asyncio.Event()

                async def count_later() -> int:
                    await call
                    return await table.count()

                async def work(tx: Any) -> Any:
                    for bypass in table.count(), table.batch().put("b", 1).run():
                        with self.assertRaisesRegex(kvs.InvalidRequest, "bypass"):
                            await asyncio.ensure_future(bypass)
                    has_begun.set()
                    await may_end.wait()
                    return [asyncio.ensure_future(count_later())]

                call = asyncio.ensure_future(client.transaction(work))
                await has_begun.wait()
                await table.put("a", 1)
                may_end.set()
                self.assertEqual(await (await call)[0], 1)

        asyncio.run(main())

    def test_a_check_and_a_unique_index_refuse_writes(self) -> None:
        name, runs = next(NAMES), []
        self.client.create_table(
            name, indexes={"n": "$.n:number"}, unique={"n": "table"}, check="@.n > 0"
        )
        self.addCleanup(self.client.delete_table, name)
        table = self.client.table(name)
        table.put("a", {"n": 1})

        def take(tx: kvs.Transaction, n: int) -> None:
            runs.append(tx.get(table, "b"))
            tx.put(table, "b", {"n": n})

        with self.assertRaises(kvs.Duplicate) as caught:
            self.client.transaction(lambda tx: take(tx, 1))
        with self.assertRaises(kvs.CheckFailed):
            self.client.transaction(lambda tx: take(tx, 0))
        self.assertEqual((caught.exception.index, len(runs)), ("n", 2))
        with self.assertRaises(kvs.Conflict) as refused:
            self.client.change_table(name, check="@.n > 1")
        self.assertEqual(refused.exception.code, "index_refused")
        changed = self.client.change_table(name, check="@.n < 2")
        self.assertEqual(changed["check"], "@.n < 2")
        self.assertFalse(self.client.change_table(name, check=None).get("check"))

    def test_a_change_has_the_previous_value(self) -> None:
        name = next(NAMES)
        self.client.create_table(name, keep_previous=True)
        self.addCleanup(self.client.delete_table, name)
        table = self.client.table(name)
        watch = table.watch()
        table.put("a", {"n": 1}, partition_key="p")
        table.delete("a", partition_key="p")
        put, delete = next(watch), next(watch)
        self.assertEqual((put.previous, delete.value), (None, None))
        old: Any = delete.previous
        self.assertEqual((old.key, old.partition_key, old.value), ("a", "p", {"n": 1}))

    def test_a_live_query_with_a_limit_fills_its_gaps(self) -> None:
        for n in range(4):
            self.table.put(f"k{n}", {"state": "a", "n": n})
        live = self.table.live("inbox", eq="a", descending=True, limit=2)
        self.assertEqual([item.key for item in next(live).items], ["k3", "k2"])
        self.table.delete("k3")
        now = next(live)
        self.assertEqual([item.key for item in now.items], ["k2", "k1"])
        self.assertEqual(sorted(c.kind for c in now.changes), ["enter", "leave"])


class Patches(WithTable):
    def test_operators_and_plain_members_take_effect_together(self) -> None:
        patch = {
            "title": "a",
            "a/b": {"~": kvs.increment(Decimal("0.10")), "plain": 1},
            "tags": kvs.union("x", "y"),
            "log": kvs.append(1),
            "since": kvs.if_missing(kvs.NOW),
            "low": kvs.minimum(3),
            "at": kvs.maximum(NOON),
            "null": kvs.exactly(None),
        }
        self.assertIsNone(self.table.patch("p", patch))
        self.assertIsNone(self.table.patch("p", patch, upsert=True).value)
        since = self.value("p")["since"]
        self.table.batch().patch("p", patch).run()
        self.client.operations().patch(
            self.table, "p", {"tags": kvs.without("x"), "seen": kvs.NOW}
        ).commit()
        value = self.value("p")
        self.assertGreaterEqual(value.pop("seen"), since)
        expected = {"title": "a", "a/b": {"plain": 1, "~": 0.2}, "tags": ["y"]}
        expected |= {"log": [1, 1], "since": since, "low": 3, "null": None}
        self.assertEqual(value, expected | {"at": "2027-01-05T12:00:00.120Z"})

    def test_upserts_in_every_kind_of_call(self) -> None:
        table, count = self.table, {"n": kvs.increment()}
        created = table.patch("a", count, upsert=True, select="$.n")
        self.assertEqual(created.value, {"n": 1})
        table.batch().patch("b", count, upsert=True).run()
        self.client.transaction(lambda tx: tx.patch(table, "c", count, upsert=True))
        table.put("d", {"n": 1}, upsert=True, where="!@.n || @.n < 1")
        with self.assertRaises(kvs.ConditionFailed):
            table.put("d", {"n": 1}, upsert=True, where="!@.n || @.n < 1")
        self.assertEqual([item.value for item in table.list()], [{"n": 1}] * 4)

    def test_an_operator_is_refused_wherever_it_would_be_data(self) -> None:
        for value in [kvs.NOW], kvs.union(kvs.NOW), kvs.exactly({"a": kvs.append(1)}):
            with self.assertRaisesRegex(kvs.InvalidRequest, "as data"):
                self.table.patch("p", {"a": value}, upsert=True)
        with self.assertRaisesRegex(kvs.InvalidRequest, "as data"):
            self.table.put("p", {"a": kvs.increment(1)})
        self.assertRaises(kvs.InvalidRequest, self.table.patch, "p", kvs.increment(1))
        self.assertIsNone(self.table.get("p"))


class Queries(WithTable):
    def setUp(self) -> None:
        super().setUp()
        batch = self.table.batch()
        for n in range(30):
            state = ("open", "paid", "lost")[n % 3]
            batch.put(f"o{n:02}", {"state": state, "n": n, "price": Decimal(n) / 10})
        batch.put("odd", {"title": "a.b\\[c]-^$ {1}(|)*+?\n"}).run()

    @unittest.mock.patch.object(_pages, "LIMIT_MAX", 3)
    def test_pages_of_several_values_lead_forwards_and_back(self) -> None:
        def page(**place: Any) -> kvs.Page[Any]:
            return self.table.page(
                "inbox", any_of={"paid", "open"}, descending=True, limit=8, **place
            )

        pages = [page()]
        while pages[-1].next:
            pages.append(page(cursor=pages[-1].next))
        numbers = [[item.value["n"] for item in one.items] for one in pages]
        self.assertEqual(sum(numbers, []), [n for n in range(29, -1, -1) if n % 3 < 2])
        self.assertIsNone(pages[0].previous)
        now = pages[-1]
        for expected in reversed(numbers[:-1]):
            later, now = now, page(before=now.previous)
            self.assertEqual([item.value["n"] for item in now.items], expected)
            self.assertEqual(page(cursor=now.next).items[0].key, later.items[0].key)

    def test_statistics_are_exact(self) -> None:
        stats = self.table.stats(of="$.price")
        self.assertEqual(stats, kvs.Stats(31, 30, Decimal("43.5"), 0, Decimal("2.9")))
        self.assertEqual(stats.average, Decimal("1.45"))
        self.assertIsNone(self.table.stats(of="$.n", prefix="none").average)
        groups = self.table.stats(
            "inbox", any_of=["open"], of="$.n", group_by="$.state"
        )
        self.assertEqual(groups, {"open": kvs.Stats(10, 10, 135, 0, 27)})
        self.table.put("flag-1", {"flag": 1})
        self.table.put("flag-2", {"flag": True})
        with self.assertRaisesRegex(kvs.InvalidRequest, "booleans"):
            self.table.stats(group_by="$.flag")
        self.table.delete("flag-1")
        self.table.delete("flag-2")
        self.assertEqual(self.table.stats(group_by="$.state,$.x")[None, None].count, 1)
        self.assertRaises(kvs.Conflict, self.table.stats, of="$.state")

    def test_statistics_add_up_several_pages(self) -> None:
        for begin in 0, 6250:  # a page ends after 10,000 entries
            batch = self.table.batch()
            for n in range(begin, begin + 6250):
                batch.put(f"g{n:05}", {"g": n % 6250, "price": Decimal("0.10")})
            batch.run()
        groups = self.table.stats(prefix="g", of="$.price", group_by="$.g")
        self.assertEqual([str(one.sum) for one in groups.values()], ["0.20"] * 6250)

    def test_escaped_text_matches_only_itself(self) -> None:
        title = self.value("odd")["title"]
        for text, count in (title, 1), ("a.b", 0), (".*", 0):
            where = kvs.where("match(@.title, {})", kvs.escape(text))
            self.assertEqual(self.table.count(where=where), count)


class Live(WithTable):
    def test_snapshots_follow_random_writes(self) -> None:
        chance, mine = random.Random(1), self.table.within("ann")
        query: Any = {
            "any_of": ["open", "paid"],
            "where": "@.n > 2",
            "descending": True,
        }
        live, shown = mine.live("inbox", **query), {}
        self.assertEqual(next(live), kvs.Snapshot([], []))
        for step in range(40):
            key, state = f"o{chance.randrange(6)}", chance.choice(["open", "paid", "x"])
            self.table.put(key, {"state": "open", "n": 5})
            if chance.random() < 0.2:
                mine.delete(key)
            else:
                mine.put(key, {"state": state, "n": chance.randrange(9)})
            if step % 10 == 9:
                live._cursor = "start"  # the server then resets the result
            expected = [(i.key, i.version) for i in mine.query("inbox", **query)]
            if dict(expected) == shown:
                continue
            now = next(live)
            self.assertEqual([(i.key, i.version) for i in now.items], expected)
            (change,) = now.changes
            self.assertEqual(change.old and change.old.version, shown.get(key))
            kind = "enter" if key not in shown else "change" if change.item else "leave"
            self.assertEqual(change.kind, kind)
            shown = dict(expected)

    def test_with_asyncio_and_a_result_of_several_pages(self) -> None:
        batch = self.table.batch()
        for n in range(200):
            batch.put(f"k{n:03}", {"n": n, "text": "x" * 5000})
        batch.run()

        async def first() -> Any:
            async with kvs.asyncio.connect(URL) as client:
                async for now in client.table(self.table.name).live(prefix="k"):
                    return [item.value["n"] for item in now.items]

        self.assertEqual(asyncio.run(first()), list(range(200)))

    def test_a_watch_within_a_partition_key(self) -> None:
        watch = self.table.within("ann").watch()
        self.table.within("bob").put("b", 1)
        self.table.within("ann").put("a", 1)
        self.assertEqual(next(watch).key, "a")

    def test_a_watch_follows_more_partitions_than_a_request(self) -> None:
        wide, keys = self.new_table(260), [f"k{n:03}" for n in range(300)]
        batch = wide.batch()
        for key in keys:
            batch.put(key, 1)
        later = wide.watch()
        batch.run()
        self.assertEqual(sorted(next(later).key for _ in keys), keys)
        copy = wide.watch(after="start")
        copied = itertools.takewhile(lambda change: change.kind == "copy", copy)
        self.assertEqual(sorted(change.key for change in copied), keys)
        wide.delete("k007")
        self.assertEqual(next(wide.watch(after=copy.cursor)).kind, "delete")


State = enum.Enum("State", {"OPEN": "open", "PAID": "paid"})


@dataclasses.dataclass
class Line:
    sku: str
    weight: float = 1


@dataclasses.dataclass
class Order:
    state: State
    price: Decimal
    at: datetime
    note: Optional[str]
    lines: list[Line] = dataclasses.field(default_factory=list)
    votes: int = 0


class Visit(TypedDict):
    at: datetime
    kind: Literal["web", "shop"]


@needs_pydantic
class Types(WithTable):
    def setUp(self) -> None:
        super().setUp()
        self.orders = self.client.table(self.table.name, Order)
        self.order = Order(State.OPEN, Decimal("1.10"), NOON, None, [Line("a", 0.5)])
        self.orders.put("o", self.order)

    def test_objects_come_back_from_every_read(self) -> None:
        orders = self.orders
        items = [orders.get("o"), *orders.batch().get("o").run(), *orders.list()]
        items += [*orders.page().items, next(orders.watch(after="start"))]
        items += [*next(orders.live()).items, *self.client.read([(orders, "o")])]
        self.assertEqual([item.value for item in items], [self.order] * 7)
        self.assertIn(b'"price":1.10,"at":"2027-01-05T12:00:00.120Z"', items[0].data)
        self.assertEqual(orders.get("o", select="$.votes").value, {"votes": 0})

    def test_times_select_items_in_any_zone(self) -> None:
        east = NOON.astimezone(timezone(timedelta(hours=9)))
        self.assertEqual(self.orders.count("at", eq=east), 1)
        self.assertEqual(self.orders.count(where=kvs.where("@.at > {}", east)), 0)
        self.assertRaises(kvs.InvalidRequest, self.table.put, "n", [datetime.now()])

    def test_an_update_keeps_what_the_type_cannot_hold(self) -> None:
        long = Decimal("0.12345678901234567890123")
        lines = [{"sku": "a", "weight": long, "x": 1}, {"sku": "b", "x": 2}]
        self.table.patch("o", {"extra": long, "lines": lines})
        self.orders.update(
            "o", lambda i: dataclasses.replace(i.value, lines=i.value.lines[::-1])
        )
        self.orders.update("o", lambda i: dataclasses.replace(i.value, votes=2))
        self.assertEqual([line["x"] for line in self.value("o")["lines"]], [2, 1])
        self.assertEqual(self.table.get("o").data.count(str(long).encode()), 2)

    def test_what_does_not_fit_names_its_field(self) -> None:
        orders, replace = self.orders, dataclasses.replace
        for field, call in {
            "Order must": lambda: orders.put("o", {"votes": 1}),
            "price": lambda: orders.put("o", replace(self.order, price=1.1)),
            r"lines\[0\].sku": lambda: orders.patch("o", {"lines": [Line(5)]}),
            "vots": lambda: orders.patch("o", {"vots": kvs.increment(1)}),
            "votes": lambda: orders.patch("o", {"votes": kvs.NOW}),
            "at is required": lambda: orders.patch("o", {"at": None}),
        }.items():
            self.assertRaisesRegex(kvs.WrongType, field, call)
        orders.patch("o", {"note": None, "at": kvs.NOW, "lines": kvs.append(Line("b"))})
        self.assertEqual(len(orders.get("o").value.lines), 2)
        self.table.patch("o", {"state": "lost"})
        with self.assertRaisesRegex(kvs.WrongType, "'o', Order.state"):
            orders.get("o").value

    def test_a_typed_dict(self) -> None:
        visits = self.client.table(self.table.name, Visit)
        self.table.put("v", {"at": NOON, "kind": "web", "x": 1.5})
        visits.update("v", lambda item: item.value | {"kind": "shop"})
        self.assertEqual(visits.get("v").value, {"at": NOON, "kind": "shop", "x": 1.5})
        self.assertRaises(kvs.WrongType, visits.put, "v", {"at": NOON, "kind": "mail"})


if __name__ == "__main__":
    unittest.main()
