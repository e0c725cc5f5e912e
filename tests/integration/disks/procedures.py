#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The procedures of sdk/manual/disks.md, as an operator does them who loses power after each step and begins again.

    procedures.py SOURCE_DIR BUILD_DIR [NAME..]"""
import glob
import itertools
import os
import re
import shutil
from pathlib import Path

from servers import RAFT, Cluster, copy, filled, kill, kvsctl, named, photograph, run_tests, set_clock, until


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
        photograph(s, c.folder + "/older")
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


def on_set_aside(c):
    """A standalone server for the only folder that was set aside, with the id and the keys of its server."""
    aside, = glob.glob(c.folder + "/*/set-aside-*")
    alone = Cluster(1, "node.id=c", "node.data_dir=" + aside)
    if os.path.exists(keys := os.path.dirname(aside) + ".keys"):
        shutil.copy(keys, alone.servers[0].data + ".keys")
    return alone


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
        with on_set_aside(c) as alone:
            s, = alone.servers
            rebuild(s, "--accept-data-loss")
            s.must("PATCH", "/v1/tables/later", {"min_in_sync_replicas": 1})
            alone.items = {"later": later}
            until("the table", lambda: alone.serves(s, "later"))


def no_table_slips_in():
    """Programs create no table while a rebuild is on offer, also after the offer has ceased, until the operator declines."""
    with Cluster(3) as c:
        a, b, empty = filled(c, "t")
        kill(*c.servers)
        shutil.rmtree(empty.data)
        forget(a, b)
        start(*c.servers)
        c.wait_level()

        def refuses():
            named(empty, "cluster", "metadata_lost")
            assert "--decline" in empty.must("POST", "/v1/tables", {"name": "new"}, also=(409,))["detail"]
            return empty.must("GET", "/v1/tables")["tables"] == []

        assert refuses()
        until("an offer in the log", lambda: any(b"rebuild.await" in Path(f).read_bytes() for f in glob.glob(empty.data + "/consensus/log/*")))
        empty.must("PATCH", "/v1/configuration", {"default_partitions": 3})  # commits it
        kill(*c.servers)
        for s in a, b:
            os.rename(s.data + "/blobs", s.data + ".blobs")
            os.mkdir(s.data + "/blobs")
            os.mkdir(s.data + "/blobs/disk")  # its storage service fails, and offers nothing
        start(*c.servers)
        assert refuses()
        kvsctl(empty, "cluster", "rebuild", "--decline")
        empty.must("POST", "/v1/tables", {"name": "new", "replication_factor": 1}, also=(409,))
        assert ("cluster", "metadata_lost") not in empty.reasons()


def tables_slip_in():
    """A server with an empty disk is ready first. Its new tables, even a deleted one, have the ids of those that the rebuild brings back."""
    with Cluster(3) as c:
        a, b, empty = filled(c, "t", "u", "v", partitions=2)
        kill(*c.servers)
        shutil.rmtree(empty.data)
        forget(a, b)
        empty.start(RAFT + f"members=[c@{empty.raft}]")
        for name in "t", "gone", "other":
            empty.must("POST", "/v1/tables", {"name": name, "partitions": 1, "replication_factor": 1}, also=(409,))
            empty.must("PUT", f"/v1/tables/{name}/items/slipped", 1)
        empty.must("DELETE", "/v1/tables/gone", also=(404,))
        until("its stream is dropped", lambda: "replica_forgotten" in empty.log())
        c.settings = [RAFT + "members=[]", RAFT + "join=true", "plugins.service.metadata.join=" + empty.url]
        start(a, b)
        named(empty, "cluster", "metadata_lost")
        until("a refusal", lambda: re.search(r"\(other, t\) would be set aside, .* stop [ab] instead, .* Also, the data of c is missing",
                                             " ".join(empty.ctl("cluster", "rebuild")[1].split())))
        assert "other was created after the loss" in (said := rebuild(empty, "--accept-data-loss")) or "already" in said, said
        assert "already" in said or empty.ask("PUT", "/v1/tables/other/items/late", 1)[0] != 201, "a write after the rebuild is set aside"
        until("it is told", lambda: "restart this server" in str(empty.ask("GET", "/readyz")))
        for _ in range(2):  # the second start reads what it has copied
            kill(empty)
            empty.start()
            c.wait_whole()
        assert "replica_lost" not in empty.log() and "event=recovery_failed" not in empty.log()
        with on_set_aside(c) as alone:
            s, = alone.servers
            rebuild(s)
            alone.items = {"other": {"slipped": 1}}
            until("the table", lambda: alone.serves(s, "other"))


def wrong_disk():
    """A server that returns with the disk of another cluster is no reason for a rebuild."""
    with Cluster(1, "node.id=c") as other, Cluster(3) as c:
        stranger, = filled(other, "foreign")
        a, _, s = filled(c, "t")
        stranger.stop()
        s.stop()
        os.rename(s.data + "/consensus", c.folder + "/consensus")
        copy(stranger.data, s.data)
        copy(c.folder + "/consensus", s.data + "/consensus")
        if os.environ.get("KVS_ENCRYPTED"):  # otherwise it could not even read the disk
            s.set_keys(*(Path(owner.data + ".keys").read_text(encoding="ascii").strip() for owner in (s, stranger)))
        s.start()
        until("a refusal", lambda: "by mistake" in " ".join(a.ctl("cluster", "rebuild", "--accept-data-loss")[1].split()))
        assert ("cluster", "metadata_lost") not in a.reasons()
        c.create("new", replication_factor=2)


def old_tables_stay():
    """A cluster whose tables are older than a day has not lost its metadata, whoever comes with another disk."""
    with Cluster(2) as other, Cluster(1) as c:
        _, stranger = filled(other, "foreign")
        kill(*other.servers)
        forget(stranger)
        a, = filled(c, "t")
        a.stop()
        a.shim(KVS_SHIM=a.data + ".clock")
        set_clock(a, 2 * 86400)
        a.start(RAFT + "listen=" + a.raft)
        c.wait_whole()
        stranger.start(RAFT + "members=[]", RAFT + "join=true", "plugins.service.metadata.join=" + a.url)
        until("a refusal", lambda: "by mistake" in " ".join(a.ctl("cluster", "rebuild", "--accept-data-loss")[1].split()))
        assert ("cluster", "metadata_lost") not in a.reasons() and c.serves(a, "t")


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


reading_logs = () if os.environ.get("KVS_ENCRYPTED") else (no_table_slips_in,)
run_tests(no_whole_copy, survivor, older_copy, no_copy, no_copy_and_absent, *reading_logs, tables_slip_in, wrong_disk, old_tables_stay, no_copy_of_many)
