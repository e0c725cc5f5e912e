# SPDX-License-Identifier: MIT
"""What region.md and status.md promise about zones, where these meet other features."""
import collections
import contextlib
import itertools
import random
import threading
import time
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
    c = cluster(3)
    in_zones(c, "abc")
    a, b, _ = filled(c.__enter__(), "t")
    kvsctl(b, "settings", "change", "--leader-zone", "a")
    until("a leads", lambda: leaders(c, "t") == ["a"])
    waits = []
    for _ in range(3):
        kill(a)
        until("another one leads", lambda: leaders(c, "t") in (["b"], ["c"]))
        a.start()
        begun = time.monotonic()
        until("a leads again", lambda: leaders(c, "t") == ["a"])
        waits.append(round(time.monotonic() - begun))
    assert waits[-1] >= 25, waits


def test_a_storage_server_without_a_zone_may_be_in_any(cluster):
    """As with a voter that has none. If d is in zone a, its loss stops writes."""
    c = cluster(3)
    in_zones(c, "abc")
    a, *_ = filled(c.__enter__(), "first")
    d = join(c, "d")
    until("d is ready", lambda: d.ask("GET", "/readyz")[0] == 200)
    filled(c, "t", partitions=12, replication_factor=3)
    assert any({"a", "d"} <= set(p["replicas"]) for p in c.partitions("t"))
    zones = a.must("GET", "/v1/cluster")["zones"]
    assert zones[0]["can_be_lost"] is not True, zones


def test_the_servers_of_the_leader_zone_share_the_leaderships(cluster):
    """With two zones and four replicas, as status.md advises."""
    c = cluster(4)
    in_zones(c, "xyxy")
    a, *_ = filled(c.__enter__(), "first")
    kvsctl(a, "settings", "change", "--leader-zone", "x")
    filled(c, "t", partitions=32)
    counts = collections.Counter(leaders(c, "t"))
    assert max(counts.values()) <= 20, counts
