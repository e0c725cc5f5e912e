#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Tests of the Python client: what a typed table stores is what it reads back.
KVS_URL is the address of a real server, and KVS_SEED chooses the generated types."""

import asyncio
import copy
import dataclasses
import enum
import itertools
import json
import os
import pickle
import random
import threading
import unittest
import uuid
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Annotated, Any, Literal, NotRequired, Optional, TypedDict, Union

import kvs
import kvs.asyncio
from libraries import needs_pydantic, pydantic

URL = os.environ["KVS_URL"]
NOON = datetime(2027, 1, 5, 12, tzinfo=timezone.utc)
LONG = Decimal("0.12345678901234567890123")
NAMES = (f"T{number}" for number in itertools.count())
Color = enum.Enum("Color", {"RED": "red", "TWO": 2})


class Types:
    """Makes a type, with a function that makes its values. `is_plain` says that nothing
    about them is ambiguous, so none may be refused."""

    def __init__(self, chance):
        self.chance = chance
        self.is_plain = True

    def scalar(self):
        chance = self.chance

        def digits():
            return chance.randrange(-(10**30), 10**30) >> chance.randrange(99)

        def later():
            return timedelta(microseconds=chance.choice([0, 1000, 1234000]))

        return chance.choice(
            [
                (int, digits),
                (Decimal, lambda: Decimal(f"{digits()}e{chance.randrange(-30, 3)}")),
                (float, lambda: chance.choice([0.1, 1e300, 2.0, chance.random()])),
                (str, lambda: chance.choice(["", "7", "red", "\xe9", str(NOON)])),
                (bool, lambda: chance.random() < 0.5),
                (datetime, lambda: NOON + later()),
                (date, NOON.date),
                (uuid.UUID, lambda: uuid.UUID(int=chance.getrandbits(128))),
                (Color, lambda: chance.choice(list(Color))),
            ]
        )

    def any(self, depth):
        chance = self.chance
        shape = chance.randrange(9) if depth else 0
        if shape < 2:
            return self.scalar()
        if shape == 2:
            return self.record(depth - 1)
        if shape == 3:
            kind, make = self.scalar()
            return set[kind], lambda: {make() for _ in range(chance.randrange(4))}
        kind, make = self.any(depth - 1)

        def some():
            return [make() for _ in range(chance.randrange(3))]

        if shape == 4:
            return list[kind], some
        if shape == 5:
            return tuple[kind, ...], lambda: tuple(some())
        if shape == 6:
            return dict[int, kind], lambda: dict(enumerate(some(), -1))
        if shape == 7:
            return Optional[kind], lambda: chance.choice([make(), None])
        self.is_plain = False
        other, make_other = self.any(depth - 1)
        return Union[kind, other], lambda: chance.choice([make, make_other])()

    def record(self, depth):
        chance = self.chance
        parts = {name: self.any(depth) for name in "abc"[: chance.randint(1, 3)]}
        hints = {name: kind for name, (kind, _) in parts.items()}
        last = max(parts)
        default = parts[last][1]()
        style = chance.randrange(3)
        if style == 0:
            kind = TypedDict(next(NAMES), hints)
        elif style == 1:
            fields = {name: (hint, ...) for name, hint in hints.items()}
            fields[last] = hints[last], pydantic.Field(default)
            kind = self.model(fields) or TypedDict(next(NAMES), hints)
        else:
            factory = field(default_factory=lambda: copy.deepcopy(default))
            fields = [*list(hints.items())[:-1], (last, hints[last], factory)]
            kind = dataclasses.make_dataclass(next(NAMES), fields)
        maker = getattr(kind, "model_construct", kind)
        if style == 2 and chance.random() < 0.1:
            self.is_plain = False
            maker = dataclasses.make_dataclass("Sub", [("z", int, 1)], bases=(kind,))
        return kind, lambda: maker(**{n: make() for n, (_, make) in parts.items()})

    def model(self, fields):
        try:
            return pydantic.create_model(next(NAMES), **fields)
        except pydantic.PydanticUserError:  # it contains a TypedDict of typing
            return None


@dataclass
class Cash:
    cents: int


@dataclass
class Card:
    cents: int
    digits: str


@dataclass
class Line:
    sku: str
    count: int = 1


@dataclass
class Settings:
    theme: str = "light"
    size: int = 1


@dataclass
class Order:
    lines: list[Line] = field(default_factory=list)
    done: list[Line] = field(default_factory=list)
    payment: Union[Cash, Card, None] = None
    credits: int = 10
    roles: set[str] = field(default_factory=lambda: {"reader"})
    limit: Optional[int] = 5
    best: Optional[int] = None
    settings: Settings = field(default_factory=lambda: Settings("dark"))
    counts: dict[int, int] = field(default_factory=dict)


@needs_pydantic
class WithTable(unittest.TestCase):
    def setUp(self):
        self.client = kvs.connect(URL)
        self.addCleanup(self.client.close)
        indexes = {"at": "/at", "tag": ""}
        self.client.create_table("values", if_absent=True, indexes=indexes)
        self.plain = self.typed(None)
        self.orders = self.typed(Order)

    def typed(self, kind):
        return self.client.table("values", kind).within(self.id())

    def stored(self):
        return json.loads(self.plain.get("k").data, parse_float=Decimal)

    def round_trip(self, kind, value):
        self.typed(kind).put("k", value)
        self.assertEqual(self.typed(kind).get("k").value, value)


class Puts(WithTable):
    def test_a_value_reads_back_equal_or_is_refused(self):
        chance = random.Random(os.environ.get("KVS_SEED", "1"))
        for _ in range(150):
            types = Types(chance)
            kind, make = types.record(3)
            value = make()
            try:
                self.round_trip(kind, value)
            except kvs.WrongType:
                if types.is_plain:
                    raise
                continue
            self.plain.patch("k", {"extra": LONG})
            other = make()
            if isinstance(other, dict):
                other["extra"] = float(LONG)
            if types.is_plain:
                self.typed(kind).update("k", lambda _: other)
                self.assertEqual(self.typed(kind).get("k").value, other)
                self.assertEqual(self.stored()["extra"], LONG)

    def test_each_choice_of_a_union_keeps_its_class(self):
        for payment in Cash(5), Card(5, "0042"), None:
            self.round_trip(Order, Order(payment=payment))
        for value in NOON, "7":
            self.round_trip(Union[datetime, str], value)

    def test_what_would_come_back_differently_is_refused(self):
        twin = dataclasses.make_dataclass("Twin", [("cents", int)])
        gift = dataclasses.make_dataclass("Gift", [("note", str)], bases=(Cash,))
        for kind, value in (
            (Union[Cash, twin], twin(5)),
            (Cash, gift(5, "hi")),
            (Cash, Cash(True)),
            (Cash, Cash("5")),
            (list[Any], [NOON]),
            (dict[str, int], {7: 1}),
            (datetime, datetime(2027, 1, 5)),
        ):
            self.assertRaises(kvs.WrongType, self.typed(kind).put, "k", value)

    def test_fields_that_the_constructor_lacks_are_kept(self):
        @dataclass(eq=False)
        class Job:
            id: uuid.UUID = field(init=False, default_factory=uuid.uuid4)

        job = Job()
        for table in self.typed(Job), self.plain:
            table.put("k", job)
            self.assertEqual(self.typed(Job).get("k").value.id, job.id)

    def test_private_fields_are_not_stored(self):
        @dataclass
        class Guarded:
            n: int
            lock: Any = field(init=False, compare=False, default_factory=threading.Lock)
            done: threading.Event = field(
                init=False, compare=False, default_factory=threading.Event
            )
            cache: dict = field(init=False, compare=False)

            def __post_init__(self):
                self.cache = {(self.n,): object()}

        for table in self.typed(Guarded), self.plain:
            table.put("k", Guarded(1))
            self.assertEqual(self.stored(), {"n": 1})
        self.plain.patch("k", {"lock": "other"})
        self.typed(Guarded).update("k", lambda item: replace(item.value, n=2))
        self.assertEqual(self.stored(), {"n": 2, "lock": "other"})
        self.assertFalse(self.typed(Guarded).get("k").value.lock.locked())
        self.assertRaises(TypeError, self.typed, list[threading.Event])

    def test_a_number_without_a_type_is_a_float(self):
        self.plain.put("k", {"a": Decimal("19.90"), "b": {"c": [LONG]}})
        fields = {"a": Any, "b": dict}
        for kind in (
            dataclasses.make_dataclass("Free", fields.items(), frozen=True),
            pydantic.create_model("Free", **{n: (t, ...) for n, t in fields.items()}),
        ):
            value = self.typed(kind).get("k").value
            self.assertEqual([type(value.a), type(value.b["c"][0])], [float, float])

    def test_times_sort_within_a_millisecond(self):
        later, hour = NOON + timedelta(microseconds=500), timedelta(hours=1)
        for table in self.plain, self.typed(dict[str, datetime]):
            table.put("k", {"at": later})
            self.assertEqual(table.count("at", start=NOON - hour, end=NOON), 0)
            self.assertEqual(table.count("at", start=NOON, end=NOON + hour), 1)
            self.assertEqual(table.count(where=kvs.where("@.at >= {}", NOON)), 1)
            table.patch("k", {"at": kvs.maximum(NOON), "b": kvs.minimum(later)})
            self.assertEqual(set(self.stored().values()), {"2027-01-05T12:00:00.000Z"})
        self.typed(set[datetime]).put("k", {later})
        exact = Annotated[datetime, pydantic.PlainSerializer(datetime.isoformat)]
        self.round_trip(list[exact], [later])

    def test_a_typed_dict_with_postponed_annotations(self):
        class User(TypedDict):
            phone: "NotRequired[str]"
            boss: "Optional[User]"

        self.round_trip(User, {"boss": {"boss": None, "phone": "1"}})

    def test_a_model_of_pydantic_keeps_its_own_rules(self):
        class Bill(pydantic.BaseModel, strict=True):
            total: Annotated[Decimal, pydantic.Field(ge=0, alias="sum")]
            at: datetime
            note: Optional[str]
            state: Literal["open", "paid"] = "open"

        bills = self.typed(Bill)
        self.round_trip(Bill, Bill(sum=LONG, at=NOON, note="a"))
        bills.patch("k", {"total": kvs.increment(-LONG), "note": None})
        self.assertEqual(bills.get("k").value, Bill(sum=Decimal(0), at=NOON, note=None))
        self.assertEqual(bills.count("at", eq=NOON, where="@.sum == 0"), 1)
        self.assertRaises(kvs.WrongType, bills.patch, "k", {"sum": Decimal(-1)})


class Patches(WithTable):
    def test_a_patch_starts_from_what_the_program_reads(self):
        self.plain.put("k", {"best": None, "payment": {"cents": 1, "digits": "1"}})
        patch = {
            "credits": kvs.increment(-1),
            "roles": kvs.union("writer"),
            "limit": None,
            "best": kvs.maximum(3),
            "settings": {"size": 2},
            "counts": {7: kvs.increment()},
            "payment": Cash(2),
        }
        self.orders.patch("k", patch)
        roles, settings = {"reader", "writer"}, Settings("dark", 2)
        expected = Order([], [], Cash(2), 9, roles, None, 3, settings, {7: 1})
        self.assertEqual(self.orders.get("k").value, expected)

    def test_a_patch_follows_the_rules_of_pydantic(self):
        @pydantic.dataclasses.dataclass
        class Note:
            text: Optional[str]

        class Range(pydantic.BaseModel, extra="allow"):
            note: Note
            low: int
            high: int

            @pydantic.field_validator("high")
            @classmethod
            def above(cls, high, info):
                return max(high, info.data["low"])

        ranges = self.typed(Range)
        ranges.put("k", Range(note=Note("a"), low=1, high=2))
        ranges.patch("k", {"note": {"text": None}, "x": 1})
        expected = Range(note=Note(None), low=1, high=2, x=1)
        self.assertEqual(ranges.get("k").value, expected)
        with self.assertRaisesRegex(kvs.WrongType, "use update"):
            ranges.patch("k", {"high": 3})

    def test_a_record_in_a_patch_keeps_other_members(self):
        self.plain.put("k", {"settings": {"font": "serif"}})
        self.orders.patch("k", {"settings": Settings()})
        self.assertEqual(self.stored()["settings"].keys(), {"font", "theme", "size"})

    def test_a_record_in_a_union_keeps_other_members(self):
        self.plain.put("k", {"payment": {"cents": 1, "digits": "1", "by": "ann"}})
        for payment in Card(2, "2"), Cash(3):
            self.orders.patch("k", {"payment": payment})
            self.assertEqual(self.stored()["payment"], vars(payment) | {"by": "ann"})
        for old in {}, {"payment": None}:
            self.plain.put("k", old)
            self.orders.patch("k", {"payment": Cash(3)})
            self.assertEqual(self.stored(), {"payment": {"cents": 3}})

    def test_the_members_of_a_union_are_checked(self):
        self.orders.put("k", Order(payment=Card(1, "1")))
        for wrong in {"cents": "x"}, {"digits": 5}:
            self.assertRaises(kvs.WrongType, self.orders.patch, "k", {"payment": wrong})
        self.orders.patch("k", {"payment": {"cents": kvs.increment(), "digits": None}})
        self.assertEqual(self.orders.get("k").value.payment, Cash(2))

    def test_a_key_has_the_same_name_as_in_a_put(self):
        east = NOON.astimezone(timezone(timedelta(hours=1)))
        for key, same in (
            (NOON, east),
            (east, NOON),
            (LONG, LONG),
            (Color.TWO.name,) * 2,
        ):
            table = self.typed(dict[type(key), int])
            table.put("k", {key: 5})
            table.patch("k", {same: kvs.increment()})
            self.assertEqual(table.get("k").value, {key: 6})

    def test_a_member_under_another_name_is_not_passed_over(self):
        class Named(pydantic.BaseModel, populate_by_name=True):
            n: int = pydantic.Field(0, alias="N")

        class Renamed(pydantic.BaseModel):
            n: int = pydantic.Field(0, validation_alias=pydantic.AliasChoices("m", "n"))

        for kind, usual, other in (Named, "N", "n"), (Renamed, "n", "m"):
            table = self.typed(kind)
            self.plain.put("k", {other: 5})
            with self.assertRaisesRegex(kvs.PatchFailed, f"/{other}"):
                table.patch("k", {"n": kvs.increment()})
            table.update("k", lambda item: kind(n=item.value.n + 1))
            self.assertEqual(self.stored(), {other: 6})
            table.put("k", kind(n=5))
            table.patch("k", {"n": kvs.increment()})
            self.assertEqual(self.stored(), {usual: 6})

    def test_each_field_is_stored_under_a_name_that_is_read(self):
        class Mixed(pydantic.BaseModel):
            id: str = pydantic.Field(alias="_id")
            n: Decimal = pydantic.Field(serialization_alias="N")
            m: int = pydantic.Field(validation_alias="M")

        self.round_trip(Mixed, Mixed(_id="a", n=LONG, M=1))
        self.typed(Mixed).patch("k", {"id": "b", "m": kvs.increment()})
        self.assertEqual(self.stored(), {"_id": "b", "n": LONG, "M": 2})

    def test_a_copy_of_an_operator_is_an_operator(self):
        patch = {"at": kvs.NOW, "since": kvs.if_missing(kvs.NOW), "n": kvs.increment(0)}
        for copied in copy.deepcopy(patch), pickle.loads(pickle.dumps(patch)):
            self.plain.put("k", {"n": 5})
            self.plain.patch("k", copied)
            value = self.stored()
            self.assertEqual(value, {"n": 5, "at": value["at"], "since": value["at"]})
            self.assertRegex(value["at"], "Z$")
        self.assertRaises(kvs.InvalidRequest, kvs.increment, None)


class Updates(WithTable):
    ENGRAVINGS = {"ring": "Ann", "pen": "Bob", "cup": None}

    def change(self, function):
        def changed(item):
            function(item.value)
            return item.value

        self.client.transaction(lambda tx: tx.update(self.orders, "k", changed))

    def test_other_members_stay_with_their_elements_or_the_update_is_refused(self):
        chance = random.Random(os.environ.get("KVS_SEED", "1"))

        def count(order):
            order.lines[0].count += 1

        def copy_first(order):
            order.lines[0] = replace(order.lines[0], count=9)

        safe = [
            count,
            lambda order: order.lines.reverse(),
            lambda order: order.done.append(order.lines.pop()),
        ]
        others = [
            copy_first,
            lambda order: order.lines.pop(0),
            lambda order: order.lines.insert(0, Line("mug")),
            lambda order: setattr(order, "lines", copy.deepcopy(order.lines)),
        ]
        lines = [{"sku": sku, "engraving": e} for sku, e in self.ENGRAVINGS.items()]
        for _ in range(80):
            steps = chance.sample(safe + others, chance.randint(1, 3))
            self.plain.put("k", {"lines": lines})
            try:
                self.change(lambda order: [step(order) for step in steps])
            except kvs.WrongType:
                self.assertTrue(set(steps) - set(safe))
                self.assertTrue(len(steps) > 1 or steps == [copy_first])
            for line in self.stored()["lines"] + self.stored().get("done", []):
                expected = self.ENGRAVINGS.get(line["sku"])
                self.assertEqual(line.get("engraving"), expected)

    def test_elements_that_look_alike(self):
        self.plain.put("k", {"lines": [{"sku": "ring", "for": n} for n in "abc"]})
        self.change(lambda order: order.lines.pop(0))
        self.assertEqual([line["for"] for line in self.stored()["lines"]], ["b", "c"])
        self.change(lambda order: order.lines.reverse())
        self.assertEqual([line["for"] for line in self.stored()["lines"]], ["c", "b"])
        with self.assertRaisesRegex(kvs.WrongType, "look alike"):
            self.change(lambda order: setattr(order, "lines", [Line("ring")]))

    def test_other_members_stay_with_their_elements_if_the_type_sorts(self):
        def more(item):
            for line in item.value:
                line.count += 10
            return item.value

        def by_count(lines):
            return sorted(lines, key=lambda line: line.count)

        table = self.typed(Annotated[list[Line], pydantic.AfterValidator(by_count)])
        ann, bob = {"sku": "a", "count": 2, "by": "ann"}, {"sku": "b", "by": "bob"}
        self.plain.put("k", [ann, bob])
        table.update("k", more)
        self.assertEqual(self.stored(), [bob | {"count": 11}, ann | {"count": 12}])
        self.plain.put("k", [ann, bob | {"sku": "a"}])
        self.assertRaisesRegex(kvs.WrongType, "reorders", table.update, "k", more)

    def test_an_element_leaves_a_set(self):
        tag = dataclasses.make_dataclass("Tag", [("name", str)], frozen=True)
        tags = {name: {"name": name, "by": name} for name in "abcdef"}
        for name in tags:
            self.plain.put("k", list(tags.values()))
            self.typed(set[tag]).update("k", lambda item: item.value - {tag(name)})
            rest = [one for one in tags.values() if one["name"] != name]
            self.assertCountEqual(self.stored(), rest)

    def test_a_new_record_gets_nothing_from_one_that_has_moved(self):
        table = self.typed(dict[str, Line])
        self.plain.put("k", {"a": {"sku": "ring", "for": "ann"}})
        with self.assertRaisesRegex(kvs.WrongType, "moved"):
            table.update("k", lambda item: {"a": Line("mug"), "b": item.value["a"]})

    def test_only_the_changed_member_differs(self):
        old = {"mail": LONG, "roles": ["z", "a", "m"], "payment": {"cents": 1, "x": 2}}
        self.plain.put("k", old)
        self.change(lambda order: setattr(order.payment, "cents", 5))
        self.assertEqual(self.stored(), old | {"payment": {"cents": 5, "x": 2}})
        self.change(lambda order: setattr(order, "payment", Card(1, "7")))
        self.assertEqual(self.stored()["payment"], {"cents": 1, "digits": "7"})

    def test_a_default_that_differs_each_time_is_stored(self):
        @dataclass
        class Job:
            id: uuid.UUID = field(default_factory=uuid.uuid4)

        self.plain.put("k", {})
        job = self.typed(Job).update("k", lambda item: item.value)
        self.assertEqual(self.typed(Job).get("k").value, job)

    def test_an_item_of_another_type_is_replaced_only_on_request(self):
        self.plain.put("k", {"credits": "many"})
        with self.assertRaisesRegex(kvs.WrongType, "as_put"):
            self.orders.update("k", lambda _: Order())
        self.orders.update("k", lambda _: Order(), as_put=True)

    def test_a_transaction_keeps_the_expiry_and_the_index_entries(self):
        def more(item):
            return item.value | {"n": item.value["n"] + 1}

        def state():
            (item,) = self.plain.query("tag", eq="red")
            return item.value["n"], item.expires_at

        def put_and_update(tx):
            tx.put(self.plain, "k", {"n": 7, "at": "x"}, indexes={"tag": "red"}, ttl=60)
            tx.update(self.plain, "k", more)

        async def twice(tx):
            await tx.update(self.plain, "k", more)
            await tx.update(self.plain, "k", more)

        async def with_asyncio():
            async with kvs.asyncio.connect(URL) as client:
                await client.transaction(twice)

        self.client.transaction(put_and_update)
        _, expires_at = state()
        self.assertIsNotNone(expires_at)
        asyncio.run(with_asyncio())
        self.assertEqual(state(), (10, expires_at))
        self.client.transaction(
            lambda tx: tx.touch(self.plain, "k", "none").update(self.plain, "k", more)
        )
        self.assertEqual(state(), (11, None))


if __name__ == "__main__":
    unittest.main()
