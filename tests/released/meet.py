#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""This build meets the real programs of each release; see README.md.

    meet.py SOURCE_DIR BUILD_DIR [COMMIT..]"""
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import halfway
import later
import leaves
import replies
from released import LISTEN, PATIENT, WAIT_S, Client, Server, cases, free_port, same, until

from harness.versions import release

Tree = tuple[str, str]  # source and build
NEW: Tree = (os.path.abspath(sys.argv[1]), os.path.abspath(sys.argv[2]))
SMALL = ("node.threads=1", "plugins.persistence.wal.segment_size=1MiB")
VOTERS = ["metadata-1", "metadata-2", "metadata-3"]
STORAGE = ["storage-1", "storage-2", "storage-3"]


def contents(folder: str) -> dict[str, bytes]:
    return {str(f): f.read_bytes() for f in Path(folder).rglob("*") if f.is_file() and f.name != "lock"}


def going_back(old: Tree, folder: str) -> None:
    with Server(*old, "standalone", folder + "/back", *SMALL) as server:
        server.want(201, "POST", "/v1/tables", {"name": "t", "partitions": 1})
        server.want(201, "PUT", "/v1/tables/t/items/k", "kept")
        server.stop()
    with Server(*NEW, "standalone", folder + "/back", *SMALL) as server:
        server.stop()
    before = contents(folder + "/back")
    server = Server(*old, "standalone", folder + "/back", *SMALL).start()
    same(server.process.wait(WAIT_S), 1, "the exit status of the old server")
    same(contents(folder + "/back") == before, True, "its directory is unchanged")
    with Server(*NEW, "standalone", folder + "/back", *SMALL) as server:
        same(server.want(200, "GET", "/v1/tables/t/items/k")[1], "kept", "the item")


def plugins(old: Tree, folder: str) -> None:
    """Its template, its codec and its consensus plugin run in today's host."""
    os.mkdir(folder + "/plugins")
    subprocess.run(["cc", "-shared", "-fPIC", "-s", "-I" + old[0] + "/sdk/include", old[0] + "/sdk/template/hello.c",
                    old[1] + "/lib/libkvs-support.a", "-ljansson", "-o", folder + "/plugins/service-hello.so"], check=True)
    for name in ("compression-lz4.so", "consensus-raft.so"):
        shutil.copy(f"{old[1]}/lib/kvs/plugins/{name}", folder + "/plugins")
    with Server(*NEW, "standalone", folder + "/hosted", *SMALL, f"node.plugin_dir={folder}/plugins", "plugins.service.hello={}") as server:
        server.want(200, "GET", "/v1/hello")
        server.want(201, "POST", "/v1/tables", {"name": "t", "partitions": 1, "compression": "lz4"})
        server.want(201, "PUT", "/v1/tables/t/items/k", "x" * 9000)
        same(server.stop(), 0, "the exit status")


class Cluster:
    def __init__(self, folder: str) -> None:
        self.folder = folder
        self.servers: dict[str, Server] = {}
        self.ports = {name: free_port() for name in [*VOTERS, "metadata-4", *STORAGE, "storage-4"]}
        self.raft = {name: f"127.0.0.1:{free_port()}" for name in [*VOTERS, "metadata-4"]}

    def start(self, tree: Tree, name: str) -> Server:
        if name in self.servers:
            self.servers[name].stop()
        if name in self.raft:
            members = ", ".join(f"{v}@{self.raft[v]}" for v in VOTERS if name in VOTERS)
            sets = [f"plugins.consensus.raft.listen={self.raft[name]}", f"plugins.consensus.raft.members=[{members}]",
                    f"plugins.consensus.raft.join={str(name not in VOTERS).lower()}"]
        else:
            sets = [*SMALL, "plugins.service.storage.metadata=[" + ", ".join(f"127.0.0.1:{self.ports[v]}" for v in VOTERS) + "]"]
            sets += [LISTEN, PATIENT] if has_redis(tree) else []
        self.servers[name] = Server(*tree, name.split("-")[0], f"{self.folder}/{name}", "node.id=" + name, *sets, port=self.ports[name])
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


def has_redis(tree: Tree) -> bool:
    return os.path.exists(tree[1] + "/lib/kvs/plugins/transport-resp.so")


def use(cluster: Cluster, step: int, with_redis: bool) -> None:
    """Writes through one storage server, and reads through all."""
    writer = cluster.servers[STORAGE[step % 3]]
    until("a write", lambda: writer.ask("PUT", f"/v1/tables/t/items/k{step}", str(step))[0] < 300)
    for name in STORAGE:
        cluster.servers[name].until_led("t")
        same(len(cluster.servers[name].all("/v1/tables/t/items")), step + 1, "the items at " + name)
    if with_redis:
        later.fill_redis(Client(writer), str(step + 1))
        views = [later.shown_redis(Client(cluster.servers[name])) for name in STORAGE]
        same(views, [views[0]] * 3, "the data of Redis")
        same([views[0]["script"], views[0]["count"]], ["$m7!", f":{1 + 24 * (step + 1)}"], "its keys")
        for client in (Client(cluster.servers[name]) for name in STORAGE):
            same([client("FUNCTION", "LIST"), "db0:keys=" in client("INFO")], [["*"], True], "what a server says about itself")


def replay(server: Server) -> dict[str, object]:
    """The replies to the commands for each type of data, in a database of their own."""
    client, found = Client(server), {}
    client("SELECT", 5)
    for family in ("string", "hash", "set", "list", "zset", "stream"):
        client("FLUSHDB")
        found[family] = replies.play(client, cases("replies")[family])
    return found


def new_encodings(cluster: Cluster) -> list[object]:
    """The replies to commands that need feature level 4, and whether the first has left its stream behind."""
    client = Client(cluster.servers["storage-1"])
    return [client("XGROUP", "CREATE", "events", "g", 0, "MKSTREAM"), client("DEL", "events"),
            client("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)")]


def makes_blocks(cluster: Cluster) -> bool:
    """Whether a long list gets blocks, which 0.3 cannot read. Several databases have several leaders."""
    client, are_small = Client(cluster.servers["storage-1"]), set()
    for number in range(1, 4):
        client("SELECT", number)
        client("RPUSH", "long", *range(200))
        are_small.add(int(client("MEMORY", "USAGE", "long")[1:]) < 200 * 30)
        client("DEL", "long")
    return True in are_small


def old_server_takes_over(cluster: Cluster, old_name: str) -> None:
    """Until the level rises, the last old server may come to lead what this version has written. It reads and changes that."""
    metadata, new_names = cluster.servers["metadata-1"], [name for name in STORAGE if name != old_name]

    def leader(number: int) -> str | None:
        return cluster.get(f"/v1/tables/redis-{number}/partitions")["partitions"][0].get("leader")

    def client(name: str) -> Client:
        cluster.servers[name].until_led(f"redis-{database}")
        connected = Client(cluster.servers[name])
        connected("SELECT", database)
        return connected

    for database in range(6, 16):
        metadata.want(201, "POST", "/v1/tables", {"name": f"redis-{database}", "partitions": 1, "replication_factor": 3, "min_in_sync_replicas": 1})
        until("the database has a leader", lambda: leader(database))
        if leader(database) != old_name:
            break
    later.fill_redis(client(new_names[0]), "1")
    written = later.shown_redis(client(new_names[0]))
    same([leader(database) in new_names, written["count"]], [True, ":25"], "this version has written the keys")
    cluster.until_healthy()
    for name in new_names:
        cluster.servers[name].stop()
        until(f"another server than {name} leads", lambda: leader(database) not in (None, name))
    old = client(old_name)
    same(later.shown_redis(old), written, "what the old server reads")
    same([old("HSET", "many1hash", "new", 1), old("ZREM", "many1zset", "m5"), old("LPOP", "many1list"), old("RENAME", "many1set", "moved")],
         [":1", ":1", "$m0", "+OK"], "its changes")
    changed = later.shown_redis(old)
    for name in new_names:
        cluster.start(NEW, name)
    cluster.until_healthy()
    cluster.servers[old_name].stop()
    until("this version leads again", lambda: leader(database) in new_names)
    same(later.shown_redis(client(new_names[0])), changed, "what this version reads")


def upgrade(cluster: Cluster, old: Tree) -> int:
    """One server at a time. Keeps a copy of each old directory, and returns the feature level."""
    order = ["storage-1", "metadata-2", "metadata-1", "storage-3", "metadata-3", "storage-2"]
    for name in order:
        cluster.start(old, name)
    cluster.until_healthy()
    cluster.servers["metadata-1"].want(201, "POST", "/v1/tables", {"name": "t", "partitions": 6, "replication_factor": 3})
    use(cluster, 0, has_redis(old))
    level = max(3, cluster.get("/v1/cluster").get("feature_level", 0))  # up to 3, storage servers do not hold it back
    replied = replay(cluster.servers["storage-1"]) if has_redis(old) else {}
    for step, name in enumerate(order, 1):
        if name == order[-1]:
            until("only the last holds the level back", lambda: cluster.get("/v1/cluster").get("feature_level_held_by") == [name])
            same(cluster.get("/v1/cluster")["feature_level"], level, "the level")
            until("two versions show", lambda: len({n.get("version") for n in cluster.get("/v1/nodes")["nodes"]} - {None}) == 2)
            if has_redis(old) and level < 4:
                same(new_encodings(cluster), ["-ERR", ":0", "-ERR"], "below level 4")
                same(makes_blocks(cluster), False, "blocks below level 4")
            if level >= 5:
                old_server_takes_over(cluster, name)
        cluster.servers[name].stop()
        shutil.copytree(f"{cluster.folder}/{name}", f"{cluster.folder}/{name}.old")
        cluster.start(NEW, name)
        cluster.until_healthy()
        use(cluster, step, has_redis(old))
        for asked in STORAGE if replied else []:
            same(replay(cluster.servers[asked]), replied, f"the replies of {asked} after the upgrade of {name}")
    until("the level rises", lambda: cluster.get("/v1/cluster").get("feature_level", 0) > level)
    if has_redis(old):
        until("level 4 is used", lambda: new_encodings(cluster)[:2] == ["+OK", ":1"])
        same(makes_blocks(cluster), level >= 4, "blocks in the existing tables")
        cluster.servers["metadata-1"].want(200, "PATCH", "/v1/tables/redis-1", {"packing": "blocks"})
        until("lists get blocks", lambda: makes_blocks(cluster))
    return cluster.get("/v1/cluster")["feature_level"]


def coming_late(cluster: Cluster, old: Tree, level: int) -> None:
    """New servers from an old image, and known ones from a copy of their machine."""
    cluster.start(old, "metadata-4")
    body = {"id": "metadata-4", "address": cluster.raft["metadata-4"]}
    until("a refusal", lambda: cluster.servers["metadata-1"].ask("POST", "/v1/quorum/members", body)[2].get("code") == "server_too_old")
    for name in ("metadata-3", "storage-3"):
        cluster.servers[name].stop()
        shutil.rmtree(f"{cluster.folder}/{name}")
        os.rename(f"{cluster.folder}/{name}.old", f"{cluster.folder}/{name}")
    for name in ("metadata-3", "storage-3", "storage-4"):
        cluster.start(old, name)
    for name in ("metadata-3", "metadata-4", "storage-3", "storage-4"):
        cluster.until_said([name], "is too old for")
        if "this server is too old" not in cluster.servers[name].log():  # since 0.4.0, it does not even register
            cluster.until_said(VOTERS[:2], f"'{name}' is too old" if name in cluster.raft else f"server_too_old node={name}")
    same(cluster.get("/v1/cluster")["feature_level"], level, "the level")
    until("only storage-3 is fenced", lambda: [n["state"] for n in cluster.get("/v1/nodes")["nodes"]] == ["active", "active", "fenced"])
    cluster.servers["storage-1"].until_led("t")
    same(len(cluster.servers["storage-1"].all("/v1/tables/t/items")), 7, "the items")


def main() -> None:
    for commit in sys.argv[3:] or sorted(os.listdir(NEW[0] + "/tests/data/released")):
        old = release(commit)
        with tempfile.TemporaryDirectory() as folder:
            going_back(old, folder)
            plugins(old, folder)
            if commit == leaves.RELEASE:
                leaves.meet(NEW, old, folder)
            for former in halfway.SERVERS if has_redis(old) else []:
                halfway.replay(NEW, commit, {former: old})
            if os.path.exists(old[0] + "/plugins/transport/resp/storage/numbers.c"):  # it repeats commands
                subprocess.run([sys.executable, "-B", NEW[0] + "/tests/integration/redis/faults/replies.py", *NEW, *old], check=True)
            if os.path.exists(old[1] + "/bin/kvsctl"):  # the first release has no clusters
                cluster = Cluster(folder)
                try:
                    coming_late(cluster, old, upgrade(cluster, old))
                except (SystemExit, AssertionError):
                    for name, server in cluster.servers.items():
                        print(f"{name}: {server.log()[-1500:]}", file=sys.stderr)
                    raise
                finally:
                    for server in cluster.servers.values():
                        server.kill()
        print(f"{commit}: meets this version safely", flush=True)


if __name__ == "__main__":
    main()
