# SPDX-License-Identifier: MIT
"""A backup of this release, restored to servers of the last one."""
import pytest
from harness import LAST_RELEASE, SmallCluster, release

SEAT = {"name": "seat", "path": "$.seat", "type": "number", "unique": "table"}
NEWER = dict(check="@.seat > 0", keep_previous=True, leader_zone="a")


@pytest.mark.parametrize("name", [*NEWER, "unique"])
def test_no_setting_is_lost_in_silence(cluster, tmp_path, name):
    new, backup = cluster(1, "node.zone=a").__enter__(), str(tmp_path / "b")
    new.wait_level()
    new.create("plain")
    new.create("t", **{name: NEWER[name]} if name in NEWER else {"indexes": [SEAT]})
    assert new.any().ctl("backup", backup)[0] == 0
    with SmallCluster(1, version=release(LAST_RELEASE)) as old:
        old.wait_whole()
        server = old.any()
        server.build = new.build  # for kvsctl
        assert server.ctl("restore", backup, "plain")[0] == 0
        status, said = server.ctl("restore", backup, "t")
        assert status == 1 and name in said and "--lose settings" in said, said
        assert server.ask("GET", "/v1/tables/t")[0] == 404
        assert server.ctl("restore", backup, "t", "--lose", "settings")[0] == 0
