#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The status says which zones can be lost, and its advice makes that true.

    zones.py SOURCE_DIR BUILD_DIR [NAME..]"""
import shlex
from typing import Any

from servers import RAFT, Cluster, Process, Server
from servers import filled, kill, kvsctl, reserve, run_tests, until


def in_zones(zones: str, *settings: str) -> Cluster:
    c = Cluster(len(zones), *settings)
    for s, zone in zip(c.servers, zones):
        s.settings = ["node.zone=" + zone]
    return c


def outlook(s: Server) -> dict[str, Any]:
    """For each zone: True if it can be lost, and otherwise the codes of its risks."""
    zones = s.must("GET", "/v1/cluster")["zones"]
    return {
        z["name"]: z["can_be_lost"] or [r["code"] for r in z["risks"]] for z in zones
    }


def risk(s: Server, code: str) -> Any:
    zones = s.must("GET", "/v1/cluster")["zones"]
    return next(r for z in zones for r in z["risks"] if r["code"] == code)


def status(s: Server) -> str:
    return " ".join(s.ctl("cluster", "status", "-o", "table")[1].split())


def join(c: Cluster, name: str, zone: str) -> None:
    s = Server(c, name)
    s.settings = ["node.zone=" + zone, RAFT + "members=[]", RAFT + "join=true"]
    c.servers.append(s)
    s.start(f"plugins.service.metadata.join=[{c.any().url}]")


def join_only_metadata(c: Cluster, name: str, zone: str) -> None:
    data = f"{c.folder}/{name}"
    server = Process((c.source, c.build), "metadata", data, data + ".log")
    settings = [f"node.id={name}", f"node.zone={zone}", "node.threads=1"]
    settings += [f"plugins.transport.rest.listen=127.0.0.1:{reserve()}"]
    settings += [f"{RAFT}listen=127.0.0.1:{reserve()}", RAFT + "members=[]"]
    settings += [RAFT + "join=true", f"plugins.service.metadata.join=[{c.any().url}]"]
    process = server.launch(settings)
    c.stack.callback(process.wait)
    c.stack.callback(process.kill)


def three_zones() -> None:
    """The option `leader_zone` counts once, too."""

    def leader_zone(s: Server) -> Any:
        settings = s.must("GET", "/v1/configuration")["configuration"]
        return next(x["value"] for x in settings if x["name"] == "leader_zone")

    with in_zones("xyz", "plugins.service.metadata.leader_zone=y") as c:
        a, _, last = filled(c, "t")
        until("the option", lambda: leader_zone(a) == "y")
        kvsctl(a, "settings", "change", "--leader-zone", "x")
        until("no risk", lambda: outlook(a) == {"x": True, "y": True, "z": True})
        until("its text", lambda: "keep serving without zone x, y or z." in status(a))
        last.stop()
        both = ["voters_down", "replicas_behind"]
        until("two risks", lambda: outlook(a) == {"x": both, "y": both, "z": True})
        until(
            "their text", lambda: "not keep serving without zone x or y." in status(a)
        )
        assert leader_zone(a) == "x"


def two_zones() -> None:
    """Follows the advice step by step, and then loses each of the two zones."""
    voters, replicas = "voters_share_zone", "replicas_share_zone"
    with in_zones("xxy") as c:
        a, *_ = filled(c, "t", partitions=4)
        until("both risks", lambda: outlook(a) == {"x": [voters, replicas], "y": True})
        until("the advice", lambda: "a metadata server in a third zone" in status(a))

        join_only_metadata(c, "witness", "z")
        until("a vote", lambda: outlook(a) == {"x": [replicas], "y": True, "z": True})
        assert "add storage servers" in risk(a, replicas)["advice"]

        join(c, "d", "y")
        command = until("more replicas", lambda: risk(a, replicas).get("command"))
        assert command == "kvsctl tables change t --replication-factor 4"
        kvsctl(a, *shlex.split(command)[1:])

        for lost in c.servers[:2], c.servers[2:]:
            until("no risk", lambda: outlook(a) == {"x": True, "y": True, "z": True})
            c.wait_whole()
            kill(*lost)
            c.write("t", 8)
            until("all items", lambda: c.serves(c.any(), "t"))
            for s in lost:
                s.start(RAFT + "members=[]", RAFT + "join=true")


run_tests(three_zones, two_zones)
