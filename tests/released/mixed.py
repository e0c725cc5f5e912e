# SPDX-License-Identifier: MIT
"""A cluster with separate metadata and storage servers, each of which may run another version."""
import sys

from released import LISTEN, PATIENT, Server, free_port, until

Tree = tuple[str, str]  # source and build
SMALL = ("node.threads=1", "plugins.persistence.wal.segment_size=1MiB")
VOTERS = ["metadata-1", "metadata-2", "metadata-3"]
STORAGE = ["storage-1", "storage-2", "storage-3"]


class Cluster:
    """`with` ends its servers, and prints their logs after a failure."""

    def __init__(self, folder: str, *sets: str, token: str | None = None) -> None:
        self.folder, self.sets, self.token = folder, sets, token
        self.servers: dict[str, Server] = {}
        self.ports = {name: free_port() for name in [*VOTERS, "metadata-4", *STORAGE, "storage-4"]}
        self.raft = {name: f"127.0.0.1:{free_port()}" for name in [*VOTERS, "metadata-4"]}

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        for name, server in self.servers.items():
            if failure:
                print(f"{name}: {server.log()[-2500:]}", file=sys.stderr)
            server.kill()

    def start(self, tree: Tree, name: str) -> Server:
        if name in self.servers:
            self.servers[name].stop()
        if name in self.raft:
            members = ", ".join(f"{v}@{self.raft[v]}" for v in VOTERS if name in VOTERS)
            sets = [f"plugins.consensus.raft.listen={self.raft[name]}", f"plugins.consensus.raft.members=[{members}]",
                    f"plugins.consensus.raft.join={str(name not in VOTERS).lower()}"]
        else:
            sets = [*SMALL, LISTEN, PATIENT, "plugins.service.storage.metadata=[" + ", ".join(f"127.0.0.1:{self.ports[v]}" for v in VOTERS) + "]"]
        self.servers[name] = Server(*tree, name.split("-")[0], f"{self.folder}/{name}", "node.id=" + name, *sets, *self.sets,
                                    port=self.ports[name], token=self.token)
        return self.servers[name].start()

    def get(self, path: str) -> dict:
        return self.servers["metadata-1"].ask("GET", path)[2]

    def until_healthy(self) -> None:
        for server in self.servers.values():
            server.wait()
        until("the cluster is healthy",
              lambda: self.get("/v1/cluster").get("status") == "healthy" and self.get("/v1/cluster")["nodes"]["active"] == 3)

    def until_said(self, names: list[str], text: str) -> None:
        until(f"{names} say '{text}'", lambda: any(text in self.servers[name].log() for name in names))
