# SPDX-License-Identifier: MIT
"""What clients in cluster mode are told by three servers, and what listeners notice of a split and of a new leader.

Two servers have `cluster_commands: shards`. The third has `all`, until it is restarted."""
import contextlib
import itertools
import os
import sys
import tempfile

sys.path[:0] = [os.path.join(sys.argv[1], "tests", folder) for folder in ("released", "integration/redis")]
from released import Server, free_port
from world import Client, Push, check, shortly, tags

NAMES = ["storage-1", "storage-2", "storage-3"]
PORTS = {name: free_port() for name in NAMES}
EVENTS = "__keyevent@%d__:set"


def start(name: str, mode: str) -> Server:
    return stack.enter_context(Server(
        *sys.argv[1:3], "storage", f"{folder}/{name}", "node.id=" + name, "node.threads=1", "plugins.persistence.wal.sync=os",
        f"plugins.service.storage.metadata=[127.0.0.1:{metadata.port}]", "plugins.procedure.redis={}", "plugins.transport.grpc.listen=127.0.0.1:0",
        f"plugins.transport.resp={{listen: '127.0.0.1:{PORTS[name]}', retry_timeout: 1m, cluster_commands: {mode}}}"))


def connect(name: str, database: int = 0) -> Client:
    client = Client(("127.0.0.1", PORTS[name]))
    client.gives("OK", "SELECT", database)
    return client


def partitions(database: int) -> list[dict]:
    """None while the answer is a 503, as at the end of a split."""
    return metadata.ask("GET", f"/v1/tables/redis-{database}/partitions")[2].get("partitions", [])


def create(database: int, count: int) -> None:
    metadata.want(201, "POST", "/v1/tables", {"name": f"redis-{database}", "partitions": count, "replication_factor": 3, "slots": "on"})
    connect(NAMES[0], database).gives("OK", "CONFIG", "SET", "notify-keyspace-events", "E$")


def lead(database: int, leaders: list[str]) -> None:
    def is_led() -> bool:
        for p, leader in enumerate(leaders):
            metadata.ask("POST", f"/v1/tables/redis-{database}/partitions/{p}/reassign", {"replicas": sorted(NAMES, key=leader.__ne__)})
        metadata.ask("POST", f"/v1/tables/redis-{database}/elect-preferred")
        return [p.get("leader") for p in partitions(database)] == leaders

    shortly(f"{leaders} lead", is_led)


def ports_of(client: Client) -> list[list[int]]:
    return [[node[1] for node in nodes] for _, _, *nodes in client("CLUSTER", "SLOTS")]


def one_primary_has_the_others_as_replicas() -> None:
    r = connect(NAMES[2], 15)
    shortly("the map has all servers", lambda: ports_of(r) in ([[PORTS[NAMES[i]] for i in order]] for order in ((2, 0, 1), (2, 1, 0))))
    check([line.split()[2] for line in r("CLUSTER", "NODES").splitlines()] == [b"myself,master", b"slave", b"slave"], "CLUSTER NODES")
    check(r.info("cluster_enabled") == "0", "it claims to be a cluster")
    servers[NAMES[2]].stop()
    shortly("a server that has stopped is left out", lambda: ports_of(connect(NAMES[0])) == [[PORTS[NAMES[0]], PORTS[NAMES[1]]]])


def replicas_count_no_subscribers() -> None:
    def counts() -> list[int]:
        return [r("PUBSUB", "NUMSUB", "c")[1], r("PUBSUB", "SHARDNUMSUB", "c")[1], r("PUBSUB", "NUMPAT")]

    r, listener = connect(NAMES[2], 15), connect(NAMES[0])
    shortly("the map has all servers", lambda: len(ports_of(r)[0]) == 3)
    listener.pipeline([["SUBSCRIBE", "c"], ["SSUBSCRIBE", "c"], ["PSUBSCRIBE", "c*"]])
    for as_to_a_primary in ["READWRITE"], ["CLUSTER", "SLOTS"], ["PUBLISH", "other", 1], ["RESET"]:
        r.gives("OK", "READONLY")
        check(counts() == [0, 0, 0], f"a replica counts {counts()}")
        r(*as_to_a_primary)
        check(counts() == [1, 1, 1], f"after {as_to_a_primary}, it counts {counts()}")
    for library, count in ("ioredis", 0), ("redis-py", 1):
        r.pipeline([["READONLY"], ["CLIENT", "SETINFO", "LIB-NAME", library]])
        check(counts() == [count] * 3, f"for {library}, it counts {counts()}")


def shards_have_their_leaders() -> None:
    create(0, 3)
    lead(0, [NAMES[0], NAMES[1], NAMES[0]])
    first, second, third = PORTS.values()
    for r in map(connect, NAMES):
        shortly("the map is true", lambda r=r: ports_of(r) == [[first, third], [second, third], [first, third]])
        check([row[:2] for row in r("CLUSTER", "SLOTS")] == [[0, 5461], [5462, 10922], [10923, 16383]], "the ranges")
        check(r.info("cluster_enabled") == "1" and len(r("CLUSTER", "SHARDS")) == 2, "INFO and CLUSTER SHARDS")
        check(r.pipeline([["MULTI"], ["CLUSTER", "MYID"], ["EXEC"]])[2][0] + b" 127.0.0.1" in r("CLUSTER", "NODES"), "CLUSTER MYID")
    check(len(ports_of(connect(NAMES[0], 14))) == 1, "the map of a database without a table")


def scan(client: Client) -> list[bytes]:
    cursor, keys = client("SCAN", 0, "COUNT", 3)
    while cursor != b"0":
        cursor, page = client("SCAN", cursor, "COUNT", 3)
        keys += page
    return keys


def primaries_count_each_key_once() -> bool:
    """Returns False if a leader has changed meanwhile."""
    keys, clients = sorted(b"k%d" % n for n in range(50)), [connect(name) for name in NAMES]
    connect(NAMES[2]).pipeline([*(["SET", key, 1] for key in keys), ["CLUSTER", "SLOTS"]])
    return (sum(r("DBSIZE") for r in clients) == 50 and sorted(key for r in clients for key in r("KEYS", "*")) == keys
            and sorted(key for r in clients for key in scan(r)) == keys)


def a_stale_map_misses_no_keys() -> None:
    keys = sorted(b"k%d" % n for n in range(50))
    for name in NAMES:
        r, pooled = connect(name), connect(name)
        r.pipeline([["SET", key, 1] for key in keys])
        check(sorted(scan(r)) == keys, "the keys that a connection has sent")
        check(len(r("KEYS", "*")) == r("DBSIZE"), "KEYS repeats the keys of another primary")
        check(sorted(scan(pooled)) == keys, "the keys that another connection of the client has sent")
        r("QUIT")
        shortly("a connection that has left no longer counts", lambda r=pooled: len(scan(r)) == r("DBSIZE"))


def functions_go_to_every_primary() -> None:
    code = "#!lua name=shop\nredis.register_function('price', function() return %d end)"
    for r in map(connect, NAMES):
        r.gives(b"shop", "FUNCTION", "LOAD", code % 1)
        check("already exists" in r("FUNCTION", "LOAD", code % 2), "other code is refused")
    for r in map(connect, NAMES):
        r.gives("OK", "FUNCTION", "DELETE", "shop")


def scripts_find_their_keys_everywhere() -> None:
    connect(NAMES[0]).gives("OK", "SET", "{t}:1", 1)
    for r in map(connect, NAMES):
        check(r.pipeline([["DBSIZE"], ["EVAL", "return #redis.call('KEYS', '{t}:*')", 1, "{t}"]])[1] == 1, "KEYS in a script")
    connect(NAMES[0]).gives(1, "DEL", "{t}:1")


def a_sole_partition_is_heard_everywhere() -> None:
    database = next(databases)
    create(database, 1)

    def is_heard() -> bool:
        listeners = [connect(name) for name in NAMES]
        with contextlib.suppress(ConnectionError):
            for listener in listeners:
                listener("SUBSCRIBE", EVENTS % database)
            connect(NAMES[0], database)("SET", "k", 1)
            return all(listener.read()[2] == b"k" for listener in listeners)
        return False
    shortly("each listener has the event", is_heard)


def servers_behind_one_balancer_count_all_keys() -> None:
    for name in NAMES:
        servers[name].stop()
        servers[name] = start(name, f"shards, advertise: ['redis://127.0.0.1:{PORTS[NAMES[0]]}']")
    lead(0, NAMES)
    connect(NAMES[0]).pipeline([["FLUSHDB"], *(["SET", tag, 1] for tag in tags(3))])
    shortly("each server counts all keys", lambda: [connect(name)("DBSIZE") for name in NAMES] == [3] * 3)


def events_are_heard_once(names: list[str], database: int, meanwhile=lambda: None) -> bool:
    """Returns False if a listener is disconnected. A message follows the events, once they have all come."""
    listeners, r = [connect(name) for name in names], connect(NAMES[0], database)
    keys, heard = [tag + b"%d" % next(numbers) for _ in range(2) for tag in tags(6)], []
    try:
        for listener in listeners:
            listener("SUBSCRIBE", EVENTS % database)
        r.pipeline([["SET", key, 1] for key in keys[:6]])
        meanwhile()
        r.pipeline([["SET", key, 1] for key in keys[6:]])

        def have_come() -> bool:
            r("PUBLISH", EVENTS % database, "")
            heard.extend(key for listener in listeners for key in iter(lambda at=listener: at.read()[2], b"") if key in keys)
            return set(heard) == set(keys)
        shortly("all events have come", have_come)
    except ConnectionError:
        return False
    check(len(heard) == len(keys), f"an event has come twice: {heard}")
    return True


def listeners_stay_through_a_split() -> bool:
    def split() -> None:
        shortly("the split begins", lambda: metadata.ask("PATCH", f"/v1/tables/redis-{database}", {"partitions": 6})[0] < 300)
        shortly("the table is split", lambda: len(partitions(database)) == 6)

    database = next(databases)
    create(database, 2)
    shortly("the first leaders have begun", lambda: events_are_heard_once(NAMES, database))
    return events_are_heard_once(NAMES, database, split)


def a_new_leader_leaves_no_reply_owed() -> None:
    """The writers also listen, so they are disconnected. Each INCR that has counted has its reply by then."""
    writers, cache, r = [connect(NAMES[2]) for _ in range(8)], connect(NAMES[2]), connect(NAMES[2])
    key, answered = tags(3)[0] + b"count", 0
    cache.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON"], ["GET", key + b"cached"]])
    for writer in writers:
        writer.pipeline([["HELLO", 3], ["SUBSCRIBE", "__keyevent@0__:del"]])
    while writers:
        for writer in writers:
            with contextlib.suppress(ConnectionError):
                writer.send("INCR", key)
        metadata.ask("POST", "/v1/tables/redis-0/partitions/0/reassign", {"replicas": [NAMES[1], NAMES[0], NAMES[2]]})
        metadata.ask("POST", "/v1/tables/redis-0/elect-preferred")
        for writer in list(writers):
            try:
                answered += isinstance(writer.read(), int)
            except ConnectionError:
                writers.remove(writer)
    check(int(r("GET", key) or 0) == answered, "an INCR has counted without a reply")
    check(cache.read() == [b"invalidate", None], "the cache was not emptied")
    reply = cache("PING")
    while isinstance(reply, Push):
        reply = cache.read()
    check(reply == "PONG", "the cache has lost its connection")


with contextlib.ExitStack() as stack:
    folder, raft = stack.enter_context(tempfile.TemporaryDirectory()), f"127.0.0.1:{free_port()}"
    numbers, databases = itertools.count(), itertools.count(1)
    metadata = stack.enter_context(Server(*sys.argv[1:3], "metadata", folder + "/metadata", f"plugins.consensus.raft.listen={raft}",
                                          f"plugins.consensus.raft.members=[metadata-1@{raft}]"))
    metadata.want(200, "PATCH", "/v1/configuration", {"session_timeout": "1m"})  # for a busy machine
    servers = {name: start(name, mode) for name, mode in zip(NAMES, ("shards", "shards", "all"))}
    replicas_count_no_subscribers()
    one_primary_has_the_others_as_replicas()
    servers[NAMES[2]] = start(NAMES[2], "shards")
    shortly("all servers are active", lambda: metadata.ask("GET", "/v1/cluster")[2].get("nodes", {}).get("active") == 3)
    shards_have_their_leaders()
    shortly("DBSIZE, KEYS and SCAN cover each key once", primaries_count_each_key_once)
    a_stale_map_misses_no_keys()
    functions_go_to_every_primary()
    scripts_find_their_keys_everywhere()
    a_sole_partition_is_heard_everywhere()
    for some in NAMES, NAMES[2:]:  # the second has a stale map
        shortly("the listeners stay connected", lambda names=some: events_are_heard_once(names, 0))
    check(any(listeners_stay_through_a_split() for _ in range(8)), "each split has disconnected the listeners")
    lead(0, [NAMES[0], NAMES[1], NAMES[0]])
    a_new_leader_leaves_no_reply_owed()
    servers_behind_one_balancer_count_all_keys()
