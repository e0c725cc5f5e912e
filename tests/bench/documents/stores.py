# SPDX-License-Identifier: MIT
"""The same calls for kvs, MongoDB and PostgreSQL, each through its usual driver."""
from __future__ import annotations

import os
import socket
import subprocess
import time
from contextlib import ExitStack
from typing import Any

import kvs
import psycopg
import pymongo
from psycopg.types.json import Jsonb

Order = dict[str, Any]
NOBODY = 65534


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as s:
        return int(s.getsockname()[1])


def spawn(stack: ExitStack, command: list[str], **options: Any) -> int:
    quiet = subprocess.DEVNULL
    process = subprocess.Popen(command, stdout=quiet, stderr=quiet, **options)
    stack.callback(process.wait)
    stack.callback(process.terminate)
    return process.pid


class Kvs:
    def __init__(self, stack: ExitStack, pid: int, url: str) -> None:
        client = stack.enter_context(kvs.connect(url, timeout=120))
        client.create_table("orders")
        self.pid, self.t = pid, client.table("orders")
        self.t.add_index("inbox", "$.owner,$.created:string,number")
        self.t.add_index("cents", "$.cents:number")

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


class Mongo:
    def __init__(self, stack: ExitStack, programs: str, folder: str) -> None:
        port = free_port()
        os.mkdir(folder)
        command = [programs + "/mongod", "--dbpath", folder, "--nounixsocket"]
        self.pid = spawn(stack, command + ["--bind_ip=127.0.0.1", f"--port={port}"])
        url = f"mongodb://127.0.0.1:{port}/?journal=true"
        self.client: Any = stack.enter_context(pymongo.MongoClient(url))
        self.t = self.client.bench.orders
        self.t.create_index(["owner", "created"])
        self.t.create_index("cents")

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


class Postgres:
    """It holds all data in memory, and uses one process for a query."""

    def __init__(self, stack: ExitStack, programs: str, folder: str) -> None:
        port, options = free_port(), dict[str, Any](cwd=folder)
        os.mkdir(folder, 0o700)
        if os.geteuid() == 0:  # which PostgreSQL refuses
            os.chmod(os.path.dirname(folder), 0o711)
            os.chown(folder, NOBODY, NOBODY)
            options |= {"user": NOBODY, "group": NOBODY}
        create = [
            programs + "/initdb",
            "-D.",
            "-Ubench",
            "-Atrust",
            "-EUTF8",
            "--locale=C",
        ]
        subprocess.run(create, check=True, capture_output=True, **options)
        settings = "shared_buffers=1GB jit=off max_parallel_workers_per_gather=0 random_page_cost=1.1"
        command = [programs + "/postgres", "-D.", "-h127.0.0.1", f"-p{port}", "-k", ""]
        self.pid = spawn(
            stack, command + ["--" + s for s in settings.split()], **options
        )
        url = f"postgresql://bench@127.0.0.1:{port}/postgres"
        while subprocess.run([programs + "/pg_isready", "-qd", url]).returncode != 0:
            os.kill(self.pid, 0)
            time.sleep(0.1)
        self.db: Any = stack.enter_context(psycopg.connect(url, autocommit=True))
        self.db.execute("CREATE TABLE t (id text PRIMARY KEY, v jsonb)")
        self.db.execute("CREATE INDEX ON t ((v->>'owner'), ((v->'created')::bigint))")
        self.db.execute("CREATE INDEX ON t (((v->'cents')::int))")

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
