#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Replays programs.py in the recorded cluster of each release, halfway through its upgrade; see README.md.

    halfway.py SOURCE_DIR BUILD_DIR"""
import contextlib
import json
import sys
import tarfile
import tempfile
from pathlib import Path

import programs
from compare import is_intended
from released import LISTEN, PATIENT, Server, cases, differences, fail, free_port, same, until

Tree = tuple[str, str]  # source and build
SERVERS = ["metadata", "storage-1", "storage-2"]


def replay(new: Tree, release: str, behind: dict[str, Tree | None]) -> None:
    """`behind` has the servers that are not upgraded, with their program, or None if they are down."""
    recorded = Path(new[0], "tests/data/released", release)
    root = json.loads((recorded / "shows.json").read_bytes())["later"]["root"]
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        with tarfile.open(recorded / "cluster.tar.xz") as cluster, tarfile.open(recorded / "later.tar.xz") as later:
            cluster.extractall(folder)
            later.extractall(folder, map(later.getmember, ("tokens", "secret")))
        level = int(Path(folder, "metadata/format").read_text(encoding="ascii").split()[1])
        level = max(level, 3)  # 0.3.0 still has the format of 0.2.0
        servers: dict[str, Server] = {}
        for name in SERVERS:
            sets = [f"node.access.tokens_file={folder}/tokens", f"node.access.cluster_secret_file={folder}/secret"]
            if name == "metadata":
                raft = f"127.0.0.1:{free_port()}"
                sets += [f"plugins.consensus.raft.listen={raft}", f"plugins.consensus.raft.members=[metadata-1@{raft}]"]
            else:
                sets += ["node.id=" + name, "node.threads=1", f"plugins.service.storage.metadata=[127.0.0.1:{servers['metadata'].port}]",
                         "plugins.persistence.wal={sync: os, segment_size: 1MiB}", LISTEN, PATIENT]
            if tree := behind.get(name, new):
                servers[name] = stack.enter_context(Server(*tree, name.split("-")[0], f"{folder}/{name}", *sets, token=root))
        asked, metadata = servers["storage-1"], servers["metadata"]
        until("the servers that run are active",
              lambda: {n["id"] for n in metadata.want(200, "GET", "/v1/nodes")[1]["nodes"] if n["state"] == "active"} == set(servers) - {"metadata"})
        metadata.want(200, "PATCH", "/v1/configuration", {"session_timeout": "1m", "lease": "9s"})  # for a busy machine
        programs.create_tables(asked, metadata, 0, 1, 2, "channels")
        now = programs.changes(asked) | programs.with_tokens(asked, metadata)
        same(metadata.want(200, "GET", "/v1/cluster")[1].get("feature_level", 0) <= level, True, "the level is held back")
        if level < 6:
            same(metadata.ask("PATCH", "/v1/configuration", {"auto_balance": 1})[0] in (400, 409), True, "a new setting is refused")
    problems = [name + difference for name, then in json.loads((recorded / "programs.json").read_bytes()).items()
                for difference in differences(then, now.get(name)) if not is_intended(cases("differences")["programs"], release, name, difference)]
    if problems:
        fail("\n".join([f"{release}, before the upgrade of {', '.join(behind)}:", *problems]))


if __name__ == "__main__":
    for file in sorted(Path(sys.argv[1]).glob("tests/data/released/*/programs.json")):
        replay((sys.argv[1], sys.argv[2]), file.parent.name, {"storage-2": None})
        print(f"{file.parent.name}: its programs work halfway")
