#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Tests of what only the Python client has: threads, forks, event loops, types.
KVS_URL is the address of a real server."""

import asyncio
import contextlib
import datetime
import decimal
import enum
import importlib.util
import inspect
import io
import json
import os
import pathlib
import pickle
import random
import re
import signal
import socket
import threading
import unittest
import unittest.mock
import urllib.request
import uuid
import warnings
from typing import Any, Callable

import kvs
import kvs.asyncio
from kvs import _batch, _commit, _hashing, _lock, _map, _pool, _share, _values
from libraries import needs_pydantic

HERE = pathlib.Path(__file__).parent
URL = os.environ["KVS_URL"]


class Client(unittest.TestCase):
    def setUp(self):
        self.client = kvs.connect(URL)
        self.addCleanup(self.client.close)
        self.client.create_table(
            "python", if_absent=True, partitions=4, indexes={"total": "/total:number"}
        )
        self.table = self.client.table("python")

    def test_a_document_with_a_long_key(self):
        key, data = b"\xff\1\1" + b"d" * 32, b"\x80\x10" + b"k" * 2048 + b"[1]"
        self.table.put(key, data, content_type="application/json")
        self.assertEqual(self.table.get(key).value, [1])
        with self.assertRaises(kvs.InvalidRequest):
            self.table.update(key, lambda item: item.value)
        self.assertEqual(self.table.get(key).data, data)
        self.table.delete(key)

    def test_hashes_as_the_servers_do(self):
        known = json.loads((HERE / "../data/hashing.json").read_text())["buckets"][
            "vectors"
        ]
        checked = 0
        for v in known:
            key = bytes.fromhex(v["key_hex"])
            if 0 < len(key) <= _hashing.KEY_MAX:
                self.assertEqual(
                    _hashing.partition(key, int(v["seed"]), v["count"]), v["bucket"]
                )
                checked += 1
        self.assertGreater(checked, 50)

    def test_a_table_that_was_split(self):
        vectors = json.loads((HERE / "../data/hashing.json").read_text())["buckets2"]
        for v in vectors["vectors"]:
            key = bytes.fromhex(v["key_hex"])
            how = {"algorithm": "jump-xxh3-64", "version": 2, "seed": v["seed"]}
            layout = _map.TableLayout(
                {"partitions": v["count"], "roots": v["roots"], "hash": how}
            )
            if 0 < len(key) <= _hashing.KEY_MAX:
                self.assertEqual(layout.partition(key), v["bucket"])
                self.assertEqual(layout.root(key), v["bucket"] // layout.each)

    def test_values_keep_their_type(self):
        for value in (
            "",
            "é",
            b"",
            b"\xff",
            None,
            True,
            10**40,
            -0.1,
            [],
            {"é": [1, None]},
        ):
            self.table.put("v", value)
            for item in (
                self.table.get("v"),
                next(self.table.list("v")),
                self.table.batch().get("v").run()[0],
            ):
                self.assertEqual(item.value, value)
                self.assertIs(type(item.value), type(value))
        self.assertEqual(repr(item), f"Item('v', {value!r}, version={item.version!r})")

    def test_a_changed_value_can_be_put_again(self):
        self.table.put("cart", {"n": 1})
        cart = self.table.get("cart")
        cart.value["n"] += 1
        self.table.put("cart", cart.value, if_version=cart.version)
        with self.assertRaises(kvs.ConditionFailed) as caught:
            self.table.put("cart", cart.value, if_version=cart.version)
        self.assertEqual(caught.exception.version, self.table.get("cart").version)

    def test_a_value_that_fits_no_index_is_refused(self) -> None:
        with self.assertRaisesRegex(kvs.InvalidRequest, "index 'total' cannot hold"):
            self.client.table("t").put("odd", {"total": "7"})

    def test_an_existing_table_keeps_its_settings(self):
        for ttl in "30m", "1h":
            table = self.client.create_table("kept", if_absent=True, ttl=ttl)
            self.assertEqual(table["ttl"], "30m")
        table = self.client.request("PATCH", "/v1/tables/kept", {"ttl": "1h"})
        self.assertEqual(table["ttl"], "1h")
        self.client.delete_table("kept")

    def test_concurrent_updates_all_count(self):
        def visit(found):
            return {"n": found.value["n"] + 1 if found else 1}

        self.table.delete("visits", partition_key="ann")
        threads = [
            threading.Thread(
                target=self.table.update,
                args=("visits", visit),
                kwargs={"partition_key": "ann"},
            )
            for _ in range(16)
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(
            self.table.update("visits", visit, partition_key="ann"), {"n": 17}
        )

    def test_an_update_does_not_restore_a_deleted_item(self):
        def visit(found):
            self.table.delete("session")
            return found and found.value

        self.table.put("session", "ann")
        self.assertIsNone(self.table.update("session", visit))
        self.assertIsNone(self.table.get("session"))

    def test_keys_that_are_not_text(self):
        self.table.put(b"\xff/\x00", "bytes")
        key = next(i.key for i in self.table.list() if i.value == "bytes")
        self.assertEqual(os.fsencode(key), b"\xff/\x00")
        self.assertEqual(self.table.get(key).key, key)
        self.assertTrue(self.table.delete(key))

    def test_wrong_arguments(self):
        for wrong in (lambda: self.table.get(42), lambda: self.table.put("k", {1, 2})):
            self.assertRaises(TypeError, wrong)
        for wrong in (
            lambda: self.table.get(""),
            lambda: self.table.put("k", 1, ttl="soon"),
            lambda: self.table.put("k", 1, ttl=float("inf")),
            lambda: list(self.table.query("")),
            lambda: self.table.put("k", float("nan")),
            lambda: self.client.table("A"),
            lambda: self.client.request("GET", "v1"),
            lambda: kvs.connect("http://a/b"),
            lambda: kvs.connect("http://a,https://b"),
            lambda: kvs.connect(token="a\nb"),
            lambda: self.table.put("k", "v", content_type="a\r\nb: c"),
            lambda: self.table.put("k", "\ud800"),
        ):
            self.assertRaises(ValueError, wrong)
        for wrong in (
            lambda: self.table.get("\ud800"),
            lambda: self.table.batch().get("a\ud800"),
            lambda: self.table.put("k", 1, partition_key="\ud800"),
            lambda: next(self.table.list("\ud800")),
            lambda: self.table.watch("\ud800"),
            lambda: next(self.table.query("total", eq="\ud800")),
        ):
            self.assertRaisesRegex(
                kvs.InvalidRequest, "surrogate pair: use whole", wrong
            )
        with self.assertRaises(kvs.ConditionFailed):
            self.table.put("k", 1, if_version="")

    def test_a_bound_that_no_put_could_store_is_refused(self) -> None:
        self.client.create_table("bounds", partitions=1, indexes={"s": "/s"})
        table = self.client.table("bounds")
        for bound in (
            datetime.datetime(2025, 6, 1, 12),
            datetime.date(2025, 6, 1),
            enum.Enum("Plain", {"A": "a"}).A,
            uuid.UUID(int=1),
            decimal.Decimal("NaN"),
            float("nan"),
            {"a"},
            [],
            ("ab", "cd"),
        ):
            table.put("k", {"s": str(bound)})
            for name in "eq", "start", "end", "prefix":
                with self.assertRaises(kvs.InvalidRequest, msg=(name, bound)):
                    list(table.query("s", **{name: bound}))
                self.assertRaises(kvs.InvalidRequest, table.count, "s", **{name: bound})
        text = enum.Enum("Text", {"A": "a"}, type=str).A
        table.put("k", {"s": str(text)})
        self.assertEqual(list(table.query("s", eq=text)), [])

    def test_objects_select_what_they_have_stored(self):
        chance = random.Random(os.environ.get("KVS_SEED", "1"))
        name, number = f"v{chance.random()}", chance.getrandbits(63)
        self.client.create_table("found", indexes={"s": "/s", "n": "/n:number"})
        table = self.client.table("found")
        text = enum.Enum("Text", {"A": name}, type=str).A
        for index, thing in (
            ("s", text),
            ("s", chance.random() < 0.5),
            ("n", enum.IntEnum("Whole", {"A": number}).A),
            ("n", enum.Enum("Real", {"A": chance.random()}, type=float).A),
            ("n", -number),
            ("n", number**3),
            ("n", chance.random() * 1e-30),
        ):
            table.put("k", {index: thing})
            self.assertEqual(len(list(table.query(index, eq=thing))), 1, thing)
        table.put(text, "v", partition_key=text)
        for items in (
            table.list(text),
            table.list(bytearray(name.encode())),
            table.list(start=text, end=name + "!"),
            table.list(partition_key=text, exact=True),
        ):
            self.assertEqual([item.key for item in items], [name])

    def test_a_value_that_is_not_json_is_refused(self):
        with self.assertRaisesRegex(kvs.InvalidRequest, "line 1, column 6"):
            self.table.put("nan", '{"a":NaN}', content_type="application/json")
        self.assertIsNone(self.table.get("nan"))

    def test_a_whole_partition_cannot_be_listed(self):
        with self.assertRaisesRegex(kvs.InvalidRequest, "leave out partition_key"):
            list(self.table.list(partition_key="ann", exact=False))

    def test_durations(self):
        for given, ms in (
            (1, 1000),
            (0.5, 500),
            ("30m", 1800000),
            ("2d", 172800000),
            (datetime.timedelta(hours=1), 3600000),
        ):
            self.assertEqual(_values.milliseconds(given), ms)
        self.table.put("t", "x", ttl=datetime.timedelta(hours=1))
        left = self.table.get("t").expires_at - datetime.datetime.now(
            datetime.timezone.utc
        )
        self.assertLess(
            abs(left - datetime.timedelta(hours=1)), datetime.timedelta(minutes=5)
        )

    def test_threads_share_a_client(self):
        def count():
            for _ in range(20):
                self.table.add("threads")

        threads = [threading.Thread(target=count) for _ in range(16)]
        before = self.table.add("threads", 0)
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(self.table.add("threads", 0), before + 320)

    def test_a_child_has_its_own_connections_and_keys(self):
        self.table.put("before", 1)
        child = os.fork()
        if child == 0:
            ok = [self.table.put(f"child{i}", i) for i in range(50)]
            os._exit(0 if len(ok) == 50 else 1)
        for i in range(50):
            self.table.put(f"parent{i}", i)
        self.assertEqual(os.waitpid(child, 0)[1], 0)
        self.assertEqual(self.table.get("child49").value, 49)

    def test_a_large_batch_splits_itself(self):
        batch = self.table.batch()
        for i in range(25000):
            batch.put(f"many{i:05}", {"total": i})
        self.assertEqual(len(batch.run()), 25000)
        self.assertEqual(sum(1 for _ in self.table.list("many")), 25000)
        last = self.table.query("total", start=24998)
        self.assertEqual([i.value["total"] for i in last], [24998, 24999])

    def test_closed(self):
        with kvs.connect(URL) as client:
            client.tables()
        self.assertRaisesRegex(kvs.Error, "closed", client.tables)

    def test_errors_can_be_sent_to_another_process(self):
        with self.assertRaises(kvs.NotFound) as caught:
            self.client.table("nowhere").get("k")
        copy = pickle.loads(pickle.dumps(caught.exception))
        self.assertEqual(
            (str(copy), copy.code), (str(caught.exception), "table_not_found")
        )
        self.assertIn("create_table", str(copy))

    def test_both_clients_have_the_same_methods(self):
        for name in ("Client", "Table", "Batch"):
            one, other = getattr(kvs, name), getattr(kvs.asyncio, name)
            for method in (m for m in dir(other) if not m.startswith("_")):
                if method not in ("operations", "calls"):
                    self.assertEqual(
                        list(inspect.signature(getattr(one, method)).parameters),
                        list(inspect.signature(getattr(other, method)).parameters),
                    )
                    self.assertTrue(
                        name == "Batch" or getattr(one, method).__doc__, method
                    )


class Processes(unittest.TestCase):
    def setUp(self) -> None:
        self.client = kvs.connect(URL, timeout="2m")
        self.addCleanup(self.client.close)
        self.client.create_table("processes", if_absent=True, partitions=1)
        self.table = self.client.table("processes")
        self.silent = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(self.silent.close)
        self.silent_url = f"http://127.0.0.1:{self.silent.getsockname()[1]}"

    def every_20_ms(self, handler: Callable[..., None]) -> None:
        signal.signal(signal.SIGALRM, handler)
        signal.setitimer(signal.ITIMER_REAL, 0.02, 0.02)
        self.addCleanup(signal.setitimer, signal.ITIMER_REAL, 0)

    def patch(self, *args: Any) -> None:
        patch = unittest.mock.patch.object(*args)
        patch.start()
        self.addCleanup(patch.stop)

    def test_signals_do_not_extend_the_timeout(self) -> None:
        self.every_20_ms(lambda *_: None)
        with kvs.connect(self.silent_url, timeout=0.3) as client:
            self.assertRaises(kvs.Unavailable, client.tables)

    def test_a_time_limit_is_not_taken_for_a_network_error(self) -> None:
        def limit(_: int, frame: Any) -> None:
            if frame.f_code.co_name == "_perform":  # it waits for the socket
                signal.setitimer(signal.ITIMER_REAL, 0)
                raise TimeoutError("my limit")

        with kvs.connect(self.silent_url, timeout="1h") as client:
            self.every_20_ms(limit)
            self.assertRaisesRegex(TimeoutError, "my limit", client.tables)

    def test_the_timeout_covers_a_name_look_up(self) -> None:
        never = threading.Event()
        self.addCleanup(never.set)
        self.patch(socket, "getaddrinfo", lambda *_, **__: never.wait() and [])
        with kvs.connect("http://kvs.invalid:1", timeout=0.2) as client:
            self.assertRaises(kvs.Unavailable, client.tables)
        other = kvs.asyncio.connect("http://kvs.invalid:1", timeout=0.2)
        self.assertRaises(kvs.Unavailable, asyncio.run, other.tables())

    def test_every_address_of_a_name_is_tried(self) -> None:
        port = int(URL.rpartition(":")[2])
        deaf = socket.create_server(("127.0.0.2", port), backlog=0)
        self.addCleanup(deaf.close)
        self.addCleanup(socket.create_connection(deaf.getsockname()).close)
        found = [(socket.AF_INET, 0, 0, "", (f"127.0.0.{n}", port)) for n in (2, 1)]
        self.patch(socket, "getaddrinfo", lambda *_, **__: found)

        async def with_asyncio() -> None:
            async with kvs.asyncio.connect(url, timeout="2m", try_timeout=1) as client:
                await client.tables()

        url = f"http://localhost:{port}"
        with kvs.connect(url, timeout="2m", try_timeout=1) as client:
            client.tables()
        asyncio.run(with_asyncio())

    def test_a_connection_that_was_idle_for_long_is_not_used(self) -> None:
        self.table.get("k")
        self.patch(_pool, "IDLE_SECONDS_MAX", -1)
        self.patch(socket, "socket", unittest.mock.Mock(wraps=socket.socket))
        self.table.get("k")
        socket.socket.assert_called()

    def test_an_interrupted_thread_leaves_its_shared_request_to_the_others(
        self,
    ) -> None:
        """The first thread is interrupted when the request has been applied."""
        parse = _batch.BatchRequest._parse
        interrupted = []

        def gather(sharing: Any, state: Any, group: Any) -> None:
            while len(group.writes) < 3:
                threading.Event().wait(0.001)
            state.open = None

        def parse_or_interrupt(request: Any, reply: Any) -> Any:
            if not interrupted:
                interrupted.append(True)
                raise SystemExit  # ends this thread silently
            return parse(request, reply)

        def add() -> None:
            sums.append(self.table.add("shared"))

        before = self.table.add("shared", 0)
        self.patch(_share, "ALONE_MAX", 0)
        self.patch(_share.ThreadSharing, "_gather", gather)
        self.patch(_batch.BatchRequest, "_parse", parse_or_interrupt)
        sums: list[int] = []
        threads = [threading.Thread(target=add) for _ in range(3)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(len(sums), 2)
        self.assertEqual(self.table.get("shared").value, before + 3)

    def test_a_lock_is_lost_while_the_machine_sleeps(self) -> None:
        awake = _lock._now
        with self.assertRaises(kvs.LockLost), self.table.lock(
            "sleep", ttl="1h"
        ) as lock:
            self.patch(_lock, "_now", lambda: awake() + 3600)
            self.assertEqual(lock.left, 0)
        self.assertIsNone(self.table.get("sleep"))

    def test_an_update_keeps_the_content_type_only_if_it_suits_the_value(self) -> None:
        for old, kind, new, new_kind in (
            ({"a": 1}, "application/ld+json", [2], "application/ld+json"),
            ('"a"', "application/json", "b", "application/json"),
            (b"a", "image/png", b"b", "image/png"),
            ("a", "text/html", {"b": 1}, "application/json"),
        ):
            self.table.put("typed", old, content_type=kind)
            self.table.update("typed", lambda _: new)
            item = self.table.get("typed")
            self.assertEqual((item.value, item.content_type), (new, new_kind))


class Documents(unittest.TestCase):
    def setUp(self):
        self.client = kvs.connect(URL)
        self.addCleanup(self.client.close)
        self.client.create_table("desk", partitions=2)
        self.addCleanup(self.client.delete_table, "desk")
        self.desk = self.client.table("desk")

    def test_a_help_desk_pages_through_more_than_one_response_holds(self):
        desk, lowest, cursor, titles = self.desk, 1, None, []
        batch = desk.within("org7").batch()
        for i in range(2400):
            ticket = {"tenant": "org7", "assignee": "u3", "status": "open"}
            batch.put(f"t{i}", dict(ticket, created=i, priority=i % 2, title=i))
        batch.run()
        desk.add_index(
            "inbox",
            "$.tenant,$.assignee,$.status,$.created:string,string,string,number",
        )
        org = desk.within("org7")
        mine = ("org7", "u3", "open")
        for limit in (20, 1100, 1100):
            page = org.page(
                "inbox",
                eq=mine,
                descending=True,
                select="$.title",
                limit=limit,
                cursor=cursor,
                where=kvs.where("@.priority >= {}", lowest),
            )
            titles.append([item.value["title"] for item in page.items])
            cursor = page.next
        self.assertEqual([len(some) for some in titles], [20, 1100, 80])
        self.assertEqual(sum(titles, []), list(range(2399, 0, -2)))
        self.assertEqual((cursor, org.count("inbox", eq=mine)), (None, 2400))

    def test_a_failed_patch_has_a_class_and_a_result_has_its_keys(self):
        mine = self.desk.within("mine")
        mine.put("k", {"n": 2**62})
        item = mine.patch("k", [kvs.increment("/n")], select="$")
        self.assertEqual(
            (item.key, item.partition_key, item.value),
            ("k", "mine", {"n": 2**62 + 1}),
        )
        self.assertRaises(kvs.PatchFailed, mine.patch, "k", kvs.increment("/n/b"))

    def test_an_operator_is_never_stored(self) -> None:
        desk, more = self.desk, kvs.increment("/n")
        desk.put("k", {"n": 41})
        for call in (
            lambda: desk.patch("k", {"s": "hot", "n": more}),
            lambda: desk.patch("k", more[0]),
            lambda: desk.patch("k", [{"op": "add", "path": "/n", "value": more}]),
            lambda: desk.batch().patch("k", {"a": {"n": more}}).run(),
            lambda: desk.put("k", more),
            lambda: desk.update("k", lambda _: {"n": (*more,)}),
        ):
            self.assertRaisesRegex(kvs.InvalidRequest, "stored as data", call)
        desk.patch("k", more + more)
        self.assertEqual(desk.get("k").value, {"n": 43})
        desk.put("k", {"log": json.loads(json.dumps(more))})

    def test_numbers_keep_their_text(self) -> None:
        desk, x, y = self.desk, "1.00000000000000000001", "1.00000000000000000002"

        def updated(old: str, change: Callable[[Any], Any]) -> str:
            desk.put("k", old, content_type="application/json")
            desk.update("k", lambda item: change(item.value))
            return desk.get("k").data.decode()

        def copied(value: Any) -> Any:
            return json.loads(json.dumps(value))

        odd = f'"a":{x},"json":[1.10,1e999,1E3],"s":"\\",\\"json\\":1.0"'
        self.assertEqual(
            updated(f'{{{odd},"n":2.50}}', lambda v: {**v, "n": 1.0}),
            f'{{{odd},"n":1.0}}',
        )
        for item in (
            desk.page(select="$").items[0],
            desk.batch().get("k", select="$").run()[0],
        ):
            self.assertEqual(item.data.decode(), f'{{{odd},"n":1.0}}')
        self.assertEqual(updated(f"[{x},{y}]", lambda v: v[::-1]), f"[{y},{x}]")
        self.assertEqual(updated(f"[{x}]", copied), f"[{x}]")
        self.assertRaises(kvs.InvalidRequest, updated, f"[{x},{y}]", copied)

    def test_a_lock_is_renewed_within_its_partition_key(self):
        mine = self.desk.within("mine")
        with mine.lock("l", ttl="3s"):
            first = mine.get("l").version
            self.assertIsNotNone(mine.wait("l", first))

    def test_what_could_be_misread_is_refused(self):
        desk, mine = self.desk, self.desk.within("mine")
        for call in (
            lambda: kvs.where("@.a == {}"),
            lambda: kvs.where("@.a == {}", ["a"]),
            lambda: kvs.where("@.a == {}", float("nan")),
            lambda: desk.delete("k", where=False),
            lambda: desk.patch("k", '{"a": 1}'),
            lambda: desk.page("i", eq=()),
            lambda: desk.count("i", eq=("a", None)),
            lambda: desk.page(limit=0),
            lambda: mine.get("k", partition_key="yours"),
            lambda: mine.count(partition_key="yours"),
            lambda: desk.page("i", any_of=[]),
            lambda: desk.page("i", any_of="open"),
            lambda: desk.page(cursor="a", before="b"),
            desk.stats,
        ):
            self.assertRaises(kvs.InvalidRequest, call)


class Transactions(unittest.TestCase):
    def setUp(self):
        self.client = kvs.connect(URL)
        self.addCleanup(self.client.close)
        self.client.create_table("ledger", if_absent=True, partitions=4)
        self.table = self.client.table("ledger").within(self.id())
        other = self.enterContext(kvs.connect(URL))
        self.outside = other.table("ledger").within(self.id())

    def test_a_caught_conflict_still_counts(self):
        seen = []

        def work(tx):
            tx.get(self.table, "a")
            if not seen:
                self.outside.put("a", 1)
            seen.append(tx)
            with contextlib.suppress(kvs.Error):
                tx.get(self.table, "b")
            tx.put(self.table, "b", len(seen))

        self.client.transaction(work)
        self.assertEqual(self.table.get("b").value, 2)
        with self.assertRaisesRegex(kvs.InvalidRequest, "has ended"):
            seen[1].put(self.table, "b", 3)

    def test_a_changed_value_does_not_change_what_was_read(self):
        def work(tx):
            tx.get(self.table, "a").value.append(2)
            return tx.get(self.table, "a").value

        self.table.put("a", [1])
        self.assertEqual(self.client.transaction(work), [1])

    def test_a_function_that_always_meets_new_conflicts_ends(self):
        def work(tx):
            key = os.urandom(8).hex()
            tx.get(self.table, key)
            self.outside.put(key, 1)
            tx.put(self.table, key, 2)

        with self.assertRaises((kvs.Conflict, kvs.Unavailable, kvs.OutcomeUnknown)):
            self.client.transaction(work, timeout=0.2)

    def test_an_async_function_is_refused(self):
        async def work(tx):
            tx.put(self.table, "a", 1)

        with self.assertRaisesRegex(TypeError, "kvs.asyncio"):
            self.client.transaction(work)

    def test_concurrent_gets_see_one_moment(self):
        async def main():
            async with kvs.asyncio.connect(URL) as client:
                table = client.table("ledger")

                async def move(tx):
                    a, b = await asyncio.gather(*(tx.get(table, k) for k in "ab"))
                    self.assertEqual(a.value + b.value, 0)
                    tx.put(table, "a", a.value - 1).put(table, "b", b.value + 1)

                await client.operations().put(table, "a", 0).put(table, "b", 0).commit()
                await asyncio.gather(*(client.transaction(move) for _ in range(20)))
                return (await table.get("b")).value

        self.assertEqual(asyncio.run(main()), 20)

    def with_asyncio(self, test):
        async def main():
            async with kvs.asyncio.connect(URL) as client:
                await test(client, client.table("ledger").within(self.id()))

        asyncio.run(main())

    def test_functions_take_turns_and_one_without_a_turn_does_not_begin(self):
        async def test(client, table):
            begun, is_open = [], asyncio.Event()

            async def work(number, tx):
                begun.append(number)
                await is_open.wait()

            def call(number, timeout):
                return client.transaction(lambda tx: work(number, tx), timeout=timeout)

            calls = asyncio.gather(*(call(n, "1h") for n in range(70)))
            await table.put("a", 1)
            with self.assertRaises(kvs.Unavailable) as caught:
                await call("late", 0.01)
            self.assertEqual((caught.exception.code, len(begun)), ("busy", 64))
            is_open.set()
            await calls
            self.assertEqual(begun, list(range(70)))

        self.with_asyncio(test)

    def test_a_cancelled_function_releases_its_items(self):
        async def test(client, table):
            runs, is_reserved = [], asyncio.Event()

            async def work(tx):
                runs.append(await tx.get(table, "a"))
                if len(runs) == 2:
                    is_reserved.set()
                    await asyncio.Event().wait()
                self.outside.put("a", 1)
                tx.put(table, "a", 2)

            call = asyncio.ensure_future(client.transaction(work))
            await is_reserved.wait()
            send = _commit.Commit.send
            with unittest.mock.patch.object(
                _commit.Commit, "send", autospec=True, side_effect=send
            ) as spy:
                call.cancel()
                await asyncio.wait([call])
            (release,), _ = spy.call_args
            self.assertTrue(call.cancelled() and release.reservation)
            self.assertEqual([step.operation.kind for step in release.steps], ["check"])

        self.with_asyncio(test)

    def test_a_function_that_leaves_a_call_behind_writes_nothing(self):
        async def test(client, table):
            left = []

            async def take(tx):
                await tx.get(table, "stock")
                tx.put(table, "stock", 4)

            for leave in (
                lambda tx: asyncio.ensure_future(take(tx)),
                lambda tx: tx.get(table, "stock"),
            ):

                async def work(tx):
                    left.append(leave(tx.put(table, "order", 1)))

                with self.assertRaisesRegex(kvs.InvalidRequest, "still running"):
                    await client.transaction(work)
            await asyncio.gather(*left, return_exceptions=True)
            self.assertEqual(await table.count(), 0)

        self.with_asyncio(test)


class Readme(unittest.TestCase):
    @needs_pydantic
    def test_says_what_works(self):
        text = (HERE / "../../sdk/python/README.md").read_text()
        known, said = {"__name__": "__main__"}, io.StringIO()
        for code in re.findall(r"^```python\n(.*?)^```", text, re.M | re.S):
            with contextlib.redirect_stdout(said):
                exec(code.replace("http://127.0.0.1:9200", URL), known)
        self.assertRegex(
            said.getvalue(),
            r"10 \d+-\d+ \d{4}-.*\n42 10 .*\n"
            r"\[{'title': 'Printer'}\] None 1\n1 \d+-\d+\n"
            r"2 2\n\['t1'\] \['enter'\]\n"
            r"Order\(customer='eve', total=Decimal\('0.20'\)\)\n"
            r"mail\n\['43'\]\nput 45\nTrue\n",
        )
        known["client"].close()

    @unittest.skipUnless(importlib.util.find_spec("flask"), "needs Flask")
    def test_sessions(self):
        code = (HERE / "../../sdk/python/examples/sessions.py").read_text()
        known = {"__name__": "__main__"}
        exec(code.replace("http://127.0.0.1:9200", URL), known)
        browser = known["app"].test_client()
        self.assertIn("Log in", browser.get("/").text)
        browser.post("/login")
        self.assertEqual(
            [browser.get("/").text for _ in range(2)], ["visit 1", "visit 2"]
        )
        self.assertIn("Log in", browser.post("/logout", follow_redirects=True).text)
        known["client"].close()


class Asyncio(unittest.TestCase):
    def test_many_at_once_in_several_loops(self):
        client = kvs.asyncio.connect(URL)
        warnings.simplefilter(
            "ignore", ResourceWarning
        )  # of the first loop's connections

        async def work():
            await client.create_table("asyncio", if_absent=True)
            table = client.table("asyncio")
            before = await table.add("n", 0)
            await asyncio.gather(*(table.add("n") for _ in range(300)))
            return await table.add("n", 0) - before

        self.assertEqual([asyncio.run(work()), asyncio.run(work())], [300, 300])
        asyncio.run(client.close())

    def test_writes_of_one_turn_go_together(self):
        def requests():
            text = urllib.request.urlopen(URL + "/metrics").read().decode()
            return sum(
                int(n)
                for n in re.findall(
                    r'seconds_count\{method="items.(?:put|delete|batch)"\} (\d+)', text
                )
            )

        async def work():
            async with kvs.asyncio.connect(URL) as client:
                await client.create_table("asyncio", if_absent=True)
                table = client.table("asyncio")
                await table.put("w1", "before")
                before = requests()
                cancelled = asyncio.ensure_future(table.put("w2", "x"))
                writes = [table.put(f"w{i}", str(i)) for i in range(64)]
                wrong = [table.put("w1", "x", if_version="1-1"), table.put("", "x")]
                asyncio.get_running_loop().call_soon(cancelled.cancel)
                *versions, unmet, invalid = await asyncio.gather(
                    *writes, *wrong, return_exceptions=True
                )
                self.assertTrue(all(isinstance(v, str) for v in versions), versions)
                self.assertIsInstance(unmet, kvs.ConditionFailed)
                self.assertIsInstance(invalid, kvs.InvalidRequest)
                self.assertEqual((await table.get("w63")).value, "63")
                both = await asyncio.gather(table.delete("w1"), table.delete("w1"))
                self.assertEqual(both, [True, False])
                self.assertLess(requests() - before, 12)

        asyncio.run(work())

    def test_writes_that_shared_a_request_are_repeated_one_by_one(self):
        lost = [True]

        async def pass_on(reader, writer):
            there, to = await asyncio.open_connection(
                *URL.partition("//")[2].split(":")
            )

            async def copy(source, sink, is_answer):
                while data := await source.read(65536):
                    if is_answer and lost[0] and batches:
                        break
                    batches.extend([1] * (b"/batch" in data))
                    sink.write(data)
                sink.close()

            batches = []
            with contextlib.suppress(asyncio.CancelledError):  # the loop ends
                await asyncio.gather(copy(reader, to, False), copy(there, writer, True))

        async def work():
            server = await asyncio.start_server(pass_on, "127.0.0.1", 0)
            port = server.sockets[0].getsockname()[1]
            async with kvs.asyncio.connect(
                f"http://127.0.0.1:{port}", timeout=4
            ) as client:
                await client.create_table("asyncio", if_absent=True)
                table = client.table("asyncio")
                await table.delete("twice")
                first = await asyncio.gather(
                    table.add("twice", 1), table.add("twice", 2), return_exceptions=True
                )
                lost[0] = False
                for by, error in enumerate(first, 1):
                    self.assertIsInstance(error, kvs.OutcomeUnknown)
                    await table.add("twice", by, idempotency_key=error.idempotency_key)
                self.assertEqual(await table.add("twice", 0), 3)
            server.close()

        asyncio.run(work())

    def test_a_cancelled_write_is_not_sent_with_later_ones(self):
        async def work():
            async with kvs.asyncio.connect(URL) as client:
                await client.create_table("asyncio", if_absent=True)
                table = client.table("asyncio")
                await table.delete("cancelled")
                write = asyncio.ensure_future(table.put("cancelled", "x"))
                await asyncio.sleep(0)
                write.cancel()
                await asyncio.gather(write, return_exceptions=True)
                await table.put("later", "x")
                self.assertIsNone(await table.get("cancelled"))

        asyncio.run(work())

    def test_long_polls_do_not_hold_up_other_calls(self):
        async def work():
            async with kvs.asyncio.connect(URL) as client:
                await client.create_table("asyncio", if_absent=True)
                table = client.table("asyncio")
                keys = [f"awaited{i}" for i in range(100)]
                await asyncio.gather(*(table.delete(key) for key in keys))
                waits = [asyncio.ensure_future(table.wait(key)) for key in keys]
                await asyncio.gather(*(table.put(key, "x") for key in keys))
                self.assertEqual(
                    [item.key for item in await asyncio.gather(*waits)], keys
                )

        asyncio.run(work())

    def test_a_cancelled_call_leaves_the_others_alone(self):
        async def work():
            async with kvs.asyncio.connect(URL) as client:
                await client.create_table("asyncio", if_absent=True)
                table = client.table("asyncio")
                for i in range(50):
                    await table.put(str(i), i)
                    task = asyncio.ensure_future(table.get(str(i - 1)))
                    await asyncio.sleep(0)
                    task.cancel()
                    self.assertEqual((await table.get(str(i))).value, i)

        asyncio.run(work())


if __name__ == "__main__":
    unittest.main()
