#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Encryption of data directories: turning it on, rotating keys, and wrong keys.

    keys.py SOURCE_DIR BUILD_DIR [NAME..]"""
import glob
import json
import os
import re
import shutil
import signal
import subprocess

from servers import RAFT, WAIT_S, Cluster, filled, kill, kvsctl, named, run_tests, until

SECRET = "zq7" + os.urandom(8).hex()  # a table's name, a key and a value
NEVER = "node.reload_interval=0s"


def new_key():
    return os.urandom(32).hex()


def contents(s):
    found = {}
    for path in glob.glob("**", root_dir=s.data, recursive=True):
        try:
            with open(f"{s.data}/{path}", "rb") as file:
                found[path] = file.read()
        except (FileNotFoundError, IsADirectoryError):
            pass
    return found


def readable(s):
    return sorted(path for path, data in contents(s).items() if SECRET.encode() in data)


def status(s):
    return s.must("GET", "/v1/encryption")


def reload(s, *keys):
    """Returns why the keys were not reloaded, or None."""
    count = s.log().count("node_options_changed")
    s.set_keys(*keys)
    s.process.send_signal(signal.SIGHUP)
    until("a reload", lambda: s.log().count("node_options_changed") > count)
    return status(s).get("reload_error")


def refuses(s, says, *settings):
    before = contents(s)
    s.start(*settings)
    assert s.process.wait(WAIT_S) == 1 and re.search(says, s.log()) and "damaged" not in s.log(), s.log()
    after = contents(s)
    assert {p for p in before | after if before.get(p) != after.get(p)} <= {"lock", "endpoints.json"}


def cluster():
    """One server after the other gets a key, and then another one. Followers rewrite their logs, too."""
    with Cluster(3, NEVER, RAFT + "snapshot_threshold=16", RAFT + "snapshot_trailing=1") as c:
        a, b, last = filled(c, SECRET)
        a.must("PUT", f"/v1/tables/{SECRET}/items/{SECRET}", 1)
        c.items[SECRET][SECRET] = 1
        until("the names of metrics", lambda: all("metrics.history" in readable(s) for s in c.servers))
        assert {"cluster-map", "consensus", "journal"} <= {path.split("/")[0] for path in readable(a)}
        assert "has no key" in a.ctl("encryption", "status", "-o", "table")[1]
        assert a.ctl("encryption", "rewrite")[0] == 1
        first = {s: new_key() for s in c.servers}
        for s in c.servers:
            s.stop()
            s.set_keys(first[s])
            s.start()
            c.wait_whole()
        code, said = a.ctl("encryption", "status", "-o", "table")
        assert code == 8 and said.count("readable") == 3 and "encryption rewrite" in said, said
        kvsctl(a, "encryption", "rewrite", "--drop-history")
        assert a.ctl("encryption", "status")[0] == 0
        assert [readable(s) for s in c.servers] == [[], [], []]

        # A member that is far behind gets the leader's snapshot, and keeps it under its own key.
        last.stop()
        for i in range(20):
            c.create(f"{SECRET}-{i}", replication_factor=1)
            a.must("DELETE", f"/v1/tables/{SECRET}-{i}", also=(404,))
            del c.items[f"{SECRET}-{i}"]
        second = {s: new_key() for s in c.servers}
        last.set_keys(second[last], first[last])
        assert "does not respond" in a.ctl("encryption", "status", "-o", "table", "--timeout", "1s")[1]
        last.start()
        for s in a, b:
            assert reload(s, second[s], first[s]) is None
        c.write(SECRET)
        c.wait_whole()
        assert "which is missing" in reload(a, second[a])
        kvsctl(a, "encryption", "rewrite", "--drop-history")
        for s in c.servers:
            assert reload(s, second[s]) is None and status(s)["done"] and len(status(s)["keys"]) == 1
        kill(*c.servers)
        for s in c.servers:
            assert not readable(s) and "damage" not in s.log() and first[s] not in s.log()
            s.start()
        c.wait_whole()


def alone():
    with Cluster(1, NEVER) as c:
        s, = filled(c, SECRET)
        s.stop()
        first, second = new_key(), new_key()
        s.set_keys(first)
        s.start()
        cursor = s.must("GET", f"/v1/tables/{SECRET}/changes")["next"]
        c.write(SECRET)
        first_id, = status(s)["keys"]
        with open(f"/proc/{s.process.pid}/limits", encoding="ascii") as limits:
            assert re.search(r"Max core file size +[01] +[01] ", limits.read())

        assert f"key {first_id} is in use" in reload(s, second)
        assert "line 2 is not a key" in reload(s, second, first[1:]) and first[1:] not in s.log()
        assert s.ctl("encryption", "status")[0] == 8 and status(s)["keys"] == [first_id]
        assert reload(s, second, first) is None

        # Kept changes stay under the former key, until they are dropped.
        assert "of kept changes" in s.ctl("encryption", "rewrite", "-o", "table")[1]
        assert "--drop-history" in s.ctl("encryption", "status", "-o", "table")[1]
        assert ".old' is encrypted with key " + first_id in reload(s, second)
        kill(s)
        refuses(s, f"is encrypted with key {first_id}, which is missing. Add it")
        os.remove(s.data + ".keys")
        refuses(s, "which is missing. Set node.encryption.key_file")
        refuses(s, "key command: it failed with status 1", "node.encryption.key_command=[false]")
        with open(s.data + ".vault", "w", encoding="ascii") as vault:
            vault.write(f"{second}\n{first}\n")
        s.start(f"node.encryption.key_command=[cat, {s.data}.vault]")
        assert len(s.must("GET", f"/v1/tables/{SECRET}/changes?after={cursor}")["changes"]) == 3
        kvsctl(s, "encryption", "rewrite", "--drop-history")
        assert not readable(s) and status(s)["done"]

        # What only the operator deletes keeps the status from being clean.
        os.mkdir(s.data + "/set-aside-7")
        os.mkdir(s.data + "/consensus/log.damaged-1")
        code, said = s.ctl("encryption", "status")
        assert code == 8 and sorted(json.loads(said)["set_aside"]) == ["consensus/log.damaged-1", "set-aside-7"]
        s.stop()
        s.set_keys(second)
        s.start()
        c.wait_whole()
        assert s.ask("GET", f"/v1/tables/{SECRET}/changes?after={cursor}")[0] == 410
        history = s.must("GET", "/v1/history?from=0&to=60000&figures=kvs_table_")
        assert "history_unavailable" not in s.log() and "figures" in history


def set_aside():
    """A folder that a rebuild has set aside has the only copy of a table. Its key is changed as the manual says."""
    with Cluster(3, NEVER) as c:
        a, b, empty = filled(c, "t")
        kill(*c.servers)
        shutil.rmtree(empty.data)
        for s in a, b:
            shutil.rmtree(s.data + "/consensus")
        first, second = new_key(), new_key()
        empty.set_keys(first)
        empty.start(RAFT + f"members=[c@{empty.raft}]")
        empty.must("POST", "/v1/tables", {"name": "other", "partitions": 1, "replication_factor": 1}, also=(409,))
        empty.must("PUT", "/v1/tables/other/items/only", 1)
        c.settings = [NEVER, RAFT + "members=[]", RAFT + "join=true", "plugins.service.metadata.join=" + empty.url]
        for s in a, b:
            s.set_keys(first)
            s.start()
        named(empty, "cluster", "metadata_lost")
        kvsctl(empty, "cluster", "rebuild", "--accept-data-loss")
        until("it is told", lambda: "restart this server" in str(empty.ask("GET", "/readyz")))
        kill(empty)
        empty.start()
        c.wait_whole()
        aside, = glob.glob(empty.data + "/set-aside-*")
        for s in c.servers:
            assert reload(s, second, first) is None
        kvsctl(a, "encryption", "rewrite", "--drop-history")
        said = a.ctl("encryption", "status", "-o", "table")[1]
        assert "Keep all former keys" in said and os.path.basename(aside) in said, said


def settings():
    with Cluster(1) as c:
        s, = c.servers
        s.set_keys("not a key")

        def check(*sets):
            words = [word for one in sets for word in ("--set", one)]
            done = subprocess.run([c.build + "/bin/kvsd", "--check", c.source + "/etc/standalone.yaml", *words],
                                  capture_output=True, text=True, check=False)
            return done.stderr if done.returncode == 2 else None

        file, command = f"node.encryption.key_file={s.data}.keys", "node.encryption.key_command=[false]"
        assert "line 1 is not a key" in check(file) and "not a key\n" not in check(file)
        assert "not both" in check(file, command)
        assert check(command) is None  # it is not run
        broken = f"node.plugin_dir={c.build}/tests/broken", "plugins.consensus.broken={}"
        assert "plugins.consensus.broken cannot encrypt its files" in check(command, *broken)


run_tests(cluster, alone, set_aside, settings)
