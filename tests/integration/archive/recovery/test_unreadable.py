# SPDX-License-Identifier: MIT
"""A file that cannot be read is not verified. It is neither damaged nor missing."""
import os
import re
import signal
from pathlib import Path

import pytest
from harness import until
from mocks.bucket import Bucket
from regions import Restore, archived, archiving, contents, fill, now, report, started


@pytest.fixture
def bucket():
    with Bucket() as b:
        yield b
        b.shutdown()


def with_orders(c, bucket=None):
    """It is audited ten times a second."""
    words = archiving(c, bucket, late_after="200ms", verify_per_day="1024GiB")
    s = started(c)
    fill(s, "orders", range(20), 1000, partitions=1)
    assert s.ctl("archive", "backup", "orders")[0] == 0
    archived(s)
    return s, words


def error(s):
    return s.must("GET", "/v1/cluster/archives")["archives"][0].get("error", "")


def assert_recovers_whole(s, words, first, during):
    archived(s)
    until(
        "it is verified", lambda: "verified_at" in report(s)["orders"] and not error(s)
    )
    assert "archive_gap" not in s.log() and report(s)["orders"]["from"] == first
    for moment in first, during:
        assert Restore(s.cluster, *words, "--at", str(moment), "--dry-run").end() == 0
    assert Restore(s.cluster, *words, "orders=back").end() == 0
    assert contents(s, "back") == contents(s, "orders")


def cut(request, has_length=False):
    """Closes the connection halfway through the file."""
    content = request.serve()[1]
    request.send_response(200)
    if has_length:
        request.send_header("Content-Length", str(len(content)))
    request.end_headers()
    request.wfile.write(content[: len(content) // 2])
    return None, None


FAILURES = {
    "busy": lambda request: (503, "SlowDown"),
    "denied": lambda request: (403, "AccessDenied"),
    "unknown_to_a_proxy": lambda request: (404, b"<html>Not found</html>"),
    "no_content": lambda request: (204, b""),
    "closed": lambda request: (None, None),
    "cut": lambda request: cut(request, has_length=True),
    "cut_without_length": cut,
}


@pytest.mark.parametrize("failure", FAILURES)
def test_failed_reads_give_up_nothing(cluster, bucket, failure):
    def fail(request):
        if request.command == "GET" and "/items/" in request.key:
            return FAILURES[failure](request)

    s, words = with_orders(cluster(1), bucket)
    first, bucket.mood = report(s)["orders"]["from"], fail
    until("three failures", lambda: s.metric("kvs_backup_failures_total") >= 3)
    assert "archive_gap" not in s.log()
    until("the status says so", lambda: "not verified" in error(s))
    assert "verified_at" not in report(s)["orders"]
    during, bucket.mood = report(s)["orders"]["until"], lambda request: None
    assert_recovers_whole(s, words, first, during)


def test_list_that_fails_with_no_such_key_gives_up_nothing(cluster, bucket):
    s, words = with_orders(cluster(1), bucket)
    first = report(s)["orders"]["from"]
    bucket.mood = lambda request: (
        (404, "NoSuchKey") if "/items/" in request.query.get("prefix", "") else None
    )
    until("the status says so", lambda: "not verified" in error(s))
    during, bucket.mood = report(s)["orders"]["until"], lambda request: None
    assert_recovers_whole(s, words, first, during)


def test_login_page_is_not_the_content_of_a_file(cluster, bucket):
    def intercept(request):
        if pages or "/items/" in request.key:
            pages.append(request.key)
            return 200, b"<html>Please log in</html>"

    s, words = with_orders(cluster(1), bucket)
    first, pages = report(s)["orders"]["from"], []
    during, bucket.mood = report(s)["orders"]["until"], intercept
    until("a failure", lambda: error(s))
    bucket.mood = lambda request: None
    assert_recovers_whole(s, words, first, during)


def test_file_that_is_garbled_on_its_way_is_read_again(cluster, bucket):
    def garble(request):
        if request.command == "GET" and "/items/" in request.key:
            reads.append(request.key)
            return (200, request.serve()[1] + b"!") if len(reads) == 1 else None

    s, words = with_orders(cluster(1), bucket)
    first, reads = report(s)["orders"]["from"], []
    during, bucket.mood = report(s)["orders"]["until"], garble
    until("further reads", lambda: len(reads) > 2)
    assert_recovers_whole(s, words, first, during)


def test_whole_files_without_a_length_are_accepted_and_checked(cluster, bucket):
    def unmeasured(request):
        if request.command == "GET" and request.key in bucket.objects:
            request.send_response(200)
            request.end_headers()
            request.wfile.write(request.serve()[1])
            return None, None

    bucket.mood = unmeasured
    s, words = with_orders(cluster(1), bucket)
    assert_recovers_whole(s, words, *map(report(s)["orders"].get, ("from", "until")))
    name = max(n for n in [*bucket.objects] if "/orders." in n and "/items/" in n)
    content = bucket.objects[name]
    bucket.objects[name] = content[:-1] + bytes([content[-1] ^ 1])
    until("the damage is found", lambda: "archive_gap" in s.log())


def test_file_that_stays_unreadable_gets_a_backup_in_the_same_series(cluster):
    s, words = with_orders(cluster(1))
    before = report(s)["orders"]
    file = max(Path(words[0]).glob("tables/*/items/*"))
    os.link(file, away := Path(words[0] + "-file"))
    (loop := Path(words[0] + "-loop")).symlink_to(file)
    loop.rename(file)  # a link to itself, which not even root can read
    until(
        "a backup",
        lambda: report(s)["orders"].get("backup_at", 0) > before["backup_at"],
    )
    archived(s)
    assert Restore(s.cluster, *words, "--dry-run").end() == 0
    away.rename(file)
    assert_recovers_whole(s, words, before["from"], before["until"])


def test_disk_that_is_unmounted_for_a_while_keeps_its_series(cluster):
    c = cluster(1)
    disk = Path(c.folder, "disk")
    disk.mkdir()
    words = [str(disk / "archive")]
    archiving(c, to=words[0], late_after="200ms")
    s = started(c)
    fill(s, "orders", [1], partitions=1)
    archived(s)
    first = report(s)["orders"]["from"]
    away = disk.rename(Path(c.folder, "away"))
    fill(s, "orders", [2])
    during = now()
    until("some failures", lambda: s.metric("kvs_backup_failures_total") >= 10)
    away.rename(disk)
    assert_recovers_whole(s, words, first, during)


@pytest.mark.parametrize("restarts", [False, True])
def test_moments_are_promised_again_when_their_key_returns(cluster, restarts):
    def use(*keys):
        file.write_text("".join(key + "\n" for key in keys))
        s.process.send_signal(signal.SIGHUP)
        until(
            "a reload",
            lambda: len(s.must("GET", "/v1/encryption")["keys"]) == len(keys),
        )

    c, old, new = cluster(1), os.urandom(32).hex(), os.urandom(32).hex()
    file = Path(c.folder, "keys")
    file.touch(0o600)
    file.write_text(old + "\n")
    c.servers[0].settings.append(f"node.encryption.key_file={file}")
    s, _ = with_orders(c)
    first = report(s)["orders"]["from"]
    use(new, old)
    assert s.ctl("encryption", "rewrite", "--drop-history")[0] == 0
    if restarts:
        s.stop()
        file.write_text(new + "\n")
        archived(started(c))
    else:  # a running server remembers the keys that its archive needs
        file.write_text(new + "\n")
        s.process.send_signal(signal.SIGHUP)
    until("fewer moments", lambda: report(s)["orders"].get("from", 0) > first)
    use(new, old)
    until("all moments", lambda: report(s)["orders"].get("from") == first)
    assert "archive_gap" not in s.log()


def test_a_narrow_terminal_shows_whole_restore_points(cluster, monkeypatch):
    s, _ = with_orders(cluster(1))
    until("it is verified", lambda: "verified_at" in report(s)["orders"])
    monkeypatch.setenv("COLUMNS", "80")
    said = s.ctl("archive", "status", "-o", "table")[1]
    assert re.search(r"orders +[-\dT:.]+Z +[-\dT:.]+Z ", said), said


def test_restore_does_not_take_a_failed_read_for_a_missing_moment(cluster, bucket):
    s, words = with_orders(cluster(1), bucket)
    moment = str(report(s)["orders"]["until"])
    assert s.ctl("tables", "rename", "orders", "sales")[0] == 0
    until(
        "the new name", lambda: report(s).get("sales", {}).get("until", 0) > int(moment)
    )
    fill(s, "sales", [20])
    written = now()
    until("a further file", lambda: report(s)["sales"]["until"] > written)
    s.stop()
    last = max(n for n in bucket.objects if "/sales." in n and "/changes/" in n)
    west, restore = started(cluster(1)), (*words, "sales", "--at", moment, "--dry-run")
    assert Restore(west.cluster, *restore).end() == 0
    bucket.mood = lambda request: (403, "AccessDenied") if request.key == last else None
    refused = Restore(west.cluster, *restore)
    assert refused.end() == 5 and "cannot be restored" not in refused.said
