#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The procedures of sdk/manual/disks.md, as an operator does them who loses power after each step and begins again.

    procedures.py SOURCE_DIR BUILD_DIR [NAME..]"""
import glob
import itertools
import os
import re
import shutil

from servers import RAFT, Cluster, copy, filled, kill, kvsctl, named, run_tests, until


def interrupted(c, *steps):
    """Does the first step, then the first two, and so on. In between, all servers are killed."""
    for count in range(1, len(steps) + 1):
        kill(*(s for s in c.servers if s.runs()))
        for step in steps[:count]:
            step()
    c.wait_whole()


def start(*servers):
    for s in servers:
        s.start()


def forget(*servers):
    for s in servers:
        shutil.rmtree(s.data + "/consensus", ignore_errors=True)


def rebuild(server, *more):
    def attempt():
        status, said = server.ctl("cluster", "rebuild", "-o", "table", *more)
        return said if status == 0 or "rebuilt already" in said else None
    return until("a rebuild", attempt)


def accept(server, *words):
    """An attempt before the interruption may have taken effect. Only once the server has registered does the map show damage."""
    until("the server", lambda: server.ask("GET", "/readyz")[0] == 200)
    until("kvsctl " + " ".join(words), lambda: server.ctl(*words, "--accept-data-loss")[0] == 0 or server.cluster.is_whole())


def no_whole_copy():
    with Cluster(1) as c:
        s, = filled(c, "t")
        s.snapshot()
        c.items["t"] = {}
        s.stop()
        for path in glob.glob(s.data + "/journal/*.seg") + glob.glob(s.data + "/snapshots/*.snap"):
            os.remove(path)
        interrupted(c, s.start, lambda: accept(s, "partitions", "recover", "t/0"), c.wait_whole, lambda: c.write("t"))


def survivor():
    """Two servers lose their whole disks. The third was in sync, so it leads without being told to."""
    with Cluster(3) as c:
        a, *lost = filled(c, "t", "u")
        names = itertools.count()
        kill(*c.servers)
        for s in lost:
            shutil.rmtree(s.data)

        def found():
            a.start(RAFT + f"new_quorum=name{next(names)}")
            until("one voter", lambda: len(a.must("GET", "/v1/quorum")["members"]) == 1)

        def join():
            for s in lost:
                s.start(RAFT + "members=[]", RAFT + "join=true", "plugins.service.metadata.join=" + a.url)
            until("three voters", lambda: [m["role"] for m in a.must("GET", "/v1/quorum")["members"]] == ["voter"] * 3)

        interrupted(c, lambda: forget(*lost), found, join, c.wait_whole)
        assert a.must("GET", "/v1/cluster")["partitions"]["unclean_elections"] == 0


def older_copy():
    with Cluster(1) as c:
        s, = filled(c, "early")
        s.photograph(c.folder + "/older")
        filled(c, "late")
        c.write("early")
        del c.items["late"]

        def accept_it():
            named(s, "cluster", "metadata_set_back")
            kvsctl(s, "cluster", "recover", "--accept-data-loss")

        interrupted(c, lambda: copy(c.folder + "/older/consensus", s.data + "/consensus"), s.start, accept_it, c.wait_whole)


def no_copy():
    """Tables, indexes, settings and cursors outlast the metadata, and no version or id occurs again."""
    with Cluster(3) as c:
        a, *_ = filled(c, "t", "single", "dropped")
        filled(c, "wide", partitions=7, replication_factor=2, max_items=9000, ttl="2h",
               indexes=[{"name": "size", "path": "/größe", "type": "number"}])
        a.must("PATCH", "/v1/configuration", {"default_partitions": 3})
        last_id = a.must("GET", "/v1/tables/wide")["id"]
        a.must("DELETE", "/v1/tables/dropped")
        until("its end", lambda: a.ask("GET", "/v1/tables/dropped")[0] == 404)
        del c.items["dropped"]
        cursor = a.must("GET", "/v1/tables/t/changes")["next"]
        c.write("t", 1)

        def facts():
            return (a.must("GET", "/v1/metadata")["tables"], a.must("GET", "/v1/configuration"),
                    a.must("GET", "/v1/cluster")["cluster_id"], [p["replicas"] for p in a.must("GET", "/v1/metadata")["partitions"]])

        def rebuild_it():
            named(a, "cluster", "metadata_lost")
            assert "tokens" in (said := rebuild(a)) or "already" in said, said

        c.wait_whole()
        before = facts()
        interrupted(c, lambda: forget(*c.servers), lambda: start(*c.servers), rebuild_it, c.wait_whole)
        assert facts() == before, (facts(), before)
        assert len(a.must("GET", f"/v1/tables/t/changes?after={cursor}")["changes"]) == 1
        assert "rebuilt already" in a.ctl("cluster", "rebuild")[1]
        filled(c, "new")
        assert a.must("GET", "/v1/tables/new")["id"] > last_id
        assert not glob.glob(c.folder + "/*/set-aside*")


def no_copy_and_absent():
    """One server is down, with a table that the others have not heard of. Another has lost its whole disk."""
    with Cluster(3) as c:
        a, b, late = filled(c, "t")
        kill(*c.servers)
        copy(a.data, a.data + ".older")
        start(*c.servers)
        filled(c, "later")
        kill(*c.servers)
        copy(a.data + ".older", a.data)
        shutil.rmtree(b.data)
        forget(a, late)
        c.settings = [RAFT + f"members=[a@{a.raft},b@{b.raft}]"]
        start(a, b)
        named(a, "cluster", "metadata_lost")
        until("a refusal", lambda: re.search("the data of (b, c|c, b) is missing", a.ctl("cluster", "rebuild")[1]))
        until("the empty server", lambda: b.ask("GET", "/readyz")[0] == 200)
        assert "b has started with an empty disk" in (said := rebuild(a, "--accept-data-loss")), said
        until("it is told", lambda: "restart this server" in str(b.ask("GET", "/readyz")))
        b.stop()
        b.start()
        late.start(RAFT + "members=[]", RAFT + "join=true", "plugins.service.metadata.join=" + a.url)
        later = c.items.pop("later")
        c.wait_whole()
        aside, = glob.glob(late.data + "/set-aside-*")
        with Cluster(1, "node.id=c", "node.data_dir=" + aside) as alone:
            s, = alone.servers
            rebuild(s, "--accept-data-loss")
            s.must("PATCH", "/v1/tables/later", {"min_in_sync_replicas": 1})
            alone.items = {"later": later}
            until("the table", lambda: alone.serves(s, "later"))


def no_copy_of_many():
    """The map takes several entries of the log."""
    with Cluster(1) as c:
        s, = c.servers
        for number in range(8):
            c.create(f"t{number}", partitions=2048)
        c.write("t7")
        s.stop()
        assert os.path.getsize(s.data + "/cluster-map") > 256 << 10
        forget(s)
        s.start()
        rebuild(s)
        until("the table", lambda: c.serves(s, "t7"))


run_tests(no_whole_copy, survivor, older_copy, no_copy, no_copy_and_absent, no_copy_of_many)
