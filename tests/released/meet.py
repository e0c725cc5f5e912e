#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""This build meets the real programs of the last release; see README.md.

    meet.py SOURCE_DIR BUILD_DIR"""
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import later
import replies
from mixed import SMALL, STORAGE, VOTERS, Cluster, Tree
from released import WAIT_S, Client, Server, cases, same, until

from harness import LAST_RELEASE, release

NEW: Tree = (os.path.abspath(sys.argv[1]), os.path.abspath(sys.argv[2]))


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


def use(cluster: Cluster, step: int) -> None:
    """Writes through one storage server, and reads through all."""
    writer = cluster.servers[STORAGE[step % 3]]
    until("a write", lambda: writer.ask("PUT", f"/v1/tables/t/items/k{step}", str(step))[0] < 300)
    for name in STORAGE:
        cluster.servers[name].until_led("t")
        same(len(cluster.servers[name].all("/v1/tables/t/items")), step + 1, "the items at " + name)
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


def subscribe_and_wait(cluster: Cluster, step: int) -> None:
    """Each server has a subscriber and a blocked pop, and each in turn serves them, whichever versions they run."""
    clients = {name: Client(cluster.servers[name]) for name in STORAGE}
    for sender, client in clients.items():
        key = f"news-{step}-{sender}"
        subscribers, poppers = ([Client(cluster.servers[name]) for name in STORAGE] for _ in range(2))
        for subscriber, popper in zip(subscribers, poppers):
            same(subscriber("SUBSCRIBE", key), ["*", "$subscribe", "$" + key, ":1"], "a subscription")
            popper.send("BLPOP", key, 0)
        same([client("PUBLISH", key, "hello"), client("RPUSH", key, 1, 2, 3)], [":3", ":3"], "what " + sender + " sends")
        same([subscriber.read() for subscriber in subscribers], [["*", "$message", "$" + key, "$hello"]] * 3, "the messages")
        same(sorted(popper.read()[2] for popper in poppers), ["$1", "$2", "$3"], "the popped elements")
        for one in subscribers + poppers:
            one.close()


def name_new_settings(cluster: Cluster, step: int) -> None:
    """All metadata servers apply a change that has the settings of this version with their default values, or none does."""
    members = [cluster.servers[f"metadata-{n}"] for n in (1, 2, 3)]
    change = {"max_items": 1000 + step, "check": None, "keep_previous": False}
    if members[1].ask("PATCH", "/v1/tables/t", change)[0] == 200:
        until("all have the change", lambda: all(m.want(200, "GET", "/v1/tables/t")[1]["max_items"] == 1000 + step for m in members))
    status, _, page = cluster.servers["storage-1"].ask("GET", "/v1/tables/t/items?where=is(@,'number')")
    same(status in (200, 409), True, f"a new function gets {status}: {page}")


def upgrade(cluster: Cluster, old: Tree) -> int:
    """One server at a time. Keeps a copy of each old directory, and returns the feature level."""
    order = ["storage-1", "metadata-2", "metadata-1", "storage-3", "metadata-3", "storage-2"]
    for name in order:
        cluster.start(old, name)
    cluster.until_healthy()
    until("the cluster has its level", lambda: cluster.get("/v1/cluster").get("feature_level_held_by") == [])
    cluster.servers["metadata-1"].want(201, "POST", "/v1/tables", {"name": "t", "partitions": 6, "replication_factor": 3})
    use(cluster, 0)
    level = cluster.get("/v1/cluster")["feature_level"]
    replied = replay(cluster.servers["storage-1"])
    for step, name in enumerate(order, 1):
        if name == order[-1]:
            until("only the last holds the level back", lambda: cluster.get("/v1/cluster").get("feature_level_held_by") == [name])
            same(cluster.get("/v1/cluster")["feature_level"], level, "the level")
            until("two versions show", lambda: len({n.get("version") for n in cluster.get("/v1/nodes")["nodes"]} - {None}) == 2)
            old_server_takes_over(cluster, name)
        cluster.servers[name].stop()
        shutil.copytree(f"{cluster.folder}/{name}", f"{cluster.folder}/{name}.old")
        cluster.start(NEW, name)
        cluster.until_healthy()
        use(cluster, step)
        subscribe_and_wait(cluster, step)
        name_new_settings(cluster, step)
        for asked in STORAGE:
            same(replay(cluster.servers[asked]), replied, f"the replies of {asked} after the upgrade of {name}")
    until("the level rises", lambda: cluster.get("/v1/cluster").get("feature_level", 0) > level)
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
        if name in cluster.raft:
            cluster.until_said(VOTERS[:2], f"'{name}' is too old")
    same(cluster.get("/v1/cluster")["feature_level"], level, "the level")
    until("only storage-3 is fenced", lambda: [n["state"] for n in cluster.get("/v1/nodes")["nodes"]] == ["active", "active", "fenced"])
    cluster.servers["storage-1"].until_led("t")
    same(len(cluster.servers["storage-1"].all("/v1/tables/t/items")), 7, "the items")


def main() -> None:
    old = release(LAST_RELEASE)
    with tempfile.TemporaryDirectory() as folder:
        going_back(old, folder)
        plugins(old, folder)
        subprocess.run([sys.executable, "-B", NEW[0] + "/tests/integration/redis/faults/replies.py", *NEW, *old], check=True)
        with Cluster(folder) as cluster:
            coming_late(cluster, old, upgrade(cluster, old))
    print("the last release meets this version safely")


if __name__ == "__main__":
    main()
