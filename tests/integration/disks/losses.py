#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Losses that need an operator, with the steps of sdk/manual/disks.md, and damage to the files of a running server.

    losses.py SOURCE_DIR BUILD_DIR [NAME..]"""
import glob
import os
import shutil
import subprocess

from servers import RAFT, WAL, Cluster, Server, copy, filled, kill, kvsctl, named, photograph, run_tests, until


def says_what_is_wrong(s: Server, backup: str) -> None:
    """Nothing takes the table without a leader for an empty one, or waits for it in silence."""
    command = s.kvsctl_words("backup", backup + "2", "--unencrypted", "-o", "table")
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as waiting:
        until("no other reason", lambda: s.reasons() == {("lost/0", "no_leader")})
        for words in ["tables"], ["tables", "show", "lost"], ["tables", "delete", "lost"]:
            assert "unknown" in (said := s.ctl(*words, "-o", "table")[1]), said
        until("a refusal", lambda: "may not be empty" in s.ctl("restore", backup, "lost", "--timeout", "1s")[1])
        assert "lost/0 is waiting" in (said := waiting.stderr.readline()), said
        waiting.kill()


def only_copy():
    """One partition is lost. It serves nothing, also after restarts, until that is accepted; the others go on."""
    with Cluster(1) as c:
        s, = filled(c, "lost", "other")
        kvsctl(s, "backup", c.folder + "/backup", "--unencrypted")
        s.snapshot()
        s.stop()
        for path in glob.glob(s.data + "/journal/*.seg") + glob.glob(s.data + "/snapshots/00000001*"):
            os.remove(path)
        for _ in range(2):
            s.start()
            named(s, "lost/0", "no_leader")
            c.write("other")
            for method, path in ("GET", "items/1"), ("GET", "items?read=any"), ("PUT", "items/1"), ("GET", "changes"):
                status, problem = s.ask(method, "/v1/tables/lost/" + path, 1 if method == "PUT" else None)
                assert status == 503 and "no leader" in problem["detail"], (path, problem)
            kill(s)
        s.start()
        c.write("other")
        says_what_is_wrong(s, c.folder + "/backup")
        kvsctl(s, "partitions", "recover", "lost/0", "--accept-data-loss")
        assert s.must("GET", "/v1/tables/lost/items")["items"] == []
        s.must("DELETE", "/v1/tables/lost")
        kvsctl(s, "restore", c.folder + "/backup", "lost")
        kill(s)
        s.start()
        c.wait_whole()


def scrub():
    """Files that are damaged under a running server are replaced, so that a crash loses nothing."""
    with Cluster(1, WAL + "scrub_pause=100ms", WAL + "keep_size=0") as c:
        s, = filled(c, "t")
        for pattern in "journal/*.seg", "snapshots/*.snap":
            for spoil in os.remove, lambda path: os.truncate(path, 70):
                c.write("t")
                spoil(max(glob.glob(f"{s.data}/{pattern}")))
                until("a repair", lambda: "event=damage_repaired" in s.log())
                kill(s)
                s.start()
                c.wait_whole()
        shutil.rmtree(s.data + "/snapshots")
        until("a new folder", lambda: "event=damage_repaired" in s.log())
        os.remove(s.data + "/manifest")
        until("a new manifest", lambda: os.path.exists(s.data + "/manifest"))


def scrub_metadata():
    """So is the log of a single voter. The damage is repeated, in case it has come before the first pass."""
    with Cluster(1, RAFT + "scrub_pause=100ms") as c:
        s, = filled(c, "t")
        for number, pattern in enumerate(("open-1", "0*", "snapshot-*[0-9]")):
            with open(max(glob.glob(f"{s.data}/consensus/log/{pattern}"), key=os.path.getmtime), "r+b") as file:
                until("a report", lambda f=file: "file=consensus/log" in s.log() or not os.pwrite(f.fileno(), os.urandom(8), 24))
            until("a repair", lambda: "event=damage_repaired" in s.log())
            filled(c, f"later{number}")
            kill(s)
            s.start()
            c.wait_whole()


def deleted_metadata():
    """The only voter writes its deleted folder again, and nothing more into the files that it still had open."""
    with Cluster(1, RAFT + "scrub_pause=100ms") as c:
        s, = filled(c, "t")
        for number, folder in enumerate(("consensus/log", "consensus")):
            os.rename(f"{s.data}/{folder}", f"{c.folder}/gone{number}")
            until("a repair", lambda: "event=damage_repaired" in s.log())
            filled(c, f"later{number}")
            kill(s)
            s.start()
            c.wait_whole()


def older_metadata():
    """Metadata that was set back deletes nothing, and gives out no id, until that is accepted."""
    with Cluster(1) as c:
        s, = filled(c, "early")
        photograph(s, c.folder + "/older")
        filled(c, "late")
        for accepts in False, True:
            s.stop()
            copy(s.data + "/consensus", c.folder + "/newer")
            copy(c.folder + "/older/consensus", s.data + "/consensus")
            s.start()
            named(s, "cluster", "metadata_set_back")
            assert s.ask("POST", "/v1/tables", {"name": "new"})[0] == 503
            assert s.ctl("cluster", "recover")[0] == 2
            if accepts:
                kvsctl(s, "cluster", "recover", "--accept-data-loss")
                del c.items["late"]
            else:
                s.stop()
                copy(c.folder + "/newer", s.data + "/consensus")
                s.start()
            c.wait_whole()
        filled(c, "new")


def two_of_three():
    """Two voters lose their metadata for good, and the third has not seen the last changes."""
    with Cluster(3) as c:
        a, *lost = filled(c, "t")
        a.stop()
        c.write("t")
        c.any().must("PATCH", "/v1/tables/t", {"max_items": 1000})
        for s in lost:
            s.stop()
            shutil.rmtree(s.data + "/consensus")
        a.start(RAFT + "new_quorum=first")
        for s in lost:
            s.start(RAFT + "members=[]", RAFT + "join=true", "plugins.service.metadata.join=" + a.url)
        named(a, "cluster", "metadata_set_back")
        kvsctl(a, "cluster", "recover", "--accept-data-loss")
        for _ in range(2):  # the setting takes effect once
            until("three voters", lambda: [m["role"] for m in a.must("GET", "/v1/quorum")["members"]] == ["voter"] * 3)
            c.wait_whole()
            a.stop()
            a.start(RAFT + "new_quorum=first")


def all_metadata():
    """Without any copy of the metadata, and without the map of a later release, a backup fills a new cluster."""
    with Cluster(1) as c:
        s, = filled(c, "t")
        kvsctl(s, "backup", c.folder + "/backup", "--unencrypted")
        s.stop()
        shutil.rmtree(s.data + "/consensus")
        os.remove(s.data + "/cluster-map")
        s.start()
        until("a refusal", lambda: "belongs to cluster" in s.log() and "in the manual" in s.log())
        until("the advice", lambda: "restore a backup" in s.ctl("cluster", "rebuild")[1])
        s.stop()
        assert glob.glob(s.data + "/journal/*.seg")
        os.rename(s.data, s.data + ".former")
        s.start()
        s.must("GET", "/readyz")
        kvsctl(s, "restore", c.folder + "/backup")
        c.wait_whole()


def only_replica_set_back():
    """The metadata servers remember how far a server had got."""
    with Cluster(3) as c:
        filled(c, "t", replication_factor=1)
        s = c.leader("t")
        photograph(s, c.folder + "/older")
        before = dict(c.items["t"])
        filled(c, "shared")
        c.write("t")
        s.stop()
        copy(c.folder + "/older", s.data)
        s.start()
        until("it is told", lambda: "event=data_set_back" in s.log())
        named(s, "t/0", "no_leader")
        assert not c.serves(s, "t")
        kvsctl(s, "partitions", "recover", "t", "--accept-data-loss")
        c.items["t"] = before
        c.wait_whole()


def majority_set_back():
    """Two servers go on from older copies. The third keeps even its last write, whose commit it had not stored."""
    with Cluster(3) as c:
        a, b, late = filled(c, "t")
        kill(a, b, late)
        for s in c.servers:
            copy(s.data, s.data + ".older")
            s.start()
        c.wait_whole()
        c.write("t", 1)
        kill(a, b, late)
        for s in a, b:
            copy(s.data + ".older", s.data)
            s.start()
        a.must("PUT", "/v1/tables/t/items/fork", 0)
        # Otherwise, its voter would refuse the leader first.
        copy(late.data + ".older/consensus", late.data + "/consensus")
        late.start()
        named(a, "cluster", "metadata_set_back")
        kvsctl(a, "cluster", "recover", "--accept-data-loss")
        named(a, "t/0", "diverged")
        kvsctl(a, "partitions", "recover", "t/0", "--from", late.name, "--accept-data-loss")
        until("the other copies are rebuilt", lambda: not a.must("GET", "/v1/cluster")["reasons"])
        c.wait_whole()


def late_whole_copy():
    """One server is behind, and the disk of another forgets the last write. The third has it, and is late: it is awaited, or keeps its copy."""
    with Cluster(3) as c:
        a, late, behind = filled(c, "t")
        for wait in "0s", "1s":
            a.must("PATCH", "/v1/configuration", {"late_replica_wait": wait})
            behind.stop()
            c.write("t")
            photograph(a, a.data + ".older")
            c.write("t", 1)
            kill(a, late)
            copy(a.data + "/consensus", a.data + ".older/consensus")
            copy(a.data + ".older", a.data)
            a.start()
            behind.start()
            until("a decision", lambda: c.partition("t")["leader"] == a.name or ("t/0", "no_leader") in a.reasons())
            if wait == "0s" or ("t/0", "no_leader") in a.reasons():  # the metadata may have noticed the setback
                until("a reason", lambda: a.reasons() & {("t/0", "replica_awaited"), ("t/0", "no_leader")})
                assert not c.serves(a, "t")
                late.start()
            else:
                until("it continues", lambda: "unawaited_epoch" in c.partition("t"))
                late.start()
                named(a, "t/0", "diverged")
                kvsctl(a, "partitions", "recover", "t/0", "--from", late.name, "--accept-data-loss")
                until("the other copies are rebuilt", lambda: not a.must("GET", "/v1/cluster")["reasons"])
            c.wait_whole()


def voters_set_back():
    """Two voters hold an election again that the third has seen. It does not take their entries for its own."""
    with Cluster(3) as c:
        a, b, late = filled(c, "t")
        kill(a, b, late)
        for s in c.servers:
            copy(s.data, s.data + ".older")
            s.start()
        filled(c, "forgotten")
        late.stop()
        kill(a, b)
        for s in a, b:
            copy(s.data + ".older", s.data)
            s.start()
        a.must("PATCH", "/v1/tables/t", {"max_items": 1000})
        late.start()
        until("a refusal", lambda: "the leader lacks committed entries" in late.log())


def file_put_back_late():
    """The newest journal file is damaged after a crash, and returns when the server has written more."""
    with Cluster(1) as c:
        s, = filled(c, "t")
        kill(s)
        path = max(glob.glob(s.data + "/journal/*.seg"))
        shutil.copy(path, c.folder + "/intact")
        os.truncate(path, 70)
        s.start()
        named(s, "t/0", "no_leader")
        c.create("new")
        c.write("new")
        s.stop()
        shutil.copy(c.folder + "/intact", path)
        s.start()
        s.must("GET", "/readyz")  # until then, the metadata describes its former process
        kvsctl(s, "partitions", "recover", "t", "--accept-data-loss")
        c.wait_whole()


def crashes():
    """Every crash is an outage, however soon the server is back. A new replica is no loss."""
    with Cluster(3) as c:
        a, b, _ = filled(c, "t", replication_factor=1)
        a.must("PATCH", "/v1/tables/t", {"replication_factor": 3})
        until("three replicas", lambda: len(c.partition("t")["isr"]) == 3)
        assert not any("replica_lost" in s.log() for s in c.servers)
        for count in 1, 2:
            kill(b)
            b.start()
            c.wait_whole()
            until("an outage", lambda n=count: n == sum(o.get("crashes", o.get("crashed", 0)) for o in a.must("GET", "/v1/outages")["outages"]
                                                        if o["subject"] == b.name))


run_tests(only_copy, scrub, scrub_metadata, deleted_metadata, older_metadata, two_of_three, all_metadata,
          only_replica_set_back, majority_set_back, late_whole_copy, voters_set_back, file_put_back_late, crashes)
