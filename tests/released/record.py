#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Records a released version for the tests of this folder; see README.md.

    record.py TREE COMMIT [SUBJECT..]       TREE has that commit, built in TREE/build. Default: all subjects

The data directories contain deletes and touches after the last snapshot, several restarts, explicit numbers,
responses under idempotency keys, unusual table definitions, and metadata in a snapshot and a log. If the release
supports them, there is also a cluster, a backup, an export, and what later.py, joined.py, grown.py, encrypted.py,
documents.py, queries.py and transfers.py store."""
import importlib
import json
import os
import signal
import subprocess
import sys
import tarfile
import tempfile
import time

import documents
import encrypted
import grown
import interrupted
import joined
import later
import queries
import transfers
from released import ITEMS, Server, free_port, owner, path_of, shown

HERE = os.path.dirname(os.path.abspath(__file__))
SUBJECTS = ("data", "interrupted", "abi", "answers", "imports", "configs", "replies", "programs", "names")
SMALL = ("plugins.persistence.wal.segment_size=1MiB", "plugins.consensus.raft.snapshot_threshold=64",
         "plugins.consensus.raft.snapshot_trailing=8")
SNAPSHOTS = ("plugins.persistence.wal.snapshot_interval=1s",)
TABLES = (
    {"name": "users", "partitions": 4, "indexes": [
        {"name": "rank", "type": "number"}, {"name": "tag"},
        {"name": "n", "type": "number", "path": "/n"}, {"name": "color", "path": "/color"}]},
    {"name": "one", "partitions": 1},
    {"name": "hashed", "index": "hash", "compression": "zlib", "partitions": 2},
    # Accepted by some release, but refused by a later one.
    {"name": "odd", "partitions": "2", "ttl": "99999d", "indexes": [{"name": "i", "path": "/a~b"}]},
    {"name": "behind", "partitions": 2},
)


def fill(server, tables, round_):
    for i in range(ITEMS):
        value = json.dumps({"n": i * 1.5, "color": ["red", "blue"][i % 2], "a~b": "x", "r": round_})
        head = {"Content-Type": "application/json", "Idempotency-Key": f"{round_}-{i}"}
        for table in tables:
            path = path_of(table, i)
            path += ("&" if "?" in path else "?") + "ttl=20000d"
            more = {"KVS-Index": f"rank={i - 20}"} if table == "users" else {}
            server.want(201 if round_ == 0 else 204, "PUT", path, value, head | more)


def change(server, tables):
    """Writes after the last snapshot: records whose meaning has changed since."""
    for table in tables:
        touched = [{"op": "touch", "key": f"k{i:02d}", "ttl": "30000d"} |
                   ({"partition_key": owner(i)} if owner(i) else {}) for i in range(20)]
        server.want(200, "POST", f"/v1/tables/{table}/batch", touched)
        for i in range(20, 40):
            server.want(204, "DELETE", path_of(table, i))
        for i in range(40, 45):
            server.want(204, "PUT", path_of(table, i), "replaced")


def standalone(source, folder):
    with Server(source, source + "/build", "standalone", folder + "/data", *SMALL,
                *SNAPSHOTS) as server:
        tables = [t["name"] for t in TABLES if server.ask("POST", "/v1/tables", t)[0] == 201]
        for i in range(80):
            server.want(200, "PATCH", "/v1/tables/one", {"max_items": 1000 + i})
        fill(server, tables, 0)
        time.sleep(3)
        server.stop()
    for round_ in range(1, 3):
        with Server(source, source + "/build", "standalone", folder + "/data", *SMALL) as server:
            fill(server, tables, round_)
            server.stop()
    with Server(source, source + "/build", "standalone", folder + "/data", *SMALL) as server:
        change(server, tables)
        view = shown(server, tables)
        server.stop(signal.SIGKILL)
    return view


def cluster(source, folder):
    """A cluster with one metadata server and two storage servers."""
    port = free_port()
    with Server(source, source + "/build", "metadata", folder + "/metadata", *SMALL[1:],
                f"plugins.consensus.raft.listen=127.0.0.1:{port}",
                f"plugins.consensus.raft.members=[metadata-1@127.0.0.1:{port}]") as metadata:
        known = f"plugins.service.storage.metadata=[127.0.0.1:{metadata.port}]"
        with Server(source, source + "/build", "storage", folder + "/storage-1", SMALL[0],
                    known) as first, \
             Server(source, source + "/build", "storage", folder + "/storage-2", SMALL[0], known,
                    "node.id=storage-2") as second:
            metadata.want(201, "POST", "/v1/tables",
                          {"name": "users", "partitions": 4, "replication_factor": 2,
                           "indexes": TABLES[0]["indexes"]})
            first.until_led("users")
            fill(first, ["users"], 0)
            view = shown(first, ["users"], metadata)
            second.stop()
            first.stop()
        metadata.stop()
    return view


def backup(source, folder):
    """A backup and an export of the standalone server, made with the release's kvsctl."""
    with Server(source, source + "/build", "standalone", folder + "/data", *SMALL) as server:
        server.kvsctl("backup", folder + "/backup")
        with open(folder + "/users.ndjson", "wb") as file:
            server.kvsctl("export", "users", stdout=file)
        server.stop()


def pack(folder, names, path):
    with tarfile.open(path, "w:xz", preset=9) as tar:
        for name in names:
            tar.add(f"{folder}/{name}", name, filter=lambda i: None if ".log" in i.name else i)


def data(source, folder, out):
    view = {"data": standalone(source, folder)}
    pack(folder, ["data"], out + "/data.tar.xz")
    if os.path.exists(source + "/build/bin/kvsctl"):
        backup(source, folder)
        pack(folder, ["backup", "users.ndjson"], out + "/backup.tar.xz")
        view["cluster"] = cluster(source, folder)
        pack(folder, ["metadata", "storage-1", "storage-2"], out + "/cluster.tar.xz")
    if os.path.exists(source + "/etc/join.yaml"):
        view["later"] = later.record(source, source + "/build", folder)
        pack(folder, later.FILES, out + "/later.tar.xz")
        view["joined"] = json.loads(subprocess.check_output(
            [*joined.ALONE, sys.executable, "-B", joined.__file__, source, source + "/build", "record", folder]))
        pack(folder, joined.FILES, out + "/joined.tar.xz")
    if os.path.exists(source + "/plugins/service/storage/splitting.md"):
        view["grown"] = grown.record(source, source + "/build", folder)
        pack(folder, grown.FILES, out + "/grown.tar.xz")
    if os.path.exists(source + "/sdk/include/kvs/encryption.h"):
        view["encrypted"] = encrypted.record(source, source + "/build", folder)
        pack(folder, encrypted.FILES, out + "/encrypted.tar.xz")
    if os.path.exists(source + "/plugins/command/json"):
        view["documents"] = documents.record(source, source + "/build", folder)
        pack(folder, documents.FILES, out + "/documents.tar.xz")
    if os.path.exists(source + "/plugins/command/search"):
        view["queries"] = queries.record(source, source + "/build", folder)
        pack(folder, queries.FILES, out + "/queries.tar.xz")
    if os.path.exists(source + "/plugins/service/storage/transactions.md"):
        view["transfers"] = transfers.record(source, source + "/build", folder)
        pack(folder, transfers.FILES, out + "/transfers.tar.xz")
    with open(out + "/shows.json", "w", encoding="utf-8") as file:
        json.dump(view, file, separators=(",", ":"), sort_keys=True)


def killed(source, out):
    for state in interrupted.STATES:
        with tempfile.TemporaryDirectory() as folder:
            subprocess.run([*joined.ALONE, sys.executable, "-B", interrupted.__file__, source, source + "/build", "record", folder, state], check=True)
            pack(folder, interrupted.FILES, f"{out}/interrupted-{state}.tar.xz")


def abi(source, commit):
    with open(f"{HERE}/../data/abi/{commit}.txt", "w", encoding="utf-8") as file:
        subprocess.run([sys.executable, HERE + "/../contract/abi.py", source + "/sdk/include"], stdout=file, check=True)


def observed(source, folder, out, subject):
    module = importlib.import_module(subject)
    found = module.observe(source, source + "/build", folder, *([out] if hasattr(module, "ON_RECORDED_DATA") else []))
    if found is not None:
        with open(f"{out}/{subject}.json", "w", encoding="utf-8") as file:
            file.write("{\n" + ",\n".join(f"{json.dumps(k)}: {json.dumps(v, sort_keys=True)}" for k, v in found.items()) + "\n}\n")


def main():
    source, commit = os.path.abspath(sys.argv[1]), sys.argv[2]
    out = f"{HERE}/../data/released/{commit}"
    os.makedirs(out, exist_ok=True)
    for subject in sys.argv[3:] or SUBJECTS:
        with tempfile.TemporaryDirectory() as folder:
            if subject == "data":
                data(source, folder, out)
            elif subject == "interrupted":
                killed(source, out)
            elif subject == "abi":
                abi(source, commit)
            else:
                observed(source, folder, out, subject)


if __name__ == "__main__":
    main()
