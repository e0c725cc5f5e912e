# SPDX-License-Identifier: MIT
"""The same calls for kvs, MongoDB and PostgreSQL, each through its usual driver."""
from __future__ import annotations

from contextlib import ExitStack
from typing import Any, Iterator

import kvs
import psycopg
import pymongo
from psycopg.types.json import Jsonb
from servers import Servers

Order = dict[str, Any]
Transfer = tuple[str, str, int]  # the keys of two orders, and a number of cents


def transferred(payer: Order, payee: Order, cents: int) -> list[Order]:
    return [
        payer | {"cents": payer["cents"] - cents},
        payee | {"cents": payee["cents"] + cents},
    ]


class Kvs:
    def __init__(self, stack: ExitStack, servers: Servers) -> None:
        self.client = stack.enter_context(kvs.connect(servers.url, timeout=120))
        self.servers = servers
        self.t, self.users = self.client.table("orders"), self.client.table("users")

    def create(self) -> None:
        for name in "orders", "users":
            self.client.create_table(name, replication_factor=len(self.servers.pids))
        self.t.add_index("inbox", "$.owner,$.created:string,number")
        self.t.add_index("cents", "$.cents:number")
        self.users.add_index("mail", "$.mail", unique="table")

    def catch_up(self) -> None:
        """A write is acknowledged only when all replicas have applied it."""

    def settle(self) -> None:
        pass

    def get(self, key: str) -> Any:
        return self.t.get(key).value

    def get_many(self, keys: list[str]) -> Any:
        batch = self.t.batch()
        for key in keys:
            batch.get(key)
        return [item.value for item in batch.run()]

    def put_many(self, orders: list[Order]) -> None:
        batch = self.t.batch()
        for order in orders:
            batch.put(order["_id"], order)
        batch.run()

    def increment(self, key: str) -> None:
        self.t.patch(key, {"edits": kvs.increment(1)})

    def newest(self, owner: str) -> Any:
        page = self.t.page("inbox", eq=owner, descending=True, limit=20)
        return [item.value for item in page.items]

    def in_city(self, city: str) -> Any:
        return [i.value for i in self.t.list(where=kvs.where("@.to.city == {}", city))]

    def heavy(self, grams: int) -> Any:
        return [i.value for i in self.t.list(where=kvs.where("@.grams > {}", grams))]

    def count(self, cents: int) -> Any:
        return self.t.count("cents", start=cents)

    def total(self, owner: str) -> Any:
        return int(self.t.stats("inbox", eq=owner, of="$.cents").sum)

    def put(self, order: Order) -> None:
        self.t.put(order["_id"], order)

    def register(self, user: Order) -> bool:
        """Returns whether the mail address was free."""
        try:
            self.users.put(user["_id"], user)
        except kvs.Duplicate:
            return False
        return True

    def count_heavy(self, grams: int) -> Any:
        return self.t.count(where=kvs.where("@.grams > {}", grams))

    def totals(self, member: str) -> Any:
        groups = self.t.stats(of="$." + member, group_by="$.owner")
        return {owner: int(stats.sum) for owner, stats in groups.items()}

    def noted(self, pattern: str) -> Any:
        where = kvs.where("search(@.note, {})", pattern)
        return [item.value for item in self.t.list(where=where)]

    def transfer(self, transfer: Transfer) -> None:
        *keys, cents = transfer

        def move(tx: Any) -> None:
            payer, payee = tx.get_many([(self.t, key) for key in keys])
            for order in transferred(payer.value, payee.value, cents):
                tx.put(self.t, order["_id"], order)

        self.client.transaction(move)

    def total_of(self, keys: list[str]) -> Any:
        return self.client.transaction(
            lambda tx: sum(tx.get(self.t, key).value["cents"] for key in keys)
        )

    def changes(self, owner: str) -> Iterator[Order]:
        snapshots = self.t.live("inbox", eq=owner)
        next(snapshots)
        return (change.item.value for now in snapshots for change in now.changes)


class Mongo:
    def __init__(self, stack: ExitStack, servers: Servers) -> None:
        self.client: Any = stack.enter_context(pymongo.MongoClient(servers.url))
        self.servers = servers
        self.t, self.users = self.client.bench.orders, self.client.bench.users

    def create(self) -> None:
        self.t.create_index(["owner", "created"])
        self.t.create_index("cents")
        self.users.create_index("mail", unique=True)

    def catch_up(self) -> None:
        if len(self.servers.pids) > 1:
            everywhere = pymongo.WriteConcern(w=len(self.servers.pids))
            marks = self.client.bench.marks.with_options(write_concern=everywhere)
            marks.insert_one({})

    def settle(self) -> None:
        self.client.admin.command("fsync")

    def get(self, key: str) -> Any:
        return self.t.find_one(key)

    def get_many(self, keys: list[str]) -> Any:
        return list(self.t.find({"_id": {"$in": keys}}))

    def put_many(self, orders: list[Order]) -> None:
        self.t.insert_many(orders, ordered=False)

    def increment(self, key: str) -> None:
        self.t.update_one({"_id": key}, {"$inc": {"edits": 1}})

    def newest(self, owner: str) -> Any:
        return list(self.t.find({"owner": owner}).sort("created", -1).limit(20))

    def in_city(self, city: str) -> Any:
        return list(self.t.find({"to.city": city}))

    def heavy(self, grams: int) -> Any:
        return list(self.t.find({"grams": {"$gt": grams}}))

    def count(self, cents: int) -> Any:
        return self.t.count_documents({"cents": {"$gte": cents}})

    def total(self, owner: str) -> Any:
        group = {"$group": {"_id": None, "sum": {"$sum": "$cents"}}}
        return next(self.t.aggregate([{"$match": {"owner": owner}}, group]))["sum"]

    def put(self, order: Order) -> None:
        self.t.insert_one(order)

    def register(self, user: Order) -> bool:
        try:
            self.users.insert_one(user)
        except pymongo.errors.DuplicateKeyError:
            return False
        return True

    def count_heavy(self, grams: int) -> Any:
        return self.t.count_documents({"grams": {"$gt": grams}})

    def totals(self, member: str) -> Any:
        group = {"$group": {"_id": "$owner", "sum": {"$sum": "$" + member}}}
        return {row["_id"]: row["sum"] for row in self.t.aggregate([group])}

    def noted(self, pattern: str) -> Any:
        return list(self.t.find({"note": {"$regex": pattern}}))

    def transfer(self, transfer: Transfer) -> None:
        *keys, cents = transfer

        def move(session: Any) -> None:
            rows = self.t.find({"_id": {"$in": keys}}, session=session)
            found = {order["_id"]: order for order in rows}
            orders = transferred(found[keys[0]], found[keys[1]], cents)
            writes = [pymongo.ReplaceOne({"_id": o["_id"]}, o) for o in orders]
            self.t.bulk_write(writes, session=session)

        with self.client.start_session() as session:
            session.with_transaction(move)

    def total_of(self, keys: list[str]) -> Any:
        with self.client.start_session() as session:
            return session.with_transaction(
                lambda s: sum(self.t.find_one(key, session=s)["cents"] for key in keys)
            )

    def changes(self, owner: str) -> Iterator[Order]:
        stream = self.t.watch([{"$match": {"fullDocument.owner": owner}}])
        return (change["fullDocument"] for change in stream)


class Postgres:
    """It has no `changes`, because NOTIFY cannot be resumed after a failure."""

    def __init__(self, stack: ExitStack, servers: Servers) -> None:
        self.db: Any = stack.enter_context(
            psycopg.connect(servers.url, autocommit=True)
        )
        self.servers = servers

    def create(self) -> None:
        self.db.execute("CREATE TABLE t (id text PRIMARY KEY, v jsonb)")
        self.db.execute("CREATE INDEX ON t ((v->>'owner'), ((v->'created')::bigint))")
        self.db.execute("CREATE INDEX ON t (((v->'cents')::int))")
        self.db.execute("CREATE TABLE users (id text PRIMARY KEY, v jsonb)")
        self.db.execute("CREATE UNIQUE INDEX ON users ((v->>'mail'))")

    def catch_up(self) -> None:
        if len(self.servers.pids) > 1:
            with self.db.transaction():
                self.db.execute("SET LOCAL synchronous_commit = remote_apply")
                self.db.execute("SELECT pg_logical_emit_message(true, 'bench', '')")

    def column(self, statement: str, *arguments: Any) -> list[Any]:
        return [row[0] for row in self.db.execute(statement, arguments)]

    def settle(self) -> None:
        self.db.execute("VACUUM ANALYZE")
        self.db.execute("CHECKPOINT")

    def get(self, key: str) -> Any:
        return self.column("SELECT v FROM t WHERE id = %s", key)[0]

    def get_many(self, keys: list[str]) -> Any:
        return self.column("SELECT v FROM t WHERE id = ANY(%s)", keys)

    def put_many(self, orders: list[Order]) -> None:
        insert = "INSERT INTO t SELECT o->>'_id', o FROM jsonb_array_elements(%s) o"
        self.db.execute(insert, [Jsonb(orders)])

    def increment(self, key: str) -> None:
        edits = "to_jsonb((v->'edits')::int + 1)"
        self.db.execute(f"UPDATE t SET v['edits'] = {edits} WHERE id = %s", [key])

    def newest(self, owner: str) -> Any:
        order = "ORDER BY (v->'created')::bigint DESC LIMIT 20"
        return self.column(f"SELECT v FROM t WHERE v->>'owner' = %s {order}", owner)

    def in_city(self, city: str) -> Any:
        return self.column("SELECT v FROM t WHERE v->'to'->>'city' = %s", city)

    def heavy(self, grams: int) -> Any:
        return self.column("SELECT v FROM t WHERE (v->'grams')::int > %s", grams)

    def count(self, cents: int) -> Any:
        return self.column(
            "SELECT count(*) FROM t WHERE (v->'cents')::int >= %s", cents
        )[0]

    def total(self, owner: str) -> Any:
        return self.column(
            "SELECT sum((v->'cents')::int) FROM t WHERE v->>'owner' = %s", owner
        )[0]

    def put(self, order: Order) -> None:
        self.db.execute("INSERT INTO t VALUES (%s, %s)", [order["_id"], Jsonb(order)])

    def register(self, user: Order) -> bool:
        insert = "INSERT INTO users VALUES (%s, %s)"
        try:
            self.db.execute(insert, [user["_id"], Jsonb(user)])
        except psycopg.errors.UniqueViolation:
            return False
        return True

    def count_heavy(self, grams: int) -> Any:
        count = "SELECT count(*) FROM t WHERE (v->'grams')::int > %s"
        return self.column(count, grams)[0]

    def totals(self, member: str) -> Any:
        sums = f"SELECT v->>'owner', sum((v->'{member}')::int) FROM t GROUP BY 1"
        return dict(self.db.execute(sums).fetchall())

    def noted(self, pattern: str) -> Any:
        return self.column("SELECT v FROM t WHERE v->>'note' ~ %s", pattern)

    def transfer(self, transfer: Transfer) -> None:
        *keys, cents = transfer
        lock = "SELECT id, v FROM t WHERE id = ANY(%s) ORDER BY id FOR UPDATE"
        update = "UPDATE t SET v = o FROM jsonb_array_elements(%s) o"
        with self.db.transaction():
            found = dict(self.db.execute(lock, [keys]).fetchall())
            orders = transferred(found[keys[0]], found[keys[1]], cents)
            self.db.execute(
                update + " WHERE id = ANY(%s) AND id = o->>'_id'", [Jsonb(orders), keys]
            )

    def total_of(self, keys: list[str]) -> Any:
        with self.db.transaction():
            self.db.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            return sum(self.get(key)["cents"] for key in keys)
