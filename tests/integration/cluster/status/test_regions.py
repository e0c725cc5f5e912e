# SPDX-License-Identifier: MIT
"""What region.md and status.md promise about zones, where these meet other features."""
import collections
import contextlib
import itertools
import random
import re
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import RAFT, Server, filled, kill, kvsctl, until
from links import KINDS, Links


def in_zones(c, zones):
    for s, zone in zip(c.servers, zones):
        s.settings.append("node.zone=" + zone)


def join(c, name, *settings):
    s = Server(c, name)
    s.settings = [*settings, RAFT + "members=[]", RAFT + "join=true"]
    s.start(f"plugins.service.metadata.join=[{c.any().url}]")
    c.servers.append(s)
    return s


def leaders(c, table):
    return [p["leader"] for p in c.partitions(table)]


def state_of(s, name):
    nodes = s.ask("GET", "/v1/metadata")[1].get("nodes", [])
    return next((n["state"] for n in nodes if n["id"] == name), None)


@contextlib.contextmanager
def steady_writes(s, table):
    def write(number):
        while not has_ended.wait(random.uniform(0, 0.02)):
            s.ask("PUT", f"/v1/tables/{table}/items/load-{number}", 1)

    has_ended = threading.Event()
    with ThreadPoolExecutor(16) as pool:
        try:
            pool.map(write, range(16))
            yield
        finally:
            has_ended.set()


@pytest.mark.parametrize("to_b_ms", [140, 30], ids=["b is farther", "b is nearer"])
def test_a_region_returns_while_programs_write(cluster, to_b_ms):
    """Region c is 100 ms away from the leader."""
    c = cluster(3, transports=["grpc"])
    in_zones(c, "abc")
    links = Links(c)
    a, b, far = filled(c.__enter__(), "t")
    kvsctl(a, "settings", "change", "--leader-zone", "a")
    until("a leads", lambda: leaders(c, "t") == ["a"])
    for (s, ms), kind in itertools.product([(b, to_b_ms), (far, 100)], KINDS):
        links.tell(a, kind, "from", s.process.pid, "delay", "both", ms // 2)

    def in_sync():
        partitions = a.must("GET", "/v1/tables/t/partitions")["partitions"]
        return sorted(partitions[0]["isr"])

    with steady_writes(a, "t"):
        with far.paused():
            until("c is out of sync", lambda: in_sync() == ["a", "b"])
        until("c is in sync again", lambda: in_sync() == ["a", "b", "c"])


def test_a_server_that_keeps_crashing_waits_longer_each_time(cluster):
    """It only stands by in the quorum, whose leader keeps the count."""
    c = cluster(3)
    a, *voters = filled(c.__enter__(), "t")
    d = join(c, "d", "node.zone=x")

    def waits():
        logs = "".join(s.log() for s in [a, *voters])
        return [int(ms) for ms in re.findall(r"node=d .*settling_ms=(\d+)", logs)]

    def restart(end):
        end(d)
        until("d is down", lambda: state_of(a, "d") == "fenced")
        d.start(f"plugins.service.metadata.join=[{a.url}]")
        until("d is up", lambda: state_of(a, "d") == "active")
        c.wait_whole()

    until("d has joined", lambda: d.ask("GET", "/readyz")[0] == 200)
    filled(c, "everywhere", replication_factor=4)
    for count in 1, 2, 3:
        restart(kill)
        until("its wait", lambda: len(waits()) == count)
    first = waits()[0]
    assert waits() == [first, 2 * first, 4 * first]

    restart(Server.stop)
    restart(kill)
    until("a further wait", lambda: len(waits()) > 3)
    assert waits()[3:] == [first]


def test_a_rebalance_waits_until_a_server_has_settled(cluster):
    c = cluster(3)
    in_zones(c, "abc")
    a, b, _ = filled(c.__enter__(), "t", leader_zone="a")
    kvsctl(b, "settings", "change", "--session-timeout", "10m")
    a.stop()
    a.start()
    c.wait_whole()
    kvsctl(b, "settings", "change", "--leader-rebalance-interval", "1s")
    until("a rebalance", lambda: any("leaders_rebalance" in s.log() for s in c.servers))
    filled(c, "later")  # this command follows any that the rebalance has proposed
    assert leaders(c, "t") != ["a"]

    kvsctl(b, "settings", "change", "--session-timeout", "1s")
    until("a leads again", lambda: leaders(c, "t") == ["a"])


def test_a_distant_majority_makes_leases_longer(cluster):
    """Only the votes travel far, so the storage servers measure no distance."""
    c = cluster(3, transports=["grpc"])
    in_zones(c, "abc")
    links = Links(c)
    a, *_ = filled(c.__enter__(), "t")

    def lease_ms():
        return a.ask("GET", "/v1/metadata")[1].get("settings", {}).get("lease")

    for s in c.servers:
        links.tell(s, "raft", "delay", "both", 40)
    until("a longer lease", lambda: lease_ms() == 1000)


def test_a_storage_server_without_a_zone_may_be_in_any(cluster):
    """As with a voter that has none. If d is in zone a, its loss stops writes."""
    c = cluster(3)
    in_zones(c, "abc")
    a, *_ = filled(c.__enter__(), "first")
    d = join(c, "d")
    until("d is ready", lambda: d.ask("GET", "/readyz")[0] == 200)
    filled(c, "t", partitions=12, replication_factor=3)
    assert any({"a", "d"} <= set(p["replicas"]) for p in c.partitions("t"))

    def is_in_doubt():
        status = a.must("GET", "/v1/cluster")
        assert not status.get("tolerates", {}).get("zone"), status
        zone = status["zones"][0]
        assert zone["can_be_lost"] is not True, zone
        codes = [risk["code"] for risk in zone["risks"]]
        return zone["can_be_lost"] is None and "replicas_lack_zone" in codes

    until("the risk", is_in_doubt)


def test_the_servers_of_the_leader_zone_share_the_leaderships(cluster):
    """With two zones and four replicas, as status.md advises."""
    c = cluster(4)
    in_zones(c, "xyxy")
    a, *_ = filled(c.__enter__(), "first")
    kvsctl(a, "settings", "change", "--leader-zone", "x")
    filled(c, "t", partitions=32)
    counts = collections.Counter(leaders(c, "t"))
    assert max(counts.values()) <= 20, counts
