# SPDX-License-Identifier: MIT
"""Data that releases since 0.7.0 can store: a directory and an archive under two keys,
a table that was renamed, and fields of hashes with deadlines."""
import secrets
import signal
from pathlib import Path
from typing import Any

import grown
import later
from released import LISTEN, PATIENT, Client, Server, same

Json = dict[str, Any]
FILES = ["encrypted", "encrypted-archive", "keys"]
TABLES = ("renamed", "redis-0")
HASHES = ("few1hash", "many1hash")


def server_of(source: str, build: str, folder: str) -> Server:
    periods = "changes_every: 50ms, every: 3650d, keep: 3650d"
    return Server(
        source,
        build,
        "standalone",
        folder + "/encrypted",
        LISTEN,
        PATIENT,
        f"node.encryption.key_file={folder}/keys",
        "plugins.persistence.wal={segment_size: 1MiB, keep_time: 3650d}",
        f"plugins.service.backup={{to: {folder}/encrypted-archive, {periods}}}",
    )


def shown(server: Server) -> Json:
    client = Client(server)
    fields = ("FIELDS", 2, "m0", "m1")
    return {
        "redis": later.shown_redis(client),
        "deadlines": [client("HPEXPIRETIME", key, *fields) for key in HASHES],
        "tables": {name: later.values(server, name) for name in TABLES},
    }


def record(source: str, build: str, folder: str) -> Json:
    keys = Path(folder, "keys")
    keys.write_text(secrets.token_hex(32) + "\n")
    with server_of(source, build, folder) as server:
        server.want(201, "POST", "/v1/tables", {"name": "orders", "partitions": 2})
        grown.fill(server, 1)
        server.snapshot()
        server.stop()
    keys.write_text(f"{secrets.token_hex(32)}\n{keys.read_text()}")
    with server_of(source, build, folder) as server:
        for key in HASHES:
            Client(server)("HEXPIREAT", key, 3900000000, "FIELDS", 1, "m1")
        grown.fill(server, 2)
        server.kvsctl("tables", "rename", "orders", "renamed")
        grown.fill(server, 3)
        kept = shown(server)
        server.stop(signal.SIGKILL)
    return kept


def look(source: str, build: str, folder: str, kept: Json) -> None:
    restore = ("restore", folder + "/encrypted-archive", "--key-file", folder + "/keys")
    with server_of(source, build, folder) as server:
        same(shown(server), kept, "opened")
        for table in TABLES:
            server.kvsctl(*restore, f"{table}=again-{table}")
            same(later.values(server, "again-" + table), kept["tables"][table], table)
