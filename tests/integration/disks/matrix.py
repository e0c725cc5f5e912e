#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Each kind of file, harmed in each way, on a server in each situation.

    matrix.py SOURCE_DIR BUILD_DIR SITUATION [COUNT SEED | FILE..]

A cluster must repair itself without an operator, and lose nothing. A single server must serve everything or say that it
cannot, and have everything once the file is back."""
import glob
import itertools
import os
import random
import shutil
import signal
import sys

from servers import Cluster, copy, photograph, until

# A pattern, and which of the matching files with contents.
FILES = {
    "newest-segment": ("journal/*.seg", -1), "oldest-segment": ("journal/*.seg", 0), "kept-segment": ("journal/*.old", -1),
    "snapshot": ("snapshots/00000001*.snap", -1), "continued-snapshot": ("snapshots/00000002*.snap", -1),
    "raft-newest": ("consensus/log/[0o]*-*", -1), "raft-oldest": ("consensus/log/0*-*", 0),
    "raft-snapshot": ("consensus/log/snapshot-*[0-9]", -1), "raft-members": ("consensus/log/snapshot-*.meta", -1),
    "raft-term": ("consensus/log/metadata?", 0), "directory": (".", 0),
} | {os.path.basename(path): (path, 0) for path in (
    "manifest", "journal/clean", "journal/dropped", "journal/voids", "blobs/cluster", "blobs/disk", "blobs/session",
    "blobs/map", "cluster-map", "consensus/identity", "consensus/peers", "consensus/progress", "format", "node_id")}
HARMS = ("missing", "empty", "cut", "flipped", "unreadable", "older")
# The role of the harmed server, and whether the others stop, too. It starts first in any case.
SITUATIONS = {"alone": ("leader", False), "leader": ("leader", False), "follower": ("follower", False),
              "leader_stopped": ("leader", True), "follower_stopped": ("follower", True), "stopped_last": ("last", True)}


def used(path):
    with open(path, "rb") as file:
        return file.read().rstrip(b"\0")


def find(folder, kind):
    pattern, index = FILES[kind]
    paths = [p for p in sorted(glob.glob(pattern, root_dir=folder)) if p == "." or used(f"{folder}/{p}")]
    return paths[index] if paths else None


def harm(server, older, kind, how):
    """Returns the path of the file, or None if the server has no such file."""
    data = server.data
    name = find(data, kind)
    path = f"{data}/{name}"
    if name == ".":
        copy(older, data)
    elif name and how in ("missing", "older"):
        os.remove(path)
        former = name if os.path.exists(f"{older}/{name}") else find(older, kind)
        if how == "older" and former:
            shutil.copy(f"{older}/{former}", f"{data}/{former}")
    elif name and how == "flipped":
        content = used(path)
        at = len(content[:len(content) // 2 + 1].rstrip(b"\0")) - 1
        with open(path, "r+b") as file:
            file.seek(at)
            file.write(bytes([content[at] ^ 1]))
    elif name and how == "unreadable":
        server.shim(KVS_SHIM_UNREADABLE=f"{len(used(path)) // 2}:{path}")
    elif name:
        os.truncate(path, len(used(path)) // 2 if how == "cut" else 0)
    return name


def prepare(c):
    """Gives each server a list of truncations, by letting it lose its copy of a table."""
    for table in "quiet", "busy", "lost":
        c.create(table)
        c.write(table)
    c.wait_whole()
    for s in c.servers:
        s.snapshot()
        s.stop()
        for path in glob.glob(s.data + "/journal/*.seg") + glob.glob(s.data + "/snapshots/00000003*"):
            os.remove(path)
        s.start()
        if len(c.servers) == 1:
            s.must("GET", "/readyz")
            s.must("POST", "/v1/tables/lost/partitions/0/elect-unclean", {"accept_data_loss": True})
            c.items["lost"] = {}
        c.write("lost")
        c.wait_whole()


def live(c, victim, older):
    """Lets all files change after a copy was taken. The table "quiet" ends up only in its snapshot."""
    c.write("busy")
    photograph(victim, older)
    c.create("dropped")
    c.write("dropped", 1)
    c.any().must("DELETE", "/v1/tables/dropped", also=(404,))
    del c.items["dropped"]
    c.write("quiet")
    c.wait_whole()
    victim.snapshot()
    victim.must("POST", "/v1/quorum/snapshot")
    c.any().must("PATCH", "/v1/tables/busy", {"max_items": 1000 + c.writes})
    c.write("busy")


def judge_alone(c, server, name, whole):
    def verdict():
        if not server.runs():
            assert server.process.returncode > 0, "it has crashed"
            assert os.path.basename(name) in server.log() or "consensus" in server.log(), "it does not say why it ends"
            return "refuses to start"
        if all([c.serves(server, table) for table in c.items]):
            return "has everything"  # and must become healthy
        # A slow start also leaves partitions without a leader, but with other advice.
        return any(r["code"] == "metadata_set_back" or "partitions recover" in r.get("advice", "")
                   for r in server.ask("GET", "/v1/cluster")[1].get("reasons", [])) and "names the loss"

    outcome = until("a verdict", verdict)
    if outcome != "has everything":
        server.stop()
        if name.startswith("consensus/log"):  # the library deletes the other half of a snapshot
            copy(whole + "/consensus/log", server.data + "/consensus/log")
        else:
            shutil.copy(f"{whole}/{name}", f"{server.data}/{name}")
        server.start()
    return outcome


def run(c, situation, kind, how, dice):
    role, others_stop = SITUATIONS[situation]
    leader = c.leader("busy")
    victim = dice.choice([s for s in c.servers if (s is leader) == (role != "follower")])
    others = [s for s in c.servers if s is not victim and others_stop]
    older, whole = c.folder + "/older", c.folder + "/whole"
    # After a crash, a single server cannot tell an older end of its journal from writes that never happened.
    is_clean = kind == "clean" or (situation, how) == ("alone", "older") or dice.random() < 0.5

    live(c, victim, older)
    for i, s in enumerate(others + [victim] if role == "last" else [victim] + others):
        s.stop(signal.SIGTERM if is_clean else signal.SIGKILL)
        if i == 0 and situation != "alone" and (is_clean or not others_stop):
            c.write("busy")
    copy(victim.data, whole)
    name = harm(victim, older, kind, how)
    for s in [victim] + others:
        s.start()
        until("it listens", lambda s=s: not s.runs() or s.ask("GET", "/readyz")[0])
    victim.env = {}
    outcome = judge_alone(c, victim, name, whole) if situation == "alone" else "repaired"
    if kind in ("format", "node_id") and not victim.runs():  # they may be those of another version or server
        assert f"{kind}'" in victim.log(), "it does not name the file"
        os.remove(f"{victim.data}/{kind}")
        victim.start()
        outcome = "refuses to start"
    c.wait_whole()
    assert c.any().must("GET", "/v1/cluster")["partitions"]["unclean_elections"] == (situation == "alone")
    for aside in glob.glob(victim.data + "/consensus/log.damaged-*"):
        shutil.rmtree(aside)
    return ("stopped: " if is_clean else "killed: ") + (outcome if name else "no such file")


def main():
    situation, *words = sys.argv[3:]
    is_sample = bool(words) and words[0].isdigit()
    dice = random.Random(situation + "".join(words))
    cases = [(kind, how) for kind, how in itertools.product(FILES if is_sample else words or FILES, HARMS)
             if kind != "directory" or (how == "older" and situation != "alone")]
    with Cluster(1 if situation == "alone" else 3) as c:
        prepare(c)
        for kind, how in dice.sample(cases, int(words[0])) if is_sample else cases:
            print(f"{situation}: {kind} {how}:", end=" ", flush=True)
            print(run(c, situation, kind, how, dice))


main()
