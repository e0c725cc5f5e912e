# SPDX-License-Identifier: MIT
"""Backups, archives and restores leave transactions whole (T12 to T15, T17 and N7)."""
import json
import shutil
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from harness import WAIT_S, Server, until
from transfers import (
    BACKUP,
    COMMIT,
    archived,
    ctl,
    now_ms,
    puts,
    restored,
    transfer,
    value_in,
)


@pytest.fixture
def archive(tmp_path):
    return tmp_path / "archive"


@pytest.fixture
def server(cluster, archive):
    c = cluster(1, f"{BACKUP}to={archive}", BACKUP + "changes_every=20ms").__enter__()
    c.create("a", partitions=4)
    c.create("b")
    return c.any()


def commit(server, value):
    """Returns the change that the transaction has made in the table b."""
    cursor = server.must("GET", "/v1/tables/b/changes")["next"]
    server.must("POST", COMMIT, puts(value))
    (change,) = server.must("GET", "/v1/tables/b/changes?after=" + cursor)["changes"]
    return change


def copy_begun(server, table, query=""):
    path = f"/v1/tables/{table}/backup?partition=0"
    begun = server.must("POST", path + query, also=[409])
    if "cursor" in begun:
        server.must("DELETE", f"{path}&cursor={begun['cursor']}")
    return begun


def keys_in(server: Server, table: str) -> list[str]:
    items = server.must("GET", f"/v1/tables/{table}/items")["items"]
    return sorted(item["key"] for item in items)


def test_each_table_keeps_its_own_changes_while_the_archive_gets_its_new_format(
    server: Server, archive: Path
) -> None:
    archived(server, 0)
    for table in "ab":
        server.must("PUT", f"/v1/tables/{table}/items/of-{table}", 1)
    archived(server, commit(server, 1)["written_at"])
    ctl(server, "restore", archive, "a=a1", "b=b1")
    assert [keys_in(server, t) for t in ("a1", "b1")] == [["k", "of-a"], ["k", "of-b"]]


def test_a_snapshot_and_a_split_keep_the_time_of_the_last_transaction(server):
    assert "transaction_at" not in copy_begun(server, "b")
    change = commit(server, 1)
    assert change["transaction"]["changes"] == 1
    assert len(bytes.fromhex(change["transaction"]["id"])) == 8
    server.snapshot()
    server.stop()
    server.start()
    assert copy_begun(server, "b")["transaction_at"] == change["written_at"]
    ctl(server, "tables", "change", "b", "--partitions", 2, "--confirm", "b")
    assert (
        copy_begun(server, "b", "&of=2&pause=none")["transaction_at"]
        == change["written_at"]
    )


def test_no_transaction_is_earlier_than_the_archive_was_promised(server):
    commit(server, 1)
    clock = now_ms() + 3600000
    url = f"{server.url}/v1/tables/b/changes?clock={clock}"
    with urllib.request.urlopen(url, timeout=WAIT_S) as page:
        promised = int(page.headers["KVS-Complete-Before"])
    assert promised <= commit(server, 2)["written_at"] < clock


def test_a_restore_takes_the_transactions_that_all_its_tables_have(
    server, archive, tmp_path
):
    archived(server, 0)
    assert (archive / "kvs-archive").read_text() == "kvs-archive-1\n"
    archived(server, commit(server, 1)["written_at"])
    assert (archive / "kvs-archive").read_text() == "kvs-archive-3\n"
    server.must("PUT", "/v1/tables/b/items/plain", 0)  # so its last file is later, too
    archived(server, now_ms())
    server.stop()
    (series,) = archive.glob("tables/b.*")
    cut = tmp_path / "cut"
    shutil.copytree(series, cut / "tables" / series.name)
    server.start()
    second = commit(server, 2)["written_at"]
    archived(server, second)

    for value, moment in (1, second - 1), (2, second):
        ctl(server, "restore", archive, f"a=a{value}", f"b=b{value}", "--at", moment)
        assert [value_in(server, f"{t}{value}") for t in "ab"] == [value, value]

    # In this archive, b ends before the second transaction.
    others = shutil.ignore_patterns(series.name, "clusters", ".incoming")
    shutil.copytree(archive, cut, ignore=others, dirs_exist_ok=True)
    said = ctl(server, "restore", cut, "a=a3", "b=b3")
    assert "a is restored without its last 1 change" in said
    assert [value_in(server, t) for t in ("a3", "b3")] == [1, 1]


@pytest.mark.parametrize("is_linked", [False, True])
def test_a_table_whose_archive_ends_early_limits_only_those_that_it_is_linked_with(
    server: Server, archive: Path, tmp_path: Path, is_linked: bool
) -> None:
    for table in "cde":
        server.cluster.create(table)
    archived(server, 0, "abcde")
    server.must("POST", COMMIT, puts(0, "abcde"))
    archived(server, commit(server, 0)["written_at"], "abcde")
    server.must("PUT", "/v1/tables/e/items/plain", 0)  # so its last file is later, too
    archived(server, now_ms(), "abcde")
    (series,) = archive.glob("tables/e.*")
    cut = tmp_path / "cut"
    shutil.copytree(series, cut / "tables" / series.name)
    archived(server, now_ms(), "abcde")

    if is_linked:
        transfer(server, "a", "e", 100)
    transfer(server, "a", "b", 10)
    transfer(server, "c", "d", 1)
    server.must(
        "POST", COMMIT, [{"table": "c", "op": "add", "key": k, "by": -1} for k in "jk"]
    )
    archived(server, now_ms(), "abcde")
    for table in "abcd":
        server.must("PUT", f"/v1/tables/{table}/items/plain", 0)
    archived(server, now_ms(), "abcde")
    server.stop()
    others = shutil.ignore_patterns(series.name, "clusters", ".incoming")
    shutil.copytree(archive, cut, ignore=others, dirs_exist_ok=True)
    server.start()
    server.cluster.wait_level()
    status, said = server.ctl("restore", str(cut), "--dry-run")
    assert (status, "add --lose changes" in said) == (is_linked, is_linked), said
    consent = ["--lose", "changes"] if is_linked else []
    a_and_b = [0, 0] if is_linked else [-10, 10]
    assert restored(server, cut, "abcde", *consent) == [*a_and_b, -2, 1, 0]
    assert keys_in(server, "rc") == ["j", "k", "plain"]


def test_a_moment_soon_after_a_restart_has_the_writes_before_it(
    server: Server, archive: Path
) -> None:
    server.cluster.create("c")
    archived(server, 0, "abc")
    server.stop()
    server.start()
    transfer(server, "c", "a", 100)  # only the next one shows that this has happened
    transfer(server, "a", "b", 10)
    server.must(
        "POST", COMMIT, [{"table": "b", "op": "add", "key": k, "by": 1} for k in "jk"]
    )
    server.must("PUT", "/v1/tables/b/items/plain", 0)
    moment = now_ms()
    archived(server, moment, "abc")
    transfer(server, "a", "b", 1000)
    archived(server, now_ms(), "abc")

    # A first attempt finishes only b, which has the proof. The others must agree with it.
    ctl(server, "settings", "change", "--table-count-max", 4)
    words = map(str, (archive, "b=rb", "a=ra", "c=rc", "--at", moment))
    assert server.ctl("restore", *words)[0] == 1 and value_in(server, "rb") == 11
    ctl(server, "settings", "change", "--table-count-max", 9)
    assert restored(server, archive, "abc", "--at", moment) == [90, 11, -100]
    assert keys_in(server, "rb") == ["j", "k", "plain"]


def test_a_copy_is_refused_if_a_transaction_has_followed_its_pause(server):
    def pause():
        return "&pause=" + server.must("POST", path)["pause"]

    path = "/v1/tables/b/backup/pause?partition=0"
    first = pause()
    server.must("PUT", "/v1/tables/b/items/k", 0)
    assert "cursor" in copy_begun(server, "b", first)
    second = pause()
    assert server.ask("POST", COMMIT, puts(1))[0] == 200  # once the pause has ended
    assert copy_begun(server, "b", second)["code"] == "conflict"


def test_the_backup_of_a_table_has_whole_transactions(server):
    def write(keys):
        ops = [{"table": "a", "op": "add", "key": k, "by": 1} for k in keys]
        while not is_over.is_set():
            server.must("POST", COMMIT, ops)

    def saved():
        request = urllib.request.Request(server.url + "/v1/tables/a/backup", b"")
        with urllib.request.urlopen(request, timeout=WAIT_S) as lines:
            _, *items, end = map(json.loads, lines)
        assert end["end"]
        return {(item["key"][0], item["value"]) for item in items}

    def has_more():
        found = saved()
        assert len(found) == len(dict(found)), "the keys of one writer differ"
        states.add(frozenset(found))
        return len(states) >= 10

    is_over, states = threading.Event(), set()
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, [f"{w}{i}" for i in range(8)]) for w in "xyz"]
        try:
            until("ten different backups", has_more)
        finally:
            is_over.set()
    for writer in writers:
        writer.result()


def test_no_transaction_mixes_a_replaced_table_with_one_that_is_still_to_be(server):
    def copy_of(table):
        definition = server.must("GET", "/v1/tables/" + table)
        body = {"table": definition, "existing": "replace", "source": "monday"}
        path = f"/v1/tables/{table}/restores"
        return f"{path}/{server.must('POST', path, body)['id']}"

    def status_of(path, operations):
        return server.ask("POST", path, operations)[0]

    gets = [{"table": t, "op": "get", "key": "k"} for t in "ab"]
    a, b = copy_of("a"), copy_of("b")
    commit(server, 1)
    server.must("POST", a, {"keep_as": "former_a", "more": True})
    server.must("POST", COMMIT, puts(2)[1:])
    with ThreadPoolExecutor() as pool:
        mixed = pool.map(status_of, (COMMIT, COMMIT + "/read"), (puts(3), gets))
    assert list(mixed) == [503, 503]
    server.must("POST", b, {"keep_as": "former_b"})
    assert [r["status"] for r in server.must("POST", COMMIT, gets)] == [404, 404]


def test_a_backup_that_knows_no_pauses_is_refused_once_there_are_transactions(server):
    path = "/v1/tables/b/backup?partition=0&of=1"
    assert "cursor" in copy_begun(server, "b", "&of=1")
    commit(server, 1)
    assert "upgrade kvsctl" in server.must("POST", path, also=[400])["detail"]
    assert "cursor" in copy_begun(server, "b", "&of=1&pause=none")


def test_a_single_partition_with_transactions_is_backed_up(server, tmp_path):
    commit(server, 1)
    ctl(server, "backup", tmp_path / "b", "b")
    assert '"key":"k"' in ctl(server, "export", "b")
    url = server.url + "/v1/tables/b/backup"
    with urllib.request.urlopen(url, b"", WAIT_S) as response:
        assert json.loads(response.read().splitlines()[-1])["items"] == 1


@pytest.fixture
def replaced(server, tmp_path):
    """Both tables had 2, and were rolled back to 1."""
    commit(server, 1)
    ctl(server, "backup", tmp_path / "monday")
    commit(server, 2)
    said = ctl(server, "restore", tmp_path / "monday", "--replace", "-o", "table")
    assert "tables revert a b" in said
    return server


def test_a_replacement_is_undone_in_one_step(replaced):
    def work():
        while not is_over.is_set():
            ends = ("a", -1), ("b", 1)
            adds = [{"table": t, "op": "add", "key": "k", "by": by} for t, by in ends]
            replaced.ask("POST", COMMIT, adds)

    is_over = threading.Event()
    with ThreadPoolExecutor() as pool:
        workers = [pool.submit(work) for _ in range(2)]
        status, said = replaced.ctl("tables", "revert", "a", "b")
        is_over.set()
    assert status == 0 and not any(w.result() for w in workers), said
    assert sum(value_in(replaced, t) for t in "ab") == 4
    assert sum(value_in(replaced, t + "_restored") for t in "ab") == 2
    assert "already taken back" in replaced.ctl("tables", "revert", "a", "b")[1]


def test_a_part_of_a_replacement_is_undone_only_on_request(replaced):
    for words in ("rename", "a_replaced", "a", "--keep-as", "x"), ("revert", "a"):
        status, said = replaced.ctl("tables", *words)
        assert status == 1 and "has also replaced table 'b'" in said, said
    ctl(replaced, "tables", "revert", "a", "--alone")
    assert [value_in(replaced, t) for t in "ab"] == [2, 1]
    ctl(replaced, "tables", "revert", "b")


def test_a_joint_renaming_is_checked_as_a_whole(replaced):
    other = {"table": "b_replaced", "name": "b", "keep_as": "y"}
    for change, status in (
        ({"keep_as": "x"}, 400),
        ({"keep_as": None}, 400),
        ({"name": "a"}, 400),
        ({"table": "none"}, 404),
        ({"name": "none"}, 404),
    ):
        body = {"name": "a", "keep_as": "x", "with": [other | change]}
        assert replaced.ask("POST", "/v1/tables/a_replaced/rename", body)[0] == status
    assert [value_in(replaced, t) for t in "ab"] == [1, 1]


def test_a_former_table_stays_while_it_recognizes_retries(server, tmp_path):
    def pay():
        add = [{"op": "add", "key": "k", "by": 10}]
        server.ask("POST", "/v1/tables/b/batch", add, {"Idempotency-Key": "payment"})

    pay()
    ctl(server, "backup", tmp_path / "monday")
    ctl(server, "restore", tmp_path / "monday", "--replace")
    status, problem = server.ask("DELETE", "/v1/tables/b_replaced")
    assert status == 409 and "recognize retries" in problem["detail"]
    pay()
    assert value_in(server, "b") == 10
    server.must("DELETE", "/v1/tables/a_replaced")  # it has had no such write
    ctl(server, "tables", "delete", "b_replaced", "--confirm", "b_replaced", "--force")


def report_of(server: Server) -> dict[str, Any]:
    (report,) = server.must("GET", "/v1/cluster/archives")["archives"]
    return dict(report)


def shares_of(server: Server, names: str) -> list[list[str] | None]:
    archived(server, now_ms(), names)
    tables = {t["name"]: t for t in report_of(server)["tables"]}
    return [tables[name].get("shares_transactions_with") for name in names]


def split(server: Server, name: str) -> None:
    ctl(server, "tables", "change", name, "--partitions", 2, "--confirm", name)
    path = f"/v1/tables/{name}"
    until("the split", lambda: server.must("GET", path)["partitions"] == 2)


def test_a_table_that_only_stands_by_shares_no_transactions(server: Server) -> None:
    for name in "cdefghijklm":
        server.must("POST", "/v1/tables", {"name": name, "partitions": 1})
    ids = {t["name"]: t["id"] for t in server.must("GET", "/v1/tables")["tables"]}
    # The set of the first two ids has all bits of the third; see table_sets.h.
    assert (ids["b"], ids["d"], ids["m"]) == (2, 4, 13)
    archived(server, 0, "bdm")
    server.must("POST", COMMIT, puts(1, "bd"))
    assert shares_of(server, "bdm") == [["d"], ["b"], None]


def test_shared_transactions_outlast_a_split_and_a_new_name(server: Server) -> None:
    archived(server, 0)
    server.must("POST", COMMIT, puts(1))
    assert shares_of(server, "ab") == [["b"], ["a"]]
    split(server, "b")
    assert shares_of(server, "ab") == [["b"], ["a"]]
    ctl(server, "tables", "rename", "a", "c")
    assert shares_of(server, "cb") == [["b"], ["c"]]


def test_a_table_that_was_split_is_deleted_only_once(server: Server) -> None:
    archived(server, now_ms())
    split(server, "b")
    archived(server, now_ms())
    server.must("DELETE", "/v1/tables/b")
    deleted = until("it is listed", lambda: report_of(server).get("deleted_tables"))
    assert [t["name"] for t in deleted] == ["b"], deleted
