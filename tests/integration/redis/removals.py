# SPDX-License-Identifier: MIT
"""A full server removes large ranges in steps, which clients do not see."""
from world import Server, check, shortly, wire

TABLE = "/v1/tables/redis-0"
FULL = "plugins.service.storage.memory_limit=1MiB"
FEW_WRITES = "plugins.service.storage.procedures.writes_max=20000"  # so a large removal at once is refused
COUNT, GONE = 32_000, 28_000
NAMES = [b"%06d" % i for i in range(COUNT)]
TWINS = [b"twin" if i % 7 == 3 or 9000 < i < 9700 else name for i, name in enumerate(NAMES)]
SCORED = NAMES[:17_000]


def restart(*sets):
    server.kill()
    server.start(*sets)
    if FULL in sets:
        shortly("the server has measured its data", lambda: server.metric("kvs_storage_memory_bytes") > 1 << 20)
    return server.client()


def add(key, names):
    r.gives(len(names), "ZADD", key, *(word for name in names for word in (0, name)))


def check_zset(key, names):
    r.gives(names, "ZRANGE", key, 0, -1)
    check(sorted(r("ZRANDMEMBER", key, COUNT)) == names, f"{key} has other members by name than by score")


def a_removal_goes_on_once_all_parts_are_there():
    add("z", NAMES[:1000])
    head = server.ask("GET", TABLE + "/items/z").body
    removal = bytes([100, 50, 7]) + b"\xd0\x0f"  # of 2,000 parts
    r("ZREM", "z", NAMES[0])
    sound_head = server.ask("GET", TABLE + "/items/z").body

    def put_head():
        answer = server.ask("PUT", TABLE + "/items/z", b"\1\3" + head[2:] + bytes(8) + removal, [("Content-Type", "application/x.redis-zset")])
        check(answer.status < 300, "the head is refused")

    put_head()
    impatient = restart("plugins.transport.resp.retry_timeout=300ms")
    impatient.refuses("still being removed", "ZCARD", "z")
    server.holds(2 + 2 * 999)
    server.ask("PUT", TABLE + "/items/z", sound_head, [("Content-Type", "application/x.redis-zset")])
    impatient.gives(1, "ZADD", "z", 0, NAMES[0])
    put_head()
    wire.expect(server.ask("POST", "/v1/restore?table=redis-1", server.ask("POST", TABLE + "/backup", "").body), 201)
    server.holds(2 * (2 + 2 * 850))
    for database in (0, 1):
        impatient("SELECT", database)
        impatient.gives(NAMES[:7] + NAMES[107:950], "ZRANGE", "z", 0, -1)


def fill():
    for key in ("popped", "killed", "queued"):
        add(key, SCORED)
    r("ZRANGESTORE", "blocks", "popped", 0, -1)
    for key in ("twins", "late twins"):
        r.pipeline([["RPUSH", key, *TWINS], ["LPOP", key, 5], ["RPOP", key, 5]])
    server.send("PATCH", TABLE, {"packing": "none"})
    r("RPUSH", "loose twins", *(b"twin" if i % 8 else name for i, name in enumerate(NAMES)))
    r("RPUSH", "list", *NAMES)
    r("COPY", "list", "queue")
    r("EVAL", "for i = 1, ARGV[1] do redis.call('xadd', 'stream', i, 'f', 'v') end", 0, COUNT)
    r.pipeline([["XGROUP", "CREATE", "stream", "g", 0], ["PEXPIREAT", "list", 1 << 42]])
    r("XGROUP", "CREATE", "stream", "idle", 0)
    for group, consumer, count in (("g", "c", 5), ("g", "gone", 14000), ("g", "last", 3), ("idle", "c", 14000)):
        r("XREADGROUP", "GROUP", group, consumer, "COUNT", count, "STREAMS", "stream", ">")
    r("SADD", "set", *NAMES)


def steps_are_not_seen():
    r.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "KA")
    listener = server.client()
    listener("SUBSCRIBE", "__keyspace@0__:list")
    replies = r.pipeline([["LTRIM", "list", 1000, -GONE - 1], ["WATCH", "list"], ["MULTI"], ["LPOP", "list"], ["EXEC"], ["PEXPIRETIME", "list"]])
    check(replies == ["OK", "OK", "OK", "QUEUED", [NAMES[1000]], 1 << 42], f"after LTRIM: {replies}")
    check([listener.read()[2] for _ in range(2)] == [b"ltrim", b"lpop"], "the steps cause events")
    r.gives(NAMES[:GONE], "LPOP", "queue", GONE)
    r.gives(NAMES[GONE:], "LRANGE", "queue", 0, -1)
    r.gives(NAMES[1001:-GONE], "LRANGE", "list", 0, -1)
    r.gives(GONE, "EVAL", "return redis.call('xtrim', 'stream', 'maxlen', ARGV[1])", 0, COUNT - GONE)
    r.gives(COUNT - GONE, "EVAL", "return redis.pcall('xlen', 'stream')", 0)
    r.gives([[b"%d-0" % (GONE + 1), [b"f", b"v"]]], "XRANGE", "stream", "-", "+", "COUNT", 1)
    r.gives(1, "XGROUP", "DESTROY", "stream", "idle")
    check(len(r("XPENDING", "stream", "g", "-", "+", 9, "c")) == 5, "the other group has changed")
    check(sorted(r("SPOP", "set", GONE) + r("SMEMBERS", "set")) == NAMES, "SPOP replies with other members")
    check(r("ZPOPMAX", "popped", 14000)[::2] == SCORED[:-14001:-1], "ZPOPMAX replies with other members")
    r.gives("OK", "RENAME", "popped", "renamed")
    check_zset("renamed", SCORED[:-14000])
    r.gives(14000, "ZREMRANGEBYLEX", "blocks", "[000100", "(014100")
    check_zset("blocks", SCORED[:100] + SCORED[14100:])


def scattered_members_are_removed():
    before, kept = int(r.info("kvs_memory_bytes")), TWINS[5:-5]
    r.gives(kept.count(b"twin"), "LREM", "twins", 0, "twin")
    r.gives([name for name in kept if name != b"twin"], "LRANGE", "twins", 0, -1)
    check(int(r.info("kvs_memory_bytes")) < before + (256 << 10), "the blocks of the list were dissolved")
    gone = set([i for i, name in enumerate(kept) if name == b"twin"][-4000:])
    kept = [name for i, name in enumerate(kept) if i not in gone]
    r.gives(4000, "LREM", "late twins", -4000, "twin")
    r.gives(kept, "LRANGE", "late twins", 0, -1)
    r.gives(kept[20_000], "LINDEX", "late twins", 20_000)
    r.gives(28_000, "LREM", "loose twins", 0, "twin")
    r.gives(NAMES[::8], "LRANGE", "loose twins", 0, -1)
    r.gives(14000, "XGROUP", "DELCONSUMER", "stream", "g", "gone")
    r.gives([8, b"1-0", b"14008-0", [[b"c", b"5"], [b"last", b"3"]]], "XPENDING", "stream", "g")
    check(len(r("XPENDING", "stream", "g", "-", "+", 99)) == 8, "entries of the consumer are left")


def a_unit_sees_its_own_removal():
    replies = r.pipeline([["MULTI"], ["ZREMRANGEBYRANK", "queued", 0, 13999], ["ZCARD", "queued"], ["EXEC"]])
    check(replies[-1] == [14000, 3000], f"in a transaction: {replies}")
    check_zset("queued", SCORED[14000:])


server = Server("plugins.procedure.redis.scripts.timeout=1m", "plugins.transport.resp.retry_timeout=1m")
server.create("redis-0", packing="blocks")
r = server.client()
a_removal_goes_on_once_all_parts_are_there()
r = restart()
fill()
r = restart(FULL, FEW_WRITES)
scattered_members_are_removed()
steps_are_not_seen()
r.gives(14000, "ZREMRANGEBYRANK", "killed", 5, 14004)
r = restart(FULL)
check_zset("killed", SCORED[:5] + SCORED[14005:])
a_unit_sees_its_own_removal()
server.stop()
