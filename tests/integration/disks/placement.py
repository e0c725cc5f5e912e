#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Replicas go where there is memory and another zone, and those of a lost server are replaced without an operator.

    placement.py SOURCE_DIR BUILD_DIR [NAME..]"""
import os

from servers import RAFT, Cluster, Server, filled, kill, kvsctl, named, run_tests, until

LIMIT = "plugins.service.storage.memory_limit="


def nodes(s):
    return {n["id"]: n for n in s.must("GET", "/v1/nodes")["nodes"]}


def jobs(s):
    return [(j["kind"], j["state"]) for j in s.must("GET", "/v1/jobs")["jobs"]]


def suggestions(s):
    return {x["code"]: x for x in s.must("GET", "/v1/cluster")["suggestions"]}


def repair_and_return():
    with Cluster(4, "plugins.service.metadata.auto_balance=true") as c:
        a, _, _, lost = c.servers
        until("four servers", lambda: len(nodes(a)) == 4)
        filled(c, "t", partitions=8, replication_factor=3)
        filled(c, "single", partitions=4, replication_factor=1)
        a.must("PATCH", "/v1/configuration", {"repair_after": "1s"})
        kill(lost)
        until("the repair", lambda: ("repair", "done") in jobs(a))
        assert nodes(a)["d"]["holds"] == 1, "only the replica that has no other stays"
        until("three replicas", lambda: all(len(p["isr"]) == 3 for p in a.must("GET", "/v1/tables/t/partitions")["partitions"]))
        c.write("t", 20)
        lost.start()
        until("the balance", lambda: ("balance", "done") in jobs(a))
        c.wait_whole()
        assert {n["holds"] for n in nodes(a).values()} == {7}, nodes(a)


def no_room():
    """Two partitions have 60 % of a server each."""
    with Cluster(3, LIMIT + "16MiB") as c:
        a, *_ = c.servers
        until("three servers", lambda: len(nodes(a)) == 3)
        c.create("t", partitions=2, replication_factor=1)
        for first in range(0, 1900, 100):
            a.must("POST", "/v1/tables/t/batch",
                   [{"op": "put", "key": str(key), "value": os.urandom(5000).hex()} for key in range(first, first + 100)])
        one, other = (p["leader"] for p in a.must("GET", "/v1/tables/t/partitions")["partitions"])
        assert a.must("POST", "/v1/cluster/balance?dry_run=true")["copies"] == 0
        kvsctl(a, "nodes", "remove", one)
        empty, = (s for s in c.servers if s.name not in (one, other))
        assert nodes(a)[empty.name]["holds"] == 1
        job = a.must("DELETE", f"/v1/nodes/{other}")["id"]
        named(a, empty.name, "job_waits")
        assert a.must("GET", f"/v1/jobs/{job}")["waits_for"]["cause"] == "memory"
        assert nodes(a)[empty.name]["holds"] == 1
        kvsctl(a, "nodes", "remove", other, "--force")
        assert nodes(a)[empty.name]["holds"] == 2


def uneven():
    """New tables avoid a small server, and a move to it waits unless the operator insists."""
    c = Cluster(3, LIMIT + "256MiB")
    c.servers[2].settings = [LIMIT + "8MiB"]
    with c:
        a, *_ = c.servers
        until("three limits", lambda: len(nodes(a)) == 3 and all(n.get("memory_limit_bytes") for n in nodes(a).values()))
        c.create("t", partitions=1, replication_factor=1)
        c.create("many", partitions=8, replication_factor=1)
        assert nodes(a)["c"]["holds"] == 0, nodes(a)
        for first in range(0, 1000, 100):
            a.must("POST", "/v1/tables/t/batch",
                   [{"op": "put", "key": str(key), "value": os.urandom(5000).hex()} for key in range(first, first + 100)])
        holder = c.leader("t").name
        job = a.must("POST", "/v1/tables/t/partitions/0/reassign", {"replicas": ["c"]})["id"]
        named(a, "c", "job_waits")
        assert a.must("GET", f"/v1/jobs/{job}")["waits_for"]["cause"] == "memory" and nodes(a)["c"]["holds"] == 0
        kvsctl(a, "partitions", "move", "t/0", holder, "c", "--force")
        until("the new leader", lambda: c.leader("t").name == "c")
        kvsctl(a, "partitions", "move", "t/0", "c", holder)


def roles(s):
    return {m["id"]: m["role"] for m in s.must("GET", "/v1/quorum")["members"]}


def voters_move():
    """Two of three voters share a zone. Of two standbys in a third zone, the operator has asked for one as such."""
    c = Cluster(3)
    for s, zone in zip(c.servers, "xxy"):
        s.settings = ["node.rack=" + zone]
    with c:
        a = c.servers[0]
        filled(c, "t")
        for name in "de":
            s = Server(c, name)
            s.settings = ["node.rack=z", RAFT + "members=[]", RAFT + "join=true"]
            c.servers.append(s)
            if name == "d":
                s.start()
                a.must("POST", "/v1/quorum/members", {"id": "d", "address": s.raft, "role": "standby"}, also=[409])
                until("the advice", lambda: suggestions(a).get("voters_share_zone", {}).get("command"))
            else:
                s.start(f"plugins.service.metadata.join=[{a.url}]")
        until("a voter in each zone", lambda: {n for n, role in roles(a).items() if role == "voter"} in ({"a", "c", "e"}, {"b", "c", "e"}))
        kill(c.servers.pop())
        kvsctl(a, "quorum", "remove", "e")
        until("a standby without `join` votes", lambda: roles(a)["d"] == "voter")


def voters_lost():
    """Five servers lose two voters for good, one after the other. A sixth was asked for as a standby."""
    with Cluster(3) as c:
        filled(c, "t")
        for name in "def":
            s = Server(c, name)
            s.settings = [RAFT + "members=[]", RAFT + "join=true"]
            c.servers.append(s)
            if name == "d":
                s.start()
                c.any().must("POST", "/v1/quorum/members", {"id": "d", "address": s.raft, "role": "standby"}, also=[409])
            else:
                s.start(f"plugins.service.metadata.join=[{c.any().url}]")
        a, b, _, d, *_ = c.servers
        until("six servers", lambda: len(roles(d)) == 6 and len(nodes(d)) == 6)
        d.must("PATCH", "/v1/configuration", {"repair_after": "2s"})
        for lost in a, b:
            kill(lost)
            until("a standby in its place", lambda n=lost.name: (now := roles(d))[n] == "standby" and list(now.values()).count("voter") == 3)
            until("its replica is rebuilt", lambda n=lost.name: n not in c.partition("t")["replicas"])
            c.write("t")
        for s in a, b:
            s.start(RAFT + "members=[" + ",".join(f"{m.name}@{m.raft}" for m in c.servers[:3]) + "]")
        c.wait_whole()
        assert {n for n, role in roles(a).items() if role == "voter"} == {"c", "e", "f"}


def zones():
    """A table is created while a zone is down, and three of five voters are in one zone."""
    c = Cluster(5)
    for s, zone in zip(c.servers, "xxxyz"):
        s.settings = ["node.rack=" + zone]
    with c:
        a, *_, last = c.servers
        until("five servers", lambda: len(nodes(a)) == 5)
        filled(c, "first", replication_factor=3)
        last.stop()
        c.create("t", partitions=4, replication_factor=3)
        c.write("t")
        last.start()
        until("the advice", lambda: suggestions(a).get("replicas_share_zone", {}).get("command") == "kvsctl nodes balance")
        c.wait_whole()
        kvsctl(a, "nodes", "balance")
        c.wait_whole()
        assert set(suggestions(a)) == {"voters_share_zone"}, suggestions(a)
        assert a.must("GET", "/v1/cluster")["tolerates"] == {"server": True, "zone": False}
        kvsctl(a, "quorum", "remove", "b")
        kvsctl(a, "quorum", "remove", "c")
        until("no risk", lambda: a.must("GET", "/v1/cluster")["tolerates"]["zone"])


run_tests(repair_and_return, no_room, uneven, zones, voters_move, voters_lost)
