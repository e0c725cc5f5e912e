# SPDX-License-Identifier: MIT
"""The archive keeps up, stays short, and is read back."""
import collections
import json
import subprocess
import threading

import pytest
from harness import WAIT_S, named, until
from mocks.bucket import Bucket
from regions import Restore, advice, archived, archiving, contents, fill, report
from regions import started


@pytest.fixture
def bucket():
    with Bucket() as b:
        yield b
        b.shutdown()


def with_orders(cluster, bucket, **settings):
    c = cluster(1)
    words = archiving(c, bucket, **settings)
    s = started(c)
    fill(s, "orders", range(20), 1000, partitions=2)
    archived(s)
    return s, words


def files(bucket, *parts):
    return sorted(name for name in [*bucket.objects] if all(p in name for p in parts))


def test_tables_upload_side_by_side(cluster, bucket):
    def meet(request):
        if request.command == "PUT" and "/changes/" in request.key and not met:
            meeting.wait(WAIT_S)

    c, met = cluster(1), []
    s, meeting = started(c), threading.Barrier(8, lambda: met.append(True))
    for n in range(8):
        c.create(f"shop-{n}")
    s.stop()
    bucket.mood = meet
    archiving(c, bucket)
    archived(started(c))
    failures = [line for line in s.log().splitlines() if "archive_failed" in line]
    # The first turn can come before the partitions have their leader.
    assert met and all("a returned 503" in line for line in failures)


def test_long_history_gets_backups_and_keeps_its_moments(cluster, bucket):
    s, words = with_orders(cluster, bucket, backup_after="64KiB")
    first = report(s)["orders"]["from"]
    for _ in range(30):
        fill(s, "orders", range(20), 1000)
        archived(s)
    until("a short tail", lambda: report(s)["orders"]["restore_bytes"] < 6 * 22000)
    assert 3 <= len(files(bucket, "/backups/")) <= 9
    assert report(s)["orders"]["from"] == first
    assert Restore(s.cluster, *words, "--at", str(first), "--dry-run").end() == 0


def test_backup_on_request_and_its_size_after_a_restart(cluster, bucket):
    s, _ = with_orders(cluster, bucket)
    status, said = s.ctl("archive", "backup", "orders")
    assert status == 0 and len(files(bucket, "/backups/")) == 2, said
    assert str(json.loads(said)["backup_at"]) in files(bucket, "/backups/")[-1]
    fill(s, "orders", range(20), 1000)
    archived(s)
    size = report(s)["orders"]["restore_bytes"]
    s.stop()
    archived(started(s.cluster))
    until("it is read again", lambda: "verified_at" in report(s)["orders"])
    assert 40000 < size <= report(s)["orders"]["restore_bytes"] < size + 5000
    assert "TO READ" in s.ctl("archive", "status", "-o", "table")[1]
    assert s.ctl("archive", "backup", "ordres")[0] == 3


def test_narrow_terminal_shows_what_a_restore_needs(cluster, bucket, monkeypatch):
    s, words = with_orders(cluster, bucket)
    fill(s, "orders-of-the-last-year", range(2), partitions=1)
    archived(s)
    monkeypatch.setenv("COLUMNS", "80")
    said = s.kvsctl("archive", "status", *words, "-o", "table", text=True).stdout
    assert said.splitlines()[2].split()[:4] == ["TABLE", "CLUSTER", "FROM", "UNTIL"]
    monkeypatch.setenv("COLUMNS", "60")
    said = s.kvsctl("archive", "status", *words, "-o", "table", text=True).stdout
    assert "A wider terminal would also show UNTIL, AGE" in said


def test_backup_on_request_waits_for_another_backup(cluster, bucket):
    def archive():
        return s.must("GET", "/v1/cluster/archives")["archives"][0]

    s, _ = with_orders(cluster, bucket)
    path = "/v1/tables/orders/backup?partition=1"
    cursor = s.must("POST", path)["cursor"]
    words = s.kvsctl_words("archive", "backup", "orders", "--timeout", "2s")
    with subprocess.Popen(words) as command:
        with pytest.raises(subprocess.TimeoutExpired):
            command.wait(3)
        assert "error" not in archive()
        assert "failing" not in report(s)["orders"]
        s.kvsctl("archive", "status")
        s.must("DELETE", f"{path}&cursor={cursor}")
        assert command.wait(WAIT_S) == 0
    assert len(files(bucket, "/backups/")) == 2


@pytest.mark.parametrize("budget, again", [("0", 0), ("1KiB", 1)])
def test_new_files_are_read_once_and_old_ones_within_the_budget(
    cluster, bucket, budget, again
):
    def note(request):
        reads[request.key] += request.command == "GET"

    reads, bucket.mood = collections.Counter(), note
    with_orders(cluster, bucket, verify_per_day=budget, late_after="200ms")
    until("some audits", lambda: reads[files(bucket, "/backups/")[0]] > 5)
    counts = [reads[f] for f in files(bucket, "/changes/") + files(bucket, "/items/")]
    assert min(counts) == 1 and sum(counts) <= len(counts) + again


@pytest.mark.parametrize("folder", ["/changes/", "/items/"])
def test_damage_degrades_until_a_new_backup_is_complete(cluster, bucket, folder):
    def refuse_backups(request):
        if request.command == "PUT" and "/backups/" in request.key:
            return 400, "Busy"

    s, words = with_orders(cluster, bucket, late_after="2s")
    assert s.ctl("archive", "backup", "orders")[0] == 0
    for key in 20, 21:
        fill(s, "orders", [key])
        archived(s)
    bucket.mood = refuse_backups
    bucket.objects[files(bucket, folder)[-1]] += b"!"
    named(s, "a", "archive_incomplete")
    bucket.mood = lambda request: None
    until("it is healthy", lambda: s.ctl("cluster", "status")[0] == 0)
    assert Restore(s.cluster, *words, "orders=back").end() == 0
    assert contents(s, "back") == contents(s, "orders")


def test_damaged_table_fails_alone(cluster, bucket):
    s, words = with_orders(cluster, bucket)
    s.cluster.create("banners")
    for key in range(3):
        archived(s)
        fill(s, "banners", [key])
    fill(s, "orders", range(30))
    archived(s)
    s.stop()
    bucket.objects[files(bucket, "banners", "/changes/")[-2]] = b""
    west = started(cluster(1))
    restore = Restore(west.cluster, *words, "orders", "banners", "--replace")
    assert restore.end() == 1 and not restore.tables and len(advice(restore.said)) == 2
    for is_first in True, False:
        restore = Restore(west.cluster, *words, "--settings", "--replace")
        assert restore.end() == 1 and [*restore.tables] == ["orders"]
        assert restore.has_written("orders") == is_first
    (advised,) = advice(restore.said)
    assert Restore(west.cluster, *advised).end() == 0
    assert len(contents(west, "orders")) == 30 and contents(west, "banners")
    said = west.ctl("restore", *words, "orders", "--dry-run", "-o", "table")[1]
    assert "to write" in said and "in TMPDIR" in said, said


def series(bucket, table):
    (name,) = files(bucket, "clusters/")
    text = subprocess.check_output(["lz4", "-dc"], input=bucket.objects[name])
    head = json.loads(text)
    (entry,) = (v for k, v in head["series"].items() if k.startswith(table + "."))
    return name, head, entry


def continued_by_another_writer(bucket, table):
    """Lets the server merge a later entry for a series that it has ended. Returns the result."""

    def merged():
        name, head, entry = series(bucket, table)
        if entry["until"] == later:
            return "by_hand" not in head and entry
        del entry["ended"]
        entry["until"] = later
        text = json.dumps(head | {"by_hand": True}).encode() + b"\n"
        bucket.objects[name] = subprocess.check_output(["lz4", "-c"], input=text)
        return False

    until("the series has ended", lambda: "ended" in series(bucket, table)[2])
    later = series(bucket, table)[2]["until"] + 1
    return until("the server has merged the entries", merged)


def test_a_slower_writer_does_not_bring_a_deleted_table_back(cluster, bucket):
    s, words = with_orders(cluster, bucket)
    fill(s, "gone", range(5), partitions=1)
    archived(s)
    s.must("DELETE", "/v1/tables/gone")
    assert "ended" in continued_by_another_writer(bucket, "gone")
    said = s.ctl("restore", *words, "--dry-run", "-o", "table")[1]
    assert "gone is left out" in said, said


def test_a_server_with_fewer_tables_lets_another_continue_the_rest(cluster, bucket):
    s, words = with_orders(cluster, bucket)
    fill(s, "users", range(5), partitions=1)
    archived(s)
    s.stop()
    archiving(s.cluster, bucket, tables=["orders", "gone"])
    started(s.cluster)
    fill(s, "gone", range(5), partitions=1)
    until("it is archived", lambda: "from" in report(s).get("gone", {}))
    s.must("DELETE", "/v1/tables/gone")
    until("it has pruned", lambda: "ended" in series(bucket, "gone")[2])
    assert "ended" not in series(bucket, "users")[2]
    said = s.ctl("restore", *words, "--dry-run", "-o", "table")[1]
    assert "2 tables can be" in said and "users is left out" not in said, said
