# SPDX-License-Identifier: MIT
"""Files that are spoilt under a running server, and archives that lose their worth."""
import json
import os
import secrets
import shutil
import signal
import time
from pathlib import Path

import pytest
from asking import healthy, lines, reason, suggestion
from harness import filled, kvsctl, until

QUICK = "node.reload_interval=100ms"
BACKUP = "plugins.service.backup."


def new_key():
    return secrets.token_hex(32)


def archived(server, name):
    def has_it():
        reports = server.must("GET", "/v1/cluster/archives")["archives"]
        return any(
            t["name"] == name and "from" in t for r in reports for t in r["tables"]
        )

    until(f"{name} is archived", has_it)


@pytest.fixture
def server(cluster):
    """With a key, an archive and the table orders."""
    c = cluster(1, QUICK, BACKUP + "changes_every=200ms", BACKUP + "tables=[orders*]")
    (s,) = c.servers
    s.archive, s.key = c.folder + "/archive", new_key()
    s.settings.append(f"{BACKUP}to={s.archive}")
    s.set_keys(s.key)
    s.start()
    filled(c, "orders", partitions=2)
    archived(s, "orders")
    return s


def restore(s):
    words = ("orders=copy", "--dry-run", "--key-file", s.data + ".keys")
    return s.ctl("restore", s.archive, *words)


def assert_restarts_and_restores(s):
    healthy(s)
    status, said = restore(s)
    assert status == 0, said
    s.stop()
    s.start()
    s.cluster.wait_whole()
    archived(s, "orders")


def assert_offered_points_open(s):
    key = "--key-file", s.data + ".keys"
    rows = s.kvsctl("archive", "status", s.archive, *key).stdout.splitlines()
    points = [row["from"] for row in map(json.loads, rows) if "from" in row]
    assert points
    for ms in points:
        at = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(ms // 1000))
        words = "orders=copy", "--dry-run", "--at", f"{at}.{ms % 1000:03}Z"
        s.kvsctl("restore", s.archive, *words, *key)


def test_key_that_is_put_back_is_all_that_is_needed(server):
    server.set_keys(new_key())
    reason(server, "key_missing", "could not restart")
    server.cluster.write("orders")
    server.set_keys(server.key)
    assert_restarts_and_restores(server)


@pytest.mark.parametrize("is_split", [False, True])
def test_rewrite_saves_data_whose_key_is_lost(server, is_split):
    if is_split:
        kvsctl(server, "tables", "change", "orders", "--partitions", "4")
    server.set_keys(new_key())
    advice = reason(server, "key_missing")["advice"]
    status, said = server.ctl("encryption", "rewrite")
    assert status == 1 and "--drop-history" in said, said
    status, said = server.ctl(*advice.split("kvsctl ")[1].split())
    assert status == 0, said
    assert_offered_points_open(server)
    assert_restarts_and_restores(server)


def test_rewrite_ends_with_a_backup(server):
    key = new_key()
    server.set_keys(key, server.key)
    until("a reload", lambda: len(server.must("GET", "/v1/encryption")["keys"]) == 2)
    kvsctl(server, "encryption", "rewrite", "--drop-history")
    server.stop(signal.SIGKILL)
    server.set_keys(key)
    server.start(BACKUP + f"to={server.archive}-other")
    healthy(server)
    status, said = restore(server)
    assert status == 0, said


@pytest.mark.parametrize("interval", ["100ms", "0s"])
def test_emptied_file_is_noticed_without_a_reload(cluster, interval):
    (s,) = cluster(1, f"node.reload_interval={interval}").servers
    s.set_keys(new_key())
    s.start()
    healthy(s)
    os.truncate(s.data + ".keys", 0)
    reason(s, "keys_unreadable", ".keys")
    assert "reloading" not in s.log()


def test_key_that_anyone_can_read_is_a_suggestion(server):
    assert lines(server, "suggestions", "key_exposed") == []
    os.chmod(server.cluster.folder, 0o755)
    os.chmod(server.data + ".keys", 0o644)
    if all(p.stat().st_mode & 1 for p in Path(server.data).parents):
        suggestion(server, "key_exposed", ".keys")
    healthy(server)


def test_plugin_that_was_uninstalled(cluster, build, tmp_path):
    plugin = shutil.copy(build / "lib/kvs/plugins/index-hash.so", tmp_path)
    (s,) = cluster(1, QUICK, f"node.plugin_dir={tmp_path}").servers
    s.start()
    healthy(s)
    os.unlink(plugin)
    reason(s, "plugin_gone", plugin)


def test_plugin_in_a_folder_that_only_the_next_start_uses(cluster, tmp_path):
    c = cluster(1, QUICK)
    (tmp_path / "etc/conf.d").mkdir(parents=True)
    shutil.copy(c.source + "/etc/standalone.yaml", tmp_path / "etc")
    c.source = str(tmp_path)
    (s,) = c.servers
    s.start()
    healthy(s)
    (tmp_path / "etc/conf.d/a.yaml").write_text(
        "plugins: {procedure: {redis: {}}, command: {rate: {}}}"
    )
    reason(s, "settings_invalid", "command-rate.so")
    (tmp_path / "etc/conf.d/b.yaml").write_text(
        f"node: {{plugin_dir: '{c.build}/tests/commands'}}"
    )
    healthy(s)


def test_follower_with_invalid_settings(cluster, tmp_path):
    c = cluster(3, QUICK)
    for s in c.servers:
        (tmp_path / s.name).write_text("0123456789abcdef" * 4 + "\n")
        s.start(f"node.access.cluster_secret_file={tmp_path / s.name}")
    healthy(s)
    leader = s.must("GET", "/v1/quorum")["leader"]
    other = next(s.name for s in c.servers if s.name != leader)
    (tmp_path / other).rename(tmp_path / "away")
    found = reason(s, "settings_invalid")
    assert found["subject"] == other and "cluster_secret_file" in found["text"]
    (tmp_path / "away").rename(tmp_path / other)
    healthy(s)


def test_table_that_has_left_the_archive_stays_named(server):
    kvsctl(server, "tables", "rename", "orders", "sales")
    suggestion(server, "left_archive", "sales")
    suggestion(server, "archive_pattern", "orders*")
    server.must("POST", "/v1/quorum/snapshot")
    server.stop()
    server.start()
    suggestion(server, "left_archive", "sales")
    healthy(server)
    kvsctl(server, "archive", "forget")
    suggestion(server, "archive_pattern")
    assert lines(server, "suggestions", "left_archive") == []
