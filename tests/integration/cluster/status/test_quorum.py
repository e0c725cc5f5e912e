# SPDX-License-Identifier: MIT
"""Times without a quorum, and repairs and seats that have to wait."""
import signal
import time

import pytest
from asking import healthy, reason
from harness import RAFT, filled, kill, kvsctl, until

HANG_S = 8


def members(s, role):
    found = s.must("GET", "/v1/quorum")["members"]
    return [member["id"] for member in found if member["role"] == role]


@pytest.mark.parametrize("leader_hangs", [False, True])
def test_time_without_a_quorum_is_recorded(cluster, leader_hangs):
    c = cluster(3)
    for s in c.servers:
        s.start()
    filled(c, "t")
    leader = s.must("GET", "/v1/quorum")["leader"]
    hanging = sorted(c.servers, key=lambda s: (s.name == leader) != leader_hangs)[:2]
    for s in hanging:
        s.process.send_signal(signal.SIGSTOP)
    middle_ms = (time.time() + HANG_S * 3 / 4) * 1000
    time.sleep(HANG_S)
    for s in hanging:
        s.process.send_signal(signal.SIGCONT)

    def is_recorded():
        outages = s.must("GET", "/v1/outages")["outages"]
        gaps = [o for o in outages if o["code"] == "no_quorum"]
        return any(o["began_at"] < middle_ms < o.get("ended_at", 0) for o in gaps)

    until("the gap is recorded", is_recorded)


def test_status_says_why_nothing_is_replaced(cluster):
    c = cluster(3)
    for s in c.servers:
        s.start()
    a, b, last = filled(c, "t")
    kvsctl(a, "settings", "change", "--repair-after", "1s")
    kill(last)
    reason(a, "repair_waits", "a third of the servers")
    reason(a, "seat_waits", "no standby")
    last.start()
    healthy(a)


def test_standby_whose_disk_hangs_is_passed_over(cluster, tmp_path):
    c = cluster(5)
    a, b, voter, sick, well = c.servers
    listed = ",".join(f"{s.name}@{s.raft}" for s in (a, b, voter))
    for s in a, b, voter:
        s.start(f"{RAFT}members=[{listed}]")
    (tmp_path / "shim").write_text("--000000+00000000000-")
    sick.shim(KVS_SHIM=str(tmp_path / "shim"))
    for s in sick, well:
        join = f"plugins.service.metadata.join={a.url}"
        s.start(RAFT + "members=[]", RAFT + "join=true", join)
        until("it has joined", lambda: s.name in members(a, "standby"))
    healthy(a)
    with open(tmp_path / "shim", "r+") as file:
        file.write("--600000")
    kvsctl(a, "settings", "change", "--repair-after", "1s")
    kill(voter)
    until("e votes", lambda: sorted(members(a, "voter")) == ["a", "b", "e"])
