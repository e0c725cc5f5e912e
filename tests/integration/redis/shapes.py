# SPDX-License-Identifier: MIT
"""What kvs says about itself has the shape that it has in redis-server, and is true.

kvs poses as Redis 7.0. A later redis-server has more fields, so then only those that kvs has are compared."""
import fnmatch
import re

from world import PATIENT, Error, Server, check, reference, shortly

# Fields of INFO that kvs leaves out: they are about the insides of Redis, or kvs does not know their values.
LEFT_OUT = """monotonic_clock atomicvar_api gcc_version process_supervised executable config_file client_recent_max_* clients_in_timeout_table
    used_memory_overhead used_memory_startup used_memory_dataset_perc used_memory_vm_* used_memory_scripts* used_memory_functions
    number_of_functions number_of_libraries allocator_* rss_overhead_* mem_* lazyfree* current_* *_cow_size rdb_last_load_* module_fork_* aof_*
    *_repl_*_bytes *_repl_kbps expired_stale_perc expired_time_cap_* expire_cycle_* evicted_clients total_eviction_* pubsub* slave_expires_*
    *active_defrag_* tracking_* unexpected_error_replies dump_payload_* io_threaded_* reply_buffer_* *_main_thread latency_percentiles_*
    cmdstat_*|*""".split()
FLAGS = {"write", "readonly", "pubsub", "blocking", "fast", "no_auth", "no_mandatory_keys", "movablekeys"}
CATEGORIES = {"@dangerous", "@admin", "@connection", "@transaction"}  # left out
LATER_ARITY = {b"zrank", b"zrevrank"}  # kvs has their option of Redis 7.2
LIBRARY = "#!lua name=l\nredis.register_function{function_name = 'f', callback = function() end, flags = {'no-writes'}, description = 'd'}"
SETUP = [["FLUSHALL"], ["SET", "a", "text", "EX", 1000], ["GET"], ["LPOP", "a"], ["XADD", "x", 1, "f", "v"], ["XGROUP", "CREATE", "x", "g", 0],
         ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "x", ">"], ["FUNCTION", "LOAD", "REPLACE", LIBRARY], ["PUBLISH", "c", 1]]
SAME_SHAPE = """XINFO STREAM x; XINFO STREAM x FULL; XINFO GROUPS x; XINFO CONSUMERS x g; XPENDING x g; XPENDING x g - + 1; FUNCTION LIST WITHCODE
    FUNCTION STATS; ROLE; TIME; LASTSAVE; OBJECT IDLETIME a; OBJECT REFCOUNT a; OBJECT ENCODING a; MEMORY USAGE a; CONFIG GET maxmemory; CLIENT ID; CLIENT TRACKINGINFO
    COMMAND COUNT; COMMAND INFO none; SLOWLOG LEN; LATENCY LATEST; PUBSUB NUMSUB c; PUBSUB NUMPAT; SCRIPT EXISTS a; WAIT 0 0; HELLO"""
GROWN = "XINFO STREAM x FULL; XINFO CONSUMERS x g; HELLO"  # since Redis 7.0
LATER_BLOCKING = b"wait"
KEYS = """GET a; MSET a 1 b 2; BLPOP a b 0; BITOP AND a b c; OBJECT ENCODING a; XGROUP CREATE a g 0; ZUNIONSTORE a 2 b c WEIGHTS 1 2; ZDIFF 2 a b
    BLMPOP 0 2 a b LEFT; EVAL s 0; EVAL s 2 a b c; FCALL_RO f 1 a; XREAD COUNT 1 STREAMS a b 0 0; XREADGROUP GROUP streams streams STREAMS a >
    ZUNION 3 a b; PING x; GET a b; NONE a; SPUBLISH a b"""


def commands(text):
    return [part.split() for part in re.split("[;\n]", text)]


def shape(reply):
    """Keeps the types, the lengths, and the names of fields."""
    if isinstance(reply, tuple) and reply[0] == "%":
        return [(name, shape(value)) for name, value in reply[1]]
    if isinstance(reply, tuple):
        return reply[0], shape(reply[1])
    return [shape(item) for item in reply] if isinstance(reply, list) else type(reply).__name__


def sections(client, *words):
    parts = [part.split("\r\n") for part in client("INFO", *words).decode().split("# ")[1:]]
    return {lines[0]: dict(line.split(":", 1) for line in lines[1:] if line) for lines in parts}


def replies_have_the_same_shapes():
    for command in commands(SAME_SHAPE):
        got, expected = shape(ours(*command)), shape(theirs(*command))
        check(got == expected or is_later and command in commands(GROWN), f"{command}:\n  kvs:   {got}\n  Redis: {expected}")
    got, expected = (re.findall(rb"(\S+)=", client("CLIENT", "INFO")) for client in (ours, theirs))
    expected = [name for name in expected if name != b"io-thread" and (name in got or not is_later)]
    check(got == [*expected, b"io-thread"], f"CLIENT INFO has the fields {got}")  # the last is that of Redis 8
    settings = ours("CONFIG", "GET", "*")
    for name in [pair[0] for pair in settings[1]] if isinstance(settings, tuple) else settings[::2]:
        check(shape(ours("CONFIG", "GET", name)) == shape(theirs("CONFIG", "GET", name)), f"Redis has no setting {name}")


def info_has_the_same_fields():
    def form(value):
        return "id" if re.fullmatch("[0-9a-f]{40}", value) else re.sub(r"[\d.]+[BKMGT]$", "size", re.sub(r"-?\d+", "0", value))

    for words in ([], ["all"], ["default"], ["CPU", "keyspace", "none"]):
        got, expected = sections(ours, *words), sections(theirs, *words)
        if is_later:
            expected = {title: {name: value for name, value in fields.items() if name in got[title]}
                        for title, fields in expected.items() if title in got}
        check(list(got) == list(expected), f"INFO {words} has the sections {list(got)}")
        for title, name, value in ((title, *field) for title, fields in expected.items() for field in fields.items()):
            if name not in got[title]:
                check(any(fnmatch.fnmatch(name, pattern) for pattern in LEFT_OUT), f"{title} lacks {name}")
            elif name not in ("redis_build_id", "os"):
                value = re.sub(",subexpiry=.*", "", value)
                check(form(got[title][name]) == form(value), f"{name} is {got[title][name]}, in Redis {value}")


def commands_are_described_alike():
    def members(reply):
        return reply[1] if isinstance(reply, tuple) else reply

    def essence(row):
        return (row[0] in LATER_ARITY or row[1], FLAGS & {*members(row[2])}, row[3:6], {*members(row[6])} - CATEGORIES,
                [type(part) for part in row[:9]])

    for got in ours("COMMAND"):
        expected, = theirs("COMMAND", "INFO", got[0])
        if is_later and got[0] == LATER_BLOCKING:
            continue
        if expected is not None and not members(expected[9]):  # kvs describes a command with subcommands as a whole
            check(essence(got) == essence(expected), f"{got[0]}:\n  kvs:   {essence(got)}\n  Redis: {essence(expected)}")
            searches = [[members(spec)[-2:] if isinstance(spec, tuple) else spec[-4:] for spec in members(row[8])] for row in (got, expected)]
            check(len(searches[0]) != len(searches[1]) or searches[0] == searches[1], f"the keys of {got[0]}: {searches}")
    for command in commands(KEYS):
        got, expected = (client("COMMAND", "GETKEYS", *command) for client in (ours, theirs))
        check(got == expected or isinstance(got, Error) and isinstance(expected, Error), f"the keys of {command} are {got}, not {expected}")


def slots_are_those_of_the_specification():
    for key, slot in (("123456789", 0x31C3), ("a{123456789}{b}", 0x31C3), ("", 0), ("foo", 12182), ("{}foo", 9500)):
        ours.gives(slot, "CLUSTER", "KEYSLOT", key)


def info_counts_what_happens():
    def counts():
        found = {name: value for fields in sections(ours, "all").values() for name, value in fields.items()}
        found |= {f"{name}.{key}": n for name, value in found.items() for key, n in re.findall(r"(\w+)=(\d+)", value)}
        return {name: int(value) for name, value in found.items() if value.isdigit()}

    before, other = counts(), server.client()
    other.pipeline([["SELECT", 9], ["MSET", "a", 1, "b", 2], ["SET", "c", 1, "PX", 1], ["GET", "a"], ["GET", "none"], ["LPOP", "a"], ["GET"]])
    for command in (["MULTI"], ["LPOP", "a"], ["EXEC"]):
        other(*command)
    after = counts()
    expected = {"total_connections_received": 1, "total_commands_processed": 10, "total_error_replies": 3, "keyspace_misses": 1,
                "cmdstat_get.calls": 2, "cmdstat_get.rejected_calls": 1, "cmdstat_lpop.failed_calls": 2, "cmdstat_exec.calls": 1,
                "errorstat_WRONGTYPE.count": 2, "errorstat_ERR.count": 1}
    got = {name: after[name] - before.get(name, 0) for name in expected}
    check(got == expected, f"the counters have grown by {got}")
    shortly("INFO has the other database", lambda: (counts()["expired_keys"], counts()["db9.keys"]) == (before["expired_keys"] + 1, 2))
    server.send("POST", "/v1/tables", {"name": "redis-3", "partitions": 1, "max_bytes": 5000}, 201)
    other.pipeline([["SELECT", 3], ["SET", "key", "v" * 997]])
    check([other.info("used_memory"), other.info("maxmemory")] == ["1000", "5000"], "a table with a limit")
    check(other("CONFIG", "GET", "maxmemory", "databases") == [b"databases", b"12", b"maxmemory", b"5000"], "the settings")
    server.create("redis-4", partitions=2, slots="on", max_bytes=2**63 - 1)
    other("SELECT", 4)
    check(other.info("maxmemory") == str(2**63 - 1), "the largest limit, whose shares are rounded up")


def slow_requests_are_listed():
    r = server.client()
    slow = ["EVAL", "for i = 1, 5000000 do end --" + "x" * 200, 0, *range(9)]
    r.pipeline([["CLIENT", "SETNAME", "me"], ["SLOWLOG", "RESET"]])
    r.gives(0, "SLOWLOG", "LEN")
    r.pipeline([["GET", "a"], slow])
    r(*slow)
    theirs.pipeline([["SLOWLOG", "RESET"], slow])
    newer, older = r("SLOWLOG", "GET", 2)
    check(shape(newer[:3] + newer[4:]) == shape((entry := theirs("SLOWLOG", "GET", 1)[0])[:3] + entry[4:]), f"the entry is {newer}")
    check(newer[3][1] == entry[3][1] and newer[3][-1] == b"... (4 more arguments)" and newer[5] == b"me", f"the entry is {newer}")
    check(older[0] < newer[0] and newer[2] > 10_000, f"the entry before it is {older}")


def a_key_is_idle_until_it_is_used():
    shortly("the key is idle", lambda: ours.pipeline([["TTL", "a"], ["OBJECT", "IDLETIME", "a"]])[1] > 0)
    check(ours.pipeline([["EVAL", "redis.call('get', 'a')", 0], ["OBJECT", "IDLETIME", "a"]])[1] == 0, "a script has used it")


theirs = reference()
is_later = not theirs.info("redis_version").startswith("7.0.")
server = Server(PATIENT, "plugins.transport.resp.databases=12")
ours = server.client()
for protocol in (2, 3):
    for side in (ours, theirs):
        side.pipeline([["HELLO", protocol], *SETUP])
    replies_have_the_same_shapes()
    info_has_the_same_fields()
    commands_are_described_alike()
for case in (slots_are_those_of_the_specification, info_counts_what_happens, slow_requests_are_listed, a_key_is_idle_until_it_is_used):
    case()
server.stop()
