# SPDX-License-Identifier: MIT
"""Restores as jobs: what others see of them, and what they leave."""
import secrets
import shlex
import socket
import urllib.error
import urllib.request

import ports
import pytest
from asking import suggestion
from harness import filled, kvsctl, until

ORDERS = "/v1/tables/orders"


@pytest.fixture
def s(cluster):
    c = cluster(1, "node.threads=2", "plugins.service.storage.memory_limit=8MiB")
    (s,) = c.servers
    s.resp, s.backup = ports.reserve(), c.folder + "/backup"
    s.settings += [f"plugins.transport.resp.listen=127.0.0.1:{s.resp}"]
    s.settings += ["plugins.procedure.redis={}"]
    s.start()
    until("its level", lambda: s.must("GET", "/v1/cluster")["feature_level"] >= 11)
    return s


def names(s, path="/v1/tables"):
    return [table["name"] for table in s.must("GET", path)["tables"]]


def begin(s, **more):
    body = {"table": {"partitions": 2, "max_items": 1}} | more
    number = s.must("POST", ORDERS + "/restores", body)["id"]
    for key in "abcde":
        s.must("PUT", f"{ORDERS}/items/{key}?restore={number}", 1)
    return f"{ORDERS}/restores/{number}"


def fill(s, table, mebibytes):
    s.cluster.create(table, partitions=2)
    for n in range(mebibytes * 16):
        s.must("PUT", f"/v1/tables/{table}/items/{n}", secrets.token_hex(32000))


def post(s, path, data=b""):
    try:
        with urllib.request.urlopen(s.url + path, data) as response:
            return response.status, response.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()


def send(s, line):
    until("it listens", lambda: "event=ready" in s.log())  # HTTP may be earlier
    with socket.create_connection(("127.0.0.1", s.resp), 60) as link:
        link.sendall(line.encode() + b"\r\n")
        return link.makefile("rb")


def test_copy_is_hidden_until_it_is_finished(s):
    path = begin(s)
    s.stop()
    s.start()
    assert names(s) == names(s, "/v1/metadata") == []
    for table in "orders", "orders_restoring":
        until("404", lambda: s.ask("GET", f"/v1/tables/{table}/items/a")[0] == 404)
    for _ in range(2):
        assert s.must("POST", path, {})["state"] == "done"
    assert len(s.must("GET", ORDERS + "/items")["items"]) == 5
    assert s.ask("PUT", f"{ORDERS}/items/a?restore={path.split('/')[-1]}", 2)[0] == 404
    assert s.ask("DELETE", path)[0] == 409 and names(s) == ["orders"]


def test_copy_has_only_its_wanted_name_and_no_limits(s):
    body = {"table": {"partitions": 1, "max_items": 1}}
    query = f"?restore={s.must('POST', ORDERS + '/restores', body)['id']}"
    s.must("PUT", f"{ORDERS}/items/a{query}", 1)
    assert s.ask("PUT", f"{ORDERS}/items/b{query}", 1)[0] == 201
    assert s.ask("PUT", f"/v1/tables/mine/items/a{query}", 2)[0] == 404


def test_write_of_a_program_is_kept(s):
    path = begin(s, source="monday")
    s.cluster.create("orders", partitions=1)
    s.must("PUT", ORDERS + "/items/late", 7)
    assert s.ask("POST", path, {})[1]["code"] == "already_exists"
    assert "--replace" in suggestion(s, "restore_waits")["advice"]
    again = {"table": {}, "source": "monday", "existing": "replace"}
    assert s.must("POST", ORDERS + "/restores", again)["state"] == "verified"
    assert s.must("POST", path, {"keep_as": "former"})["keep_as"] == "former"
    assert s.must("GET", "/v1/tables/former/items/late") == 7


def test_copies_end_with_their_callers(s):
    def states():
        return [job["state"] for job in s.must("GET", "/v1/jobs")["jobs"]]

    first, second = begin(s), begin(s)
    assert "another restore" in s.ask("POST", first, {})[1]["detail"]
    kvsctl(s, "jobs", "cancel", str(s.must("GET", second)["job"]))
    s.must("POST", ORDERS + "/restores", {"table": {}, "timeout_ms": 1000})
    until("its end", lambda: states() == ["failed", "canceled", "failed"])
    assert s.must("GET", "/v1/cluster")["partitions"]["total"] == 0


def test_room_is_judged_for_all_tables_together(s):
    fill(s, "carts", 2)
    fill(s, "orders", 3)
    kvsctl(s, "backup", s.backup)
    kvsctl(s, "restore", s.backup, "carts", "--replace", "--dry-run")
    for options, wanted in (["--dry-run"], 0), (["--replace"], 1):
        status, said = s.ctl("restore", s.backup, *options)
        assert status == wanted and "no room" in said, said
    assert s.must("GET", "/v1/jobs")["jobs"] == []


def test_copy_leaves_room_for_other_tables(s):
    fill(s, "orders", 1)
    number = begin(s, existing="replace").split("/")[-1]
    for n in range(200):
        put = {"op": "put", "key": str(n), "value": "x" * 60000}
        status, got = s.ask("POST", f"{ORDERS}/batch?restore={number}", [put])
        assert s.ask("PUT", f"{ORDERS}/items/new{n}", 1)[0] == 201
    assert status == 404 or got[0]["status"] == 507


def test_batch_that_would_fill_the_server_is_refused_whole(s):
    fill(s, "carts", 7)
    number = s.must("POST", ORDERS + "/restores", {"table": {"partitions": 1}})["id"]
    puts = [{"op": "put", "key": str(n), "value": "x" * 60000} for n in range(19)]
    got = s.must("POST", f"{ORDERS}/batch?restore={number}", puts)
    assert {result["status"] for result in got} == {507}


def test_advice_covers_all_tables(s):
    filled(s.cluster, "carts", "orders", partitions=1)
    kvsctl(s, "backup", s.backup)
    s.must("DELETE", ORDERS)
    status, said = s.ctl("restore", s.backup, "-o", "table")
    assert status == 1 and "carts=carts_restored orders" in said, said
    kvsctl(s, *shlex.split(said.splitlines()[-1])[1:])
    assert names(s) == ["carts", "carts_replaced", "orders"]


def test_repeated_command_skips_what_it_has_finished(s):
    filled(s.cluster, "carts", partitions=1)
    fill(s, "orders", 4)
    kvsctl(s, "backup", s.backup)
    for table in names(s):
        s.must("DELETE", f"/v1/tables/{table}")
    kvsctl(s, "restore", s.backup, "--dry-run")  # until their memory is free
    kvsctl(s, "settings", "change", "--table-count-max", "1")
    assert s.ctl("restore", s.backup)[0] == 1 and names(s) == ["carts"]
    kvsctl(s, "settings", "change", "--table-count-max", "9")
    status, said = s.ctl("restore", s.backup)
    assert status == 0 and "carts is left as it is" in said, said
    assert s.ctl("restore", s.backup)[0] == 1


def test_waiting_worker_gets_the_restored_queue(s):
    assert send(s, "RPUSH queue job").readline() == b":1\r\n"
    kvsctl(s, "backup", s.backup, "redis-0")
    assert send(s, "DEL queue").readline() == b":1\r\n"
    worker = send(s, "BLPOP queue 0")
    kvsctl(s, "restore", s.backup)
    assert worker.readline() == b"*2\r\n"


def test_dry_run_names_what_goes_back(s):
    def load(name, result):
        code = f"redis.register_function('{name}', function() return {result} end)"
        line = f'FUNCTION LOAD REPLACE "#!lua name={name}\\n{code}"'
        assert send(s, line).readline().startswith(b"$")

    load("price", 1)
    load("same", 1)
    file = post(s, "/v1/tables/redis-0/backup")[1]
    load("price", 2)
    load("tax", 2)
    change = {"acks": "leader", "add_indexes": [{"name": "color", "path": "/color"}]}
    s.must("PATCH", "/v1/tables/redis-0", change)
    status, said = post(s, "/v1/restore?replace=true&dry_run=true", file)
    assert status == 200 and b"index color, acks" in said, said
    assert b': price, tax"' in said, said
    for _ in range(2):
        assert post(s, "/v1/restore?replace=true&source=once", file)[0] == 201
    assert [n for n in names(s) if "_" in n] == ["redis-0_replaced"]


def test_missing_replicas_are_suggested(cluster):
    c = cluster(3)
    for s in c.servers:
        s.start()
    filled(c, "orders", partitions=1)
    kvsctl(s, "backup", c.folder + "/backup")
    kvsctl(
        s, "restore", c.folder + "/backup", "orders=few", "--replication-factor", "2"
    )
    command = suggestion(s, "fewer_replicas")["command"]
    assert command.endswith("few --replication-factor 3")


def test_a_placeholder_does_not_decide_the_replicas(cluster):
    """Unlike the same table, whose operator has chosen fewer."""
    c = cluster(3)
    for s in c.servers:
        s.start()
    filled(c, "orders", "reduced")
    filled(c, "strict", min_in_sync_replicas=3)
    kvsctl(s, "backup", c.folder + "/backup")
    kvsctl(s, "tables", "change", "reduced", "--replication-factor", "2")
    s.must("DELETE", ORDERS, also=[404])
    c.create("orders", replication_factor=1)
    s.must("DELETE", "/v1/tables/strict", also=[404])
    c.create("strict", replication_factor=3)
    kvsctl(s, "restore", c.folder + "/backup", "--replace")
    assert s.must("GET", "/v1/tables/strict")["min_in_sync_replicas"] == 3
    for name, factor in ("orders", 3), ("reduced", 2):
        assert s.must("GET", f"/v1/tables/{name}")["replication_factor"] == factor


def test_dry_runs_spread_new_tables(cluster):
    """kvsctl redis copy relies on it."""
    c = cluster(3)
    for s in c.servers:
        s.start()
    filled(c, "orders")

    def servers():
        body = {"table": {"partitions": 1, "replication_factor": 1}, "planned": []}
        for name in "xyz":
            path = f"/v1/tables/{name}/restores?dry_run=true"
            body["planned"] = s.must("POST", path, body)["servers"]
        return body["planned"]

    until("each server gets one", lambda: len(servers()) == 3)


def test_replace_is_meant_anew_after_a_failure(s):
    filled(s.cluster, "orders", "orders_replaced", partitions=1)
    kvsctl(s, "backup", s.backup)
    for table in names(s):
        s.must("DELETE", f"/v1/tables/{table}")
    kvsctl(s, "settings", "change", "--table-count-max", "1")
    assert "limit of tables" in s.ctl("restore", s.backup, "--dry-run")[1]
    assert s.ctl("restore", s.backup)[0] == 1
    kvsctl(s, "settings", "change", "--table-count-max", "9")
    s.must("PUT", ORDERS + "/items/spoilt", 1)
    kvsctl(s, "restore", s.backup, "--replace")
    assert s.ask("GET", ORDERS + "/items/spoilt")[0] == 404
    assert s.must("GET", ORDERS + "_replaced-2/items/spoilt") == 1


def test_empty_table_keeps_its_definition(s):
    s.cluster.create("orders", partitions=1, max_items=9, when_full="evict")
    large = {"table": {}, "content": {"items": 10, "bytes": 100}}
    assert "max_items" in s.ask("POST", ORDERS + "/restores", large)[1]["detail"]
    path = begin(s)
    s.must("PATCH", ORDERS, {"ttl": "1h"})
    assert "other settings" in s.ask("POST", path, {})[1]["detail"]
    late = f"{ORDERS}/items/a?restore={path.split('/')[-1]}"
    until("the copy is closed", lambda: s.ask("PUT", late, 1)[0] == 404)


def test_renamed_collection_is_not_scattered(s):
    members = " ".join(map(str, range(300)))
    until("a set", lambda: send(s, "SADD a " + members).readline().startswith(b":"))
    assert send(s, "RENAME a b").readline() == b"+OK\r\n"
    s.must("PATCH", "/v1/tables/redis-0", {"slots": "on"})
    file = post(s, "/v1/tables/redis-0/backup")[1]
    status, said = post(s, "/v1/restore?table=redis-1&partitions=8", file)
    assert status == 409 and b"scatter" in said and "redis-1" not in names(s)
    kvsctl(s, "backup", s.backup, "redis-0")
    words = "restore", s.backup, "redis-0=redis-1", "--dry-run", "--partitions"
    status, said = s.ctl(*words, "64")
    assert status == 1 and "scatter" in said and s.ctl(*words, "1")[0] == 0
