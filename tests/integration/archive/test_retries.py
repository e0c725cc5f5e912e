# SPDX-License-Identifier: MIT
"""A restored table does not apply the retry of a recent write again (B9)."""
import json
import signal
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
from harness import Server, SmallCluster, until
from transfers import BACKUP, COMMIT, archived, ctl, now_ms

KEYS = [f"k{n}" for n in range(12)]


def send(server, table, tag):
    """Adds 1 to each key four times. Returns the statuses, also those within the batch."""
    adds = [{"op": "add", "key": key, "by": 1} for key in KEYS]
    batch = f"/v1/tables/{table}/batch"
    requests = [
        ("batch", batch, adds),
        ("transaction", COMMIT, [add | {"table": table} for add in adds]),
        *((add["key"], batch, [add]) for add in adds),
    ]
    keyed = [(f"{tag}-{name}", path, body) for name, path, body in requests]
    keyed += [(f"{n:x}~{tag:_<10}", batch, [add]) for n, add in enumerate(adds)]
    statuses = set()
    for key, path, body in keyed:

        def attempt():
            status, answer = server.ask("POST", path, body, {"Idempotency-Key": key})
            found = {r["status"] for r in answer} if status == 200 else {status}
            return not found & {0, 404, 429, 503, 504} and found

        statuses |= until("a response", attempt)
    return statuses


def values(server, table):
    items = server.must("GET", f"/v1/tables/{table}/items")["items"]
    return {int(item["value"]) for item in items}


def recognizes(server, table, *tags):
    before = values(server, table)
    assert before == {4 * len(tags)}
    for tag in tags:
        assert send(server, table, tag) == {410}
    assert values(server, table) == before
    assert send(server, table, "new") == {204}


def started(cluster, *settings, count=1):
    c = cluster(count, *settings).__enter__()
    c.create("a", partitions=4)
    send(c.any(), "a", "one")
    return c


@pytest.mark.parametrize("options", [[], ["--partitions", 3], ["--partitions", 8]])
def test_a_backup_has_responses_and_the_traces_of_dropped_ones(
    cluster, tmp_path, options
):
    server = started(cluster, "plugins.service.storage.idempotency.keys_max=100").any()
    put = "PUT", "/v1/tables/a/items/k0", 0
    for n in range(100):  # each is remembered, and displaces an older response
        server.ask(*put, {"Idempotency-Key": f"later-{n}", "If-None-Match": "*"})
    ctl(server, "backup", tmp_path / "b")
    ctl(server, "restore", tmp_path / "b", "a=r", *options)
    recognizes(server, "r", "one")


def http_backup(server: Server, table: str) -> bytes:
    with urlopen(Request(f"{server.url}/v1/tables/{table}/backup", method="POST")) as r:
        return bytes(r.read())


def http_restore(server: Server, query: str, backup: bytes) -> tuple[int, str]:
    try:
        with urlopen(f"{server.url}/v1/restore?{query}", backup) as r:
            return r.status, r.read().decode()
    except HTTPError as error:
        return error.code, error.read().decode()


@pytest.mark.parametrize("partitions", [3, 4])
def test_a_backup_over_http_has_traces_for_the_server_and_for_kvsctl(
    cluster: type[SmallCluster], tmp_path: Path, partitions: int
) -> None:
    server = started(cluster).any()
    ctl(server, "tables", "change", "a", "--partitions", 8)
    backup = http_backup(server, "a")
    head, *items, _ = map(json.loads, backup.splitlines())
    assert head["recent"] and {item["key"] for item in items} == set(KEYS)
    query = f"table=r&partitions={partitions}"
    assert http_restore(server, query + "&dry_run=true", backup)[0] == 200
    status, text = http_restore(server, query, backup)
    assert (status, json.loads(text)["items"]) == (201, len(KEYS))
    recognizes(server, "r", "one")
    (tmp_path / "b").write_bytes(backup)
    ctl(server, "restore", tmp_path / "b", "a=s", "--partitions", partitions)
    recognizes(server, "s", "one")


def crc32c(data: bytes) -> int:
    table = list(range(256))
    for _ in range(8):
        table = [n >> 1 ^ (0x82F63B78 if n & 1 else 0) for n in table]
    crc = 0xFFFFFFFF
    for byte in data:
        crc = table[(crc ^ byte) & 255] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def test_a_first_line_with_many_traces_is_read_in_pieces(
    cluster: type[SmallCluster], tmp_path: Path
) -> None:
    server = started(cluster).any()
    first, *segments = http_backup(server, "a").split(b"\t")
    words = "".join(f"{n:016x}{0:08x}{now_ms() // 1000:08x} " for n in range(16000))
    more = {"traces": words, "partition": 0, "of": 4, "until": now_ms() + 600_000}
    padding = [json.dumps(more, separators=(",", ":")).encode()] * 5
    padded = b"\t".join([first, b"\t,".join([*padding, segments[0]]), *segments[1:]])
    at = padded.index(b'{"end":')
    end = json.loads(padded[at:]) | {"crc32c": f"{crc32c(padded[:at]):08x}"}
    backup = padded[:at] + json.dumps(end).encode()
    assert http_restore(server, "table=r", backup)[0] == 201
    recognizes(server, "r", "one")
    (tmp_path / "b").write_bytes(backup)
    ctl(server, "restore", tmp_path / "b", "a=s")
    recognizes(server, "s", "one")


def test_traces_over_http_are_under_the_checksum_and_can_be_given_up(
    cluster: type[SmallCluster], tmp_path: Path
) -> None:
    server = started(cluster).any()
    backup = http_backup(server, "a")
    segments = backup.split(b"\t")
    cut = b"\t".join(segments[:2] + segments[3:])
    assert "checksum" in http_restore(server, "table=r", cut)[1]
    (tmp_path / "b").write_bytes(cut)
    assert "checksum" in server.ctl("restore", str(tmp_path / "b"), "a=r")[1]
    assert http_restore(server, "table=r&lose=retries", backup)[0] == 201
    assert send(server, "r", "one") == {204}


def test_a_backup_over_http_without_traces_keeps_the_seed(
    cluster: type[SmallCluster],
) -> None:
    c = cluster(1).__enter__()
    c.create("a", partitions=4)
    c.any().must("PUT", "/v1/tables/a/items/k", 1)
    backup = http_backup(c.any(), "a")
    head, _, _ = map(json.loads, backup.splitlines())
    assert "recent" not in head
    assert http_restore(c.any(), "table=r", backup)[0] == 201
    assert c.any().must("GET", "/v1/tables/r")["hash"] == head["table"]["hash"]


def test_traces_are_replicated_and_outlast_a_crash_a_split_and_a_further_backup(
    cluster, tmp_path
):
    ctl(started(cluster).any(), "backup", tmp_path / "first")
    other = cluster(2).__enter__()
    other.wait_level()
    server = other.servers[0]
    ctl(server, "restore", tmp_path / "first", "--replication-factor", 2)
    for s in other.servers:
        s.stop(signal.SIGKILL)
        s.start()
    other.wait_whole()
    ctl(server, "tables", "change", "a", "--partitions", 8)
    ctl(server, "backup", tmp_path / "second")
    ctl(server, "restore", tmp_path / "second", "a=r")
    recognizes(server, "a", "one")
    recognizes(server, "r", "one")


def test_an_archive_has_traces_in_its_backups_and_in_its_changes(cluster, tmp_path):
    archive = tmp_path / "archive"
    c = started(cluster, f"{BACKUP}to={archive}", BACKUP + "changes_every=20ms")
    archived(c.any(), now_ms(), "a")
    ctl(c.any(), "archive", "backup", "a")
    send(c.any(), "a", "two")
    archived(c.any(), now_ms(), "a")
    other = cluster(1).__enter__()
    other.create("a", partitions=2)
    ctl(other.any(), "restore", archive, "--replace")
    recognizes(other.any(), "a", "one", "two")


def test_damaged_traces_fail_a_restore_unless_their_loss_is_accepted(cluster, tmp_path):
    server = started(cluster).any()
    ctl(server, "backup", tmp_path / "b")
    (tmp_path / "b/a.traces").write_text("")
    status, text = server.ctl("restore", str(tmp_path / "b"), "a=r")
    assert status != 0 and "--lose retries" in text
    ctl(server, "restore", tmp_path / "b", "a=r", "--lose", "retries")
    assert send(server, "r", "one") == {204}


def test_an_encrypted_backup_hides_its_traces(cluster, tmp_path):
    server = started(cluster).any()
    (tmp_path / "key").write_text("5a" * 32 + "\n")
    (tmp_path / "key").chmod(0o600)
    ctl(server, "backup", tmp_path / "b", "--key-file", tmp_path / "key")
    assert b"traces" not in (tmp_path / "b/a.traces").read_bytes()
    ctl(server, "restore", tmp_path / "b", "a=r", "--key-file", tmp_path / "key")
    recognizes(server, "r", "one")


def test_expired_traces_are_not_needed(cluster, tmp_path):
    server = started(cluster, "plugins.service.storage.idempotency.window=2s").any()
    ctl(server, "backup", tmp_path / "b")
    (table,) = json.loads((tmp_path / "b/manifest.json").read_text())["tables"]
    expiry_ms = table.get("traces", {}).get("until", 0)
    until("they have expired", lambda: now_ms() > expiry_ms)
    (tmp_path / "b/a.traces").unlink(missing_ok=True)
    ctl(server, "restore", tmp_path / "b", "a=r")
