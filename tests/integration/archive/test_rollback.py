# SPDX-License-Identifier: MIT
"""Backups and archives of this release, restored to servers of the last one."""
import shlex

import pytest
from harness import LAST_RELEASE, SmallCluster, release, until
from transfers import BACKUP, archived, ctl, now_ms

SEAT = {"name": "seat", "path": "$.seat", "type": "number", "unique": "table"}
NEWER = dict(check="@.seat > 0", keep_previous=True, leader_zone="a")


@pytest.fixture
def old(build):
    with SmallCluster(1, version=release(LAST_RELEASE)) as c:
        c.wait_whole()
        c.any().build = str(build)  # for kvsctl
        yield c


@pytest.fixture
def new(cluster, tmp_path):
    archive = f"{BACKUP}to={tmp_path / 'archive'}", BACKUP + "changes_every=20ms"
    c = cluster(1, "node.zone=a", *archive).__enter__()
    c.wait_level()
    return c


@pytest.mark.parametrize("name", [*NEWER, "unique"])
def test_no_setting_is_lost_in_silence(new, old, tmp_path, name):
    server, backup = old.any(), str(tmp_path / "b")
    new.create("plain")
    new.create("t", **{name: NEWER[name]} if name in NEWER else {"indexes": [SEAT]})
    ctl(new.any(), "backup", backup)
    ctl(server, "restore", backup, "plain")
    status, said = server.ctl("restore", backup, "t")
    assert status == 1 and name in said and "--lose settings" in said, said
    assert server.ask("GET", "/v1/tables/t")[0] == 404
    ctl(server, "restore", backup, "t", "--lose", "settings")


def test_an_advised_command_keeps_all_that_was_accepted(new, old, tmp_path):
    server, backup = old.any(), str(tmp_path / "b")
    new.create("t", indexes=[SEAT])
    put = "PUT", "/v1/tables/t/items/k", {"seat": 1}, {"Idempotency-Key": "recent"}
    until("a put", lambda: new.any().ask(*put)[0] < 300)
    ctl(new.any(), "backup", backup)
    old.create("t")
    old.write("t")
    _, said = server.ctl("restore", backup, "--lose", "settings", "--lose", "retries")
    advice = next(line for line in said.splitlines() if "t=t_restored" in line)
    _, option, endpoint, *words = shlex.split(advice)
    assert (option, endpoint) == ("--endpoint", server.url)  # ctl adds it again
    ctl(server, *words)


@pytest.mark.parametrize("more", [[], ["--leader-zone", "a"]], ids=["table", "cluster"])
def test_a_refused_restore_leaves_the_settings_of_the_cluster(new, old, tmp_path, more):
    server, restore = old.any(), ["restore", str(tmp_path / "archive"), "--settings"]
    ctl(new.any(), "settings", "change", "--repair-after", "7m", *more)
    new.create("t", indexes=[] if more else [SEAT])
    new.any().must("PUT", "/v1/tables/t/items/k", {"seat": 1})
    archived(new.any(), now_ms(), "t")
    before = server.must("GET", "/v1/configuration")
    status, said = server.ctl(*restore)
    assert status == 1 and "--lose settings" in said, said
    assert server.must("GET", "/v1/configuration") == before
    assert "7m" in ctl(server, *restore, "--lose", "settings,retries")
    assert server.must("GET", "/v1/configuration") != before


def test_a_lost_setting_is_not_called_a_default(new, old, tmp_path):
    ctl(new.any(), "settings", "change", "--leader-zone", "a")
    new.create("t")
    new.any().must("PUT", "/v1/tables/t/items/k", 1)
    archived(new.any(), now_ms(), "t")
    options = "--settings", "--lose", "settings,retries", "-o", "table"
    said = ctl(old.any(), "restore", tmp_path / "archive", *options)
    assert "leader_zone" in said and "had the defaults" not in said, said
