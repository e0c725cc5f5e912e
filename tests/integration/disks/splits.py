#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""What an operator does to give a table more partitions. The simulator checks what clients see meanwhile.

    splits.py SOURCE_DIR BUILD_DIR [NAME..]"""
import http.client
import json
import os
import subprocess

from servers import Cluster, filled, kill, kvsctl, run_tests, until

TABLE, RATE = "/v1/tables/t", "--replica-move-bytes-per-second"


def says(server, status, text, *words):
    got, said = server.ctl("tables", "change", "t", *words)
    assert (got == 0) == (status == 0) and text in " ".join(said.split()), f"{words}: {got} {said}"
    return said


def refused(server, body, status, text):
    got, problem = server.ask("PATCH", TABLE, body)
    assert got == status and text in problem["detail"], f"{body}: {got} {problem}"


def grow(c, count, size):
    for _ in range(count):
        c.writes += 1
        c.any().must("PUT", f"{TABLE}/items/large{c.writes}", "x" * size)


def shrink(c):
    for item in c.any().must("GET", TABLE + "/items?prefix=large&values=false&limit=1000")["items"]:
        c.any().must("DELETE", f"{TABLE}/items/{item['key']}", also=[404])


def refusals():
    with Cluster(1, "plugins.service.storage.memory_limit=32MiB") as c:
        (a,) = filled(c, "t")
        says(a, 1, "--confirm t", "--partitions", "2")
        says(a, 1, "need --partitions", "--dry-run")
        says(a, 1, "cannot be combined", "--partitions", "2", "--ttl", "1h")
        refused(a, {"partitions": 9}, 400, "2 to 8 times")
        refused(a, {"partitions": 2, "servers": ["z"]}, 400, "'z' is not an active storage server")
        c.create("redis-0")
        assert "needs slots" in a.ask("PATCH", "/v1/tables/redis-0", {"partitions": 2})[1]["detail"]
        grow(c, 24, 500_000)
        until("the advice", lambda: [s["command"] for s in a.must("GET", "/v1/cluster")["suggestions"] if s["code"] == "partition_large"]
              == ["kvsctl tables change t --partitions 2 --dry-run"])
        grow(c, 12, 500_000)
        until("the lack of room", lambda: a.ask("PATCH", TABLE + "?dry_run=true", {"partitions": 2})[0] == 409)
        refused(a, {"partitions": 2}, 409, "room for a second copy")
        shrink(c)
        until("room", lambda: a.ask("PATCH", TABLE + "?dry_run=true", {"partitions": 2})[0] == 200)
        says(a, 0, "", "--partitions", "4", "--confirm", "t")
        refused(a, {"partitions": 2}, 400, "cannot be lowered")
        c.wait_whole()


def count(server, table):
    return sum(p["replica_status"][0]["items"] for p in server.must("GET", f"/v1/tables/{table}/partitions")["partitions"])


def fill(server, table, keys, size=10_000, **more):
    keys = list(keys)
    for at in range(0, len(keys), 100):
        server.must("POST", f"/v1/tables/{table}/batch", [{"op": "put", "key": str(key), "value": "x" * size} | more for key in keys[at:at + 100]])


def advice(server):
    return {s["code"]: s["text"] for s in server.must("GET", "/v1/cluster")["suggestions"]}


def metric(server, name, table=""):
    lines = metrics_of(server).splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(name) and (not table or f'"{table}"' in line))


def metrics_of(server):
    connection = http.client.HTTPConnection("127.0.0.1", server.port)
    connection.request("GET", "/metrics")
    text = connection.getresponse().read().decode()
    connection.close()
    return text


def changes_after(server, cursor):
    found = []
    while (page := server.must("GET", f"{TABLE}/changes?values=false&after={cursor}", also=(410,)))["changes"]:
        cursor, found = page["next"], found + [(change["key"], change["version"]) for change in page["changes"]]
    return sorted(found)


def inherited_history():
    """Two splits write none of it again. It outlasts a restart, and a new replica gets it."""
    with Cluster(3) as c:
        c.create("t", partitions=2, replication_factor=2, compression="none")
        a = c.any()
        cursor = a.must("GET", TABLE + "/changes")["next"]
        for _ in range(30):
            fill(a, "t", range(20))
        until("all changes", lambda: len(changes_after(a, cursor)) == 600)
        expected = changes_after(a, cursor)
        kvsctl(a, "tables", "change", "t", "--replication-factor", "3")
        until("all replicas in sync", lambda: all(len(p["isr"]) == 3 for p in a.must("GET", TABLE + "/partitions")["partitions"]))
        written = [metric(s, "kvs_wal_write_bytes_total") for s in c.servers]
        for count in "6", "12":
            kvsctl(a, "tables", "change", "t", "--partitions", count)
        assert all(0 < before <= metric(s, "kvs_wal_write_bytes_total") < before + 1e6 for s, before in zip(c.servers, written))
        kill(*c.servers)
        for s in c.servers:
            s.start()
        for s in c.servers:
            until("the changes after a restart", lambda: changes_after(s, cursor) == expected)
        for factor in "2", "3":
            kvsctl(a, "tables", "change", "t", "--replication-factor", factor)
        for s in c.servers:
            until("the changes at new replicas", lambda: changes_after(s, cursor) == expected)


def small_disk():
    """The dry run refuses what the disk cannot hold."""
    c = Cluster(1, "plugins.persistence.wal.keep_size=0")
    (a,) = c.servers
    os.mkdir(a.data)
    a.wrapper = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount -t tmpfs -o size=64m kvs "$0" && exec "$@"', a.data]
    if subprocess.run([*a.wrapper, "true"], check=False).returncode != 0:
        a.wrapper = []
    with c:
        c.create("t", partitions=8, compression="none")
        for first in range(0, 4000, 200):
            fill(a, "t", range(first, first + 200))
            a.snapshot()
            status, plan = a.ask("PATCH", TABLE + "?dry_run=true", {"partitions": 16})
            if status != 200 or not a.wrapper:
                break
            assert 0.9 < plan["servers"][0]["disk_bytes"] / (first + 200) / 10_000 < 1.2, plan
        assert not a.wrapper or (first > 1000 and plan["code"] == "no_space" and "its disk has room for" in plan["detail"]), plan


def history_and_responses():
    """The history of a table is larger than the free memory, and eight copies of its responses would exceed their share. Neither is lost."""
    with Cluster(1, "plugins.service.storage.memory_limit=32MiB") as c:
        (a,) = filled(c, "t", "other")
        cursor = a.must("GET", TABLE + "/changes")["next"]
        fill(a, "t", range(2400))
        a.must("POST", TABLE + "/batch", [{"op": "delete", "key": str(key)} for key in range(1000, 2400)][:1000])
        a.must("POST", TABLE + "/batch", [{"op": "delete", "key": str(key)} for key in [*range(200, 1000), *range(2000, 2200)]])
        fill(a, "other", range(1000, 2000))

        def add(table, key, names):
            connection = http.client.HTTPConnection("127.0.0.1", a.port)
            connection.request("POST", f"/v1/tables/{table}/batch", json.dumps([{"op": "add", "key": name, "by": 1} for name in names]),
                               {"Content-Type": "application/json", "Idempotency-Key": key})
            assert connection.getresponse().status == 200
            connection.close()

        for table in "t", "other":
            add(table, "payment", ["paid"])
        for n in range(150):
            add("t", f"views-{n}", [f"page{i}" for i in range(1000)])
        before = metric(a, "kvs_table_memory_bytes", "t")
        kvsctl(a, "tables", "change", "t", "--partitions", "8", "--confirm", "t")
        until("the end of the former table", lambda: "replica_forgotten" in a.log())
        until("one copy of each response", lambda: metric(a, "kvs_table_memory_bytes", "t") < before + (2 << 20))
        for table in "t", "other":
            add(table, "payment", ["paid"])
            assert a.must("GET", f"/v1/tables/{table}/items/paid") == 1
        assert a.must("GET", f"{TABLE}/changes?values=false&after={cursor}", also=(410,)).get("changes") and "history_skipped" not in a.log()


def full_caches():
    """Two caches fill the server. The one that is split makes the room, and says so first."""
    with Cluster(1, "plugins.service.storage.memory_limit=32MiB") as c:
        a, = c.servers
        for table in "t", "other":
            c.create(table, partitions=2, when_full="evict")
            fill(a, table, range(1300))
        before = count(a, "t"), count(a, "other")
        until("a warning", lambda: "caches will evict about" in a.ctl("tables", "change", "t", "--partitions", "8", "--dry-run")[1])
        says(a, 0, "caches will evict about", "--partitions", "8")
        assert count(a, "t") > before[0] * 0.4 and count(a, "other") > before[1] * 0.85, (before, count(a, "t"), count(a, "other"))


def warnings():
    with Cluster(1, "plugins.service.storage.memory_limit=32MiB", "plugins.procedure.redis={}", "plugins.transport.resp.listen=127.0.0.1:0") as c:
        a, = c.servers
        c.create("t", partitions=2, max_bytes="64MiB", max_items=80_000)
        said = says(a, 0, "max_bytes is divided evenly: each partition may then hold 8MiB", "--partitions", "8", "--dry-run")
        assert "may then hold 10000, and refuses more" in said, said
        fill(a, "t", range(1200), partition_key="ann")
        assert "the partition key 'ann'" in until("the cause", lambda: advice(a).get("group_large")) and "partition_large" not in advice(a)
        a.must("DELETE", TABLE, also=(404,))

        c.create("redis-0", slots="on")
        fill(a, "redis-0", [f"{{jobs}}:{n}" for n in range(1200)] + ["other"])
        until("the tag", lambda: "the tag {jobs}" in advice(a).get("group_large", ""))
        assert "no Redis command works in redis-1" in a.ctl("tables", "create", "redis-1")[1]
        assert "warnings" not in a.must("POST", "/v1/tables", {"name": "redis-2", "slots": "on"})
        c.create("redis-channels", slots="on")
        assert "PUBLISH and SUBSCRIBE" in a.ask("PATCH", "/v1/tables/redis-channels", {"partitions": 2})[1]["detail"]


def another_prefix():
    settings = "plugins.procedure.redis={}", "plugins.transport.resp.listen=127.0.0.1:0", "plugins.transport.resp.table_prefix=db"
    with Cluster(1, *settings) as c:
        a, = c.servers
        for table in "dbchannels", "redis-channels":
            c.create(table, slots="on")
        for table, status in ("dbchannels", 409), ("redis-channels", 200):
            until(f"{status} for {table}", lambda: a.ask("PATCH", f"/v1/tables/{table}?dry_run=true", {"partitions": 2})[0] == status)
        assert "no Redis command works in db1" in a.ctl("tables", "create", "db1")[1]
        assert "warnings" not in a.must("POST", "/v1/tables", {"name": "redis-1"})


def collections_of_keyed_calls():
    """In a table without slots, their parts have the call's partition key: they stay together, and RENAME copies none."""
    def call(key, text):
        path = f"/procedures/redis/run?partition_key={key}"
        connection = http.client.HTTPConnection("127.0.0.1", a.port)
        connection.request("POST", TABLE + path, text)
        reply = connection.getresponse().read()
        connection.close()
        return reply

    with Cluster(1, "plugins.procedure.redis={}") as c:
        a, = c.servers
        c.create("t")
        fields = " ".join(f"f{n} v{n}" for n in range(300))
        for key in "abc":
            until("a leader", lambda: call(key, f"HSET {key}.new {fields}").startswith(b":"))
        before = len(a.must("GET", TABLE + "/items?limit=1000&values=false")["items"])
        assert [call(key, f"RENAME {key}.new {key}") for key in "abc"] == [b"+OK\r\n"] * 3
        assert len(a.must("GET", TABLE + "/items?limit=1000&values=false")["items"]) == before < 1000
        kvsctl(a, "tables", "change", "t", "--partitions", "4", "--confirm", "t")
        for key in "abc":
            until("its fields", lambda: call(key, f"HGET {key} f299") == b"$4\r\nv299\r\n")


def cancel_and_repeat():
    with Cluster(3) as c:
        a, b, _ = filled(c, "t", partitions=2, replication_factor=2)
        plan = a.must("PATCH", TABLE + "?dry_run=true", {"partitions": 6})["servers"]
        assert sum(s["replicas"] for s in plan) == 12 and "split" not in a.must("GET", TABLE), plan
        plan = says(a, 0, "", "--partitions", "6", "--on", "a,b", "--dry-run")
        assert sorted(json.loads(line)["name"] for line in plan.splitlines()) == ["a", "b"], plan

        grow(c, 40, 200_000)
        kvsctl(a, "settings", "change", RATE, "10000")
        for ends in (lambda: kvsctl(a, "tables", "change", "t", "--partitions", "2")), None:
            kvsctl(a, "tables", "change", "t", "--partitions", "6", "--on", "a,b", "--no-wait")
            split = until("the split", lambda: a.must("GET", "/v1/tables")["tables"][0].get("split"))
            assert (split["partitions"], split["state"]) == (6, "copying") and 0 <= split["progress"] < 1, split
            refused(a, {"ttl": "1h"}, 409, "is being split")
            says(a, 1, f"kvsctl --endpoint {a.url} tables change t --partitions 2", "--ttl", "1h", "-o", "table")
            c.write("t", 10)
            if ends:
                ends()
                assert [job["state"] for job in a.must("GET", "/v1/jobs")["jobs"]] == ["canceled"]
                until("its end", lambda: "split" not in a.must("GET", TABLE))

        kill(b)
        b.start()
        shrink(c)
        kvsctl(a, "settings", "change", RATE, "default")
        until("the swap", lambda: a.must("GET", TABLE)["partitions"] == 6)
        assert {name for p in a.must("GET", TABLE + "/partitions")["partitions"] for name in p["replicas"]} == {"a", "b"}
        assert [job["table"] for job in a.must("GET", "/v1/jobs")["jobs"]] == ["t", "t"]
        c.write("t", 10)
        c.wait_whole()


def full_meanwhile():
    """The job gives up before the table's own writes are refused for good."""
    with Cluster(1, "plugins.service.storage.memory_limit=32MiB") as c:
        (a,) = filled(c, "t")
        grow(c, 8, 500_000)
        kvsctl(a, "settings", "change", RATE, "10000")
        kvsctl(a, "tables", "change", "t", "--partitions", "2", "--confirm", "t", "--no-wait")

        def has_failed():
            c.writes += 1
            a.ask("PUT", f"{TABLE}/items/large{c.writes}", "x" * 900_000)
            return [job for job in a.must("GET", "/v1/jobs")["jobs"] if job["state"] == "failed"]
        (job,) = until("the failure", has_failed)
        assert "memory" in json.dumps(job) and a.must("GET", TABLE)["partitions"] == 1, job
        shrink(c)
        c.write("t", 10)
        c.wait_whole()


def move_meanwhile():
    """A move that is not done at the swap fails, and says why."""
    with Cluster(3) as c:
        a, _, receiver = filled(c, "t", partitions=1, replication_factor=2)
        a.must("POST", TABLE + "/partitions/0/reassign", {"replicas": ["a", "b"]})
        until("the first move", lambda: a.must("GET", "/v1/cluster")["jobs_running"] == 0)
        grow(c, 40, 200_000)
        kvsctl(a, "settings", "change", RATE, "10000")
        a.must("POST", TABLE + "/partitions/0/reassign", {"replicas": ["a", "c"]})
        kill(receiver)
        kvsctl(a, "settings", "change", RATE, "default")
        kvsctl(a, "tables", "change", "t", "--partitions", "2", "--on", "a,b", "--confirm", "t")
        (job,) = [job for job in a.must("GET", "/v1/jobs")["jobs"] if job["state"] == "failed"]
        assert job["kind"] == "reassign" and "was split meanwhile" in job["failure"], job
        receiver.start()
        shrink(c)
        c.wait_whole()


run_tests(refusals, inherited_history, small_disk, history_and_responses, full_caches, warnings, another_prefix,
          collections_of_keyed_calls, cancel_and_repeat, full_meanwhile, move_meanwhile)
