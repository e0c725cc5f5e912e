# SPDX-License-Identifier: MIT
"""One command is one job: its owner, its record, and its placement."""
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import kvsctl, until
from regions import LIMIT, Restore, archived, archiving, contents, fill, now, put
from regions import started, used, value


def backed_up(s):
    kvsctl(s, "backup", s.cluster.folder + "/backup")
    return s.cluster.folder + "/backup"


def shop(s, orders=50):
    """A restore of visits takes so many requests that it can be held."""
    fill(s, "orders", range(orders), 10000, partitions=2)
    fill(s, "visits", range(50), partitions=16)
    return s


def held(c, *words):
    restore = Restore(c, *words)
    assert restore.reach("/visits/batch"), restore.said
    return restore


def is_suggested(s, code):
    return code in {x["code"] for x in s.must("GET", "/v1/cluster")["suggestions"]}


def test_repetition_keeps_only_copies_that_are_still_right(cluster):
    c, west = cluster(1), started(cluster(1))
    words = archiving(c)
    east = shop(started(c))
    fill(east, "carts", range(5), partitions=1)
    archived(east)
    plain = [*words, "orders=plain", "visits=views"]
    first = Restore(west.cluster, *plain)
    assert first.reach("/views/batch")
    first.kill()
    held(west.cluster, *words, "--replace").kill()
    between = now()
    fill(east, "orders", range(50, 60))
    archived(east)
    until("its copies are named", lambda: is_suggested(west, "restore_abandoned"))
    again = Restore(west.cluster, *words, "--replace")
    assert again.end() == 0 and not again.has_written("carts")
    assert again.tables["orders"]["items"] == len(contents(west, "orders")) == 60
    again = Restore(west.cluster, *plain)
    assert again.end() == 0 and again.tables["plain"]["as_of"] <= between
    assert again.tables["plain"]["items"] == len(contents(west, "plain")) == 50


def test_second_operator_waits_until_the_first_is_gone(cluster):
    s = shop(started(cluster(1)))
    words = backed_up(s), "--replace"
    first = held(s.cluster, *words)
    second = Restore(s.cluster, *words)
    assert second.reach(f"(process {first.process.pid})")
    assert Restore(s.cluster, words[0], "orders=other").end() == 0
    first.process.send_signal(signal.SIGSTOP)
    assert second.reach("/visits/batch")
    first.process.send_signal(signal.SIGCONT)
    assert first.end() == 1
    assert second.end() == 0 and not second.has_written("orders")
    assert contents(s, "visits") == contents(s, "visits_replaced")


def test_restores_and_renamings_side_by_side(cluster):
    def work(n):
        restore = "restore", backup, f"orders=t{n}"
        rename = "tables", "rename", f"t{n}", f"u{n}"
        return [s.ctl(*words) for words in (restore, (*restore, "--replace"), rename)]

    s = shop(started(cluster(1)), 1)
    backup = backed_up(s)
    with ThreadPoolExecutor(8) as pool:
        assert not [x for results in pool.map(work, range(8)) for x in results if x[0]]


def test_abandoned_copy_gives_way(cluster):
    s = shop(started(cluster(1, LIMIT + "8MiB")), 300)
    held(s.cluster, backed_up(s), "--replace").kill()
    until("its copies are named", lambda: is_suggested(s, "restore_abandoned"))
    assert used(s) > 6000000
    fill(s, "orders", range(300, 700), 10000)


@pytest.mark.parametrize("size", [300, 10000])
def test_full_server_fits_an_equal_one(cluster, size):
    east, west = (started(cluster(1, LIMIT + "4MiB")) for _ in range(2))
    west.cluster.create("idle")
    shop(east, 350)
    count, path = 50, "/v1/tables/visits/items/"
    while east.ask("PUT", f"{path}{count}", value(count, size))[0] != 507:
        count += 1
    for key in range(count - 40000 // size, count):
        east.must("DELETE", f"{path}{key}", also=[404])
    assert Restore(west.cluster, backed_up(east)).end() == 0


def test_skewed_tables_are_placed_together(cluster):
    """Only 3 + 3 beside 2 + 2 + 2 fits."""
    east, west = started(cluster(1)), started(cluster(2, LIMIT + "6700000"))
    for name, count in zip("abcde", (200, 200, 300, 200, 300)):
        east.cluster.create(name, partitions=4)
        item = {"partition_key": '"é', "value": value(0, 10000)}
        put(east, name, [item | {"key": str(n)} for n in range(count)])
    assert Restore(west.cluster, backed_up(east)).end() == 0


def test_it_works_when_a_server_goes_down_and_while_it_is(cluster):
    c = cluster(3)
    s = shop(started(c))
    backup = backed_up(s)
    restore = Restore(c, backup, "--replace")
    assert restore.reach("/visits/backup?partition=0&cursor")
    c.servers[2].stop(signal.SIGKILL)
    assert restore.end() == 0 and Restore(c, backup, "orders=new").end() == 0
    assert s.must("GET", "/v1/tables/new")["replication_factor"] == 3
    c.servers[2].start()
    until("all its replicas", lambda: c.count("new") == 50)


@pytest.mark.parametrize("query", ["", "?dry_run=true"])
def test_a_table_waits_for_its_server_if_that_has_just_gone(cluster, query):
    def begin():
        return s.ask("POST", "/v1/tables/orders/restores" + query, body)[0]

    c = cluster(3)
    s, table = started(c), {"partitions": 3, "replication_factor": 1}
    body = {"table": table, "sizes": [[1, 1]] * 3, "placement": [[0], [1], [2]]}
    before = now()
    c.servers[2].stop()
    until("it is down", lambda: s.must("GET", "/v1/cluster")["nodes"]["active"] == 2)
    if begin() in (200, 201):
        assert now() - before > 4000, "only after the wait, on a slow machine"
    else:
        until("the others take its part", lambda: begin() in (200, 201))


def test_a_plan_that_needs_a_restarting_server_waits_for_it(cluster):
    def plan():
        status, answer = s.ask("POST", "/v1/restore-plans", {"tables": [table]})
        return status, answer.get("fits")

    c = cluster(3, LIMIT + "8MiB")
    s = started(c)
    table = {"name": "a", "replication_factor": 1, "sizes": [[1, 5 << 20]] * 3}
    until("it fits three servers", lambda: plan() == (200, True))
    before = now()
    c.servers[2].stop()
    until("it is down", lambda: s.must("GET", "/v1/cluster")["nodes"]["active"] == 2)
    assert plan()[0] == 503 or now() - before > 4000, "a verdict only after the wait"
    until("it does not fit two", lambda: plan() == (200, False))


def test_hidden_copy_raises_no_alarm(cluster):
    c = cluster(3)
    s, table = started(c), {"partitions": 6, "replication_factor": 1}
    s.must("POST", "/v1/tables/orders/restores", {"table": table})
    c.servers[2].stop()
    until("it is down", lambda: s.must("GET", "/v1/cluster")["nodes"]["active"] == 2)
    status = s.must("GET", "/v1/cluster")
    assert "orders" not in str(status) and status["partitions"]["offline"] == 0


def test_sparse_indexes_do_not_displace_other_tables(cluster):
    east, west = started(cluster(1)), started(cluster(2, LIMIT + "2MiB"))
    indexes = [{"name": n, "path": "/" + n} for n in "abcdefgh"]
    fill(east, "users", range(5000), partitions=1, indexes=indexes)
    fill(east, "orders", range(220), 10000, partitions=8)
    assert Restore(west.cluster, backed_up(east)).end() == 0
