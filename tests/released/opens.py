#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Opens data stored by released versions, and checks that it is complete.

    opens.py SOURCE_DIR BUILD_DIR"""
import json
import os
import sys
import tarfile
import tempfile

import documents
import encrypted
import grown
import later
import queries
import transfers
from released import Server, fail, free_port, has_new_defaults, same, shown


def format_of(data):
    with open(data + "/format", encoding="ascii") as file:
        return int(file.readline().split()[1])


def standalone(source, build, folder, then):
    """Opens the data three times: as written by the release, as written by this version, and from new snapshots."""
    before = format_of(folder + "/data")
    for how in ("opened", "opened again", "opened from new snapshots"):
        with Server(source, build, "standalone", folder + "/data",
                    "plugins.persistence.wal.segment_size=1MiB") as server:
            same(shown(server, then), then, how)
            has_new_defaults(server)
            if format_of(server.data) <= before:
                fail("the release would still open this directory: raise KVS_FEATURE_LEVEL")
            server.want(200, "PATCH", "/v1/tables/users", {"max_items": 100000})
            if how == "opened again":
                server.snapshot()
            server.stop()


def cluster(source, build, folder, then):
    port = free_port()
    with Server(source, build, "metadata", folder + "/metadata",
                f"plugins.consensus.raft.listen=127.0.0.1:{port}",
                f"plugins.consensus.raft.members=[metadata-1@127.0.0.1:{port}]") as metadata:
        known = f"plugins.service.storage.metadata=[127.0.0.1:{metadata.port}]"
        with Server(source, build, "storage", folder + "/storage-1", known) as first, \
             Server(source, build, "storage", folder + "/storage-2", known, "node.id=storage-2"):
            first.until_led("users")
            same(shown(first, then, metadata), then, "the cluster's data")
            has_new_defaults(metadata)


def values(items):
    """The items by key, with the day of their expiry."""
    return {f"{i['key']} {i['partition_key']}": [i["value"], (i["expires_at"] or 0) // 86400000]
            for i in items}


def backup(source, build, folder, then):
    """Restores the release's backup and imports its export: both must have the same values."""
    with Server(source, build, "standalone", folder + "/fresh") as server:
        server.kvsctl("restore", folder + "/backup", "users")
        indexes = server.want(200, "GET", "/v1/tables/users")[1]["indexes"]
        indexes = [{k: i[k] for k in ("name", "type", "path") if i.get(k)} for i in indexes]
        server.want(201, "POST", "/v1/tables", {"name": "imported", "indexes": indexes})
        with open(folder + "/users.ndjson", "rb") as file:
            server.kvsctl("import", "imported", stdin=file)
        for table in ("users", "imported"):
            same(values(server.all(f"/v1/tables/{table}/items")), values(then["users"]["items"]), table)


def main():
    source, build = sys.argv[1:3]
    released = source + "/tests/data/released"
    for release in sorted(os.listdir(released)):
        with open(f"{released}/{release}/shows.json", encoding="utf-8") as file:
            then = json.load(file)
        for name, look in (("data", standalone), ("cluster", cluster), ("backup", backup), ("later", later.look), ("grown", grown.look),
                           ("encrypted", encrypted.look), ("documents", documents.look), ("queries", queries.look),
                           ("transfers", transfers.look)):
            packed = f"{released}/{release}/{name}.tar.xz"
            if not os.path.exists(packed):
                continue
            with tempfile.TemporaryDirectory() as folder:
                with tarfile.open(packed) as tar:
                    tar.extractall(folder)
                look(source, build, folder, then["data" if name == "backup" else name])
            print(f"{release}: {name}: complete")


if __name__ == "__main__":
    main()
