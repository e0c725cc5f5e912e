# SPDX-License-Identifier: MIT
"""Bad input of the Redis protocol: malformed, too large, endless. Each gets an error, and nothing is lost."""
import random
import re
import socket

from world import Error, Server, check, encode, shortly

server = Server("plugins.procedure.redis={scripts: {timeout: 500ms, memory_limit: 32MiB}, commands: {timeout: 60s}}",
                "plugins.transport.resp.buffers_size_max=80MiB")
r = server.client()
r.gives("OK", "SET", "kept", 1)


def malformed_input_ends_the_connection():
    for text in (b"*1\r\n$-5\r\n", b"*1\r\n:1\r\n", b"*1\r\n*1\r\n", b"*x\r\n", b"*3000000\r\n", b"*1\r\n$999999999999999\r\n",
                 b"*1\r\n$40000000\r\n", b"*1\r\n$1\r\nab\r\n", b'get "a\r\n', b"a" * 65536):
        c = server.client()
        c.sock.sendall(b"PING\r\n" + text)
        replies = [c.read(), c.read()]
        check(replies[0] == "PONG" and "Protocol error" in replies[1] and c.is_closed(), f"{text[:30]}: {replies}")


def a_client_that_sends_too_much_learns_why():
    c = server.client()
    c.refuses("a command may have 32 MiB", "RPUSH", "list", b"x" * (40 << 20))
    check(c.is_closed(), "the connection stays open")
    c.close()


def commands_may_arrive_in_pieces():
    c = server.client()
    for byte in b"*0\r\n\r\n" + encode(["SET", "a", "b\r\n"]) + b"get  'a'\n":
        c.sock.sendall(bytes([byte]))
    c.sock.shutdown(socket.SHUT_WR)
    check([c.read(), c.read()] == ["OK", b"b\r\n"] and c.is_closed(), "a client that has sent everything gets its replies")


def lines_of_words_share_commits():
    c, before = server.client(), server.metric("kvs_requests_total")
    c.sock.sendall(b"incr n\r\n\r\n" * 3000 + encode(["INCR", "n"]) + b"del n\nget 'n\nset n 1\n")
    check([c.read() for _ in range(3002)] == [*range(1, 3002), 1], "each line is executed once, in order")
    check("unbalanced" in c.read() and c.is_closed(), "a wrong line ends the connection")
    check(server.metric("kvs_requests_total") - before < 100, "each line is a request of its own")
    r.gives(None, "GET", "n")


def long_strings_are_compared():
    r.gives("OK", "MSET", "left", "ab" * 1500, "right", "ba" * 1500, "longer", "a" * 50000)
    r.gives(2999, "LCS", "left", "right", "LEN")
    r.refuses("too long for LCS", "LCS", "left", "longer")
    r.gives(3, "DEL", "left", "right", "longer")


def a_web_page_gets_nothing_done():
    for start in (b"POST / HTTP/1.1\r\nHost: localhost\r\n", b"PUT / HTTP/1.1\r\nHost: localhost\r\n"):
        c = server.client()
        c.sock.sendall(start + b"\r\nDEL kept\r\n")
        check(c.is_closed(), "HTTP gets a reply")


def unknown_commands_are_counted():
    before = server.metric("kvs_redis_unknown_commands_total")
    r.refuses("unknown command 'NOSUCH'", "NOSUCH", "a", "b")
    r.refuses("client|PAUSE", "CLIENT", "PAUSE", 1)
    r.refuses("object|freq", "OBJECT", "freq", "a")
    r.refuses("Unknown", "EVAL", "return redis.call('neither')", 0)
    check(server.metric("kvs_redis_unknown_commands_total") == before + 4 and "name=NOSUCH" in server.log(), "they are counted")


def units_that_are_too_large_are_undone():
    r.refuses("maximum allowed size", "MSET", "kept", 2, "k" * (16 << 20), 1)
    r.gives(None, "GET", "k" * (16 << 20))
    r.refuses("maximum allowed size", "SETRANGE", "kept", 512 << 20, "x")
    r.gives("OK", "SET", "large", b"x" * (16 << 20))
    replies = r.pipeline([["MULTI"], ["INCR", "kept"], ["MGET", *["large"] * 5], ["EXEC"]])
    check("would exceed" in replies[-1], f"a huge reply: {str(replies)[:200]}")
    r.refuses("out of range", "SRANDMEMBER", "s", -2 ** 62)
    r.refuses("at most", "COMMAND", "INFO", *["get"] * 3000)
    r.gives([b"1", None], "MGET", "kept", "s")


def a_long_key_is_waited_for():
    before = server.metric("kvs_requests_total")
    for _ in range(8):  # connections on both loops
        server.client().gives(None, "BLPOP", "k" * 1025, 0.1)
    check(server.metric("kvs_requests_total") - before < 100, "the server polls")


def a_long_pipeline_needs_no_reader():
    r.gives("OK", "SET", "medium", "x" * 1000)
    check(r.pipeline([["GET", "medium"]] * 30000)[-1] == b"x" * 1000, "30 MB of replies")


def buffers_are_limited():
    deaf = server.client()
    deaf.sock.sendall(encode(["GET", "large"]) * 100)
    # Not the metric: that rises when a buffer grows, a moment before it counts towards the limit.
    shortly("the buffers are full", lambda: any(int(size) > (80 << 20) + 4096 for size in re.findall(rb"tot-mem=(\d+)", r("CLIENT", "LIST"))))
    greedy = server.client()
    greedy.gives("OK", "SET", "more", b"x" * (1 << 20))  # unread replies keep out no write
    r.gives(b"1", "GET", "kept")
    check(server.metric('kvs_memory_bytes{tag="transport.resp"') < 200 << 20, "replies pile up")
    check(all(len(deaf.read()) == 16 << 20 for _ in range(12)), "the client gets its replies when it reads them")
    deaf.close()


ENDLESS = """while true do end
    while true do pcall(function() while true do end end) end
    local function f() return xpcall(f, f) end while true do f() end
    string.find(('a'):rep(60), ('.-'):rep(30) .. 'b')
    string.find(('a'):rep(1e6), ('a'):rep(5e5) .. 'b', 1, true)
    local t = {} for i = 1, 60 do t = {t, t} end return t
    local t = {} for i = 1, 15 do t = {t, t, t, t, t, t, t, t} end cmsgpack.pack(t)
    local t = {} while true do t[#t + 1] = {} end
    local s = 'x' while true do s = s .. s end
    string.rep('x', 2 ^ 40)
    while true do coroutine.resume(coroutine.create(function() while true do end end)) end
    local function f() pcall(coroutine.wrap(f)) pcall(coroutine.wrap(f)) end f()
    xpcall(function() while true do end end, function() while true do end end)
    loadstring(('x = ' .. ('a and '):rep(5e4) .. '1 '):rep(20)) while true do loadstring('return 1') end
    while true do redis.call('incr', 'kept') end""".splitlines()
REFUSED = """return io | return os.time() | return debug | return package | return require | return load
    | return dofile | return loadfile | return getfenv | return setfenv | return newproxy | coroutine.yield() | coroutine.wrap = 1
    | loadstring(string.dump(function() end))() | loadstring('x = 1')() | coroutine.wrap(function() return io end)()
    | x = 1 | redis.call = 1 | rawset(redis, 'call', 1) | rawset(_G, 'x', 1)
    | setmetatable(_G, nil) | getmetatable('').__index = 1 | table.insert(math, 1) | table.insert({}, -2 ^ 31, 1)
    | unpack({}, -2 ^ 31, 2 ^ 31 - 1) | string.find(('a'):rep(1e5), ('a?'):rep(1e5)) | cmsgpack.unpack(('\\145'):rep(1e5))
    | local t = {} for i = 1, 60 do t = {t, t} end cjson.encode(t) | local function f() return 1 + f() end f()
    | redis.call('eval', 'return 1', 0) | redis.call('select', 1) | error() | error({}) | return (
    | getmetatable(_G).__index = {} | rawset(getmetatable(''), 'x', 1) | setmetatable(getmetatable(_G), nil)
    | cjson.decode_max_depth(1e6) | cjson.decode_max_depth('1e6') | redis.log(10, 'x') | redis.setresp(4)""".split("|")


def scripts_stay_in_their_box():
    for script in ENDLESS:
        reply = r("EVAL", "redis.call('del', 'kept') " + script, 0)
        check(isinstance(reply, Error) and ("undone" in reply or "nothing was" in reply), f"{script}: {str(reply)[:200]}")
        r.gives(b"1", "GET", "kept")
    replies = r.pipeline([["MULTI"], ["DEL", "kept"], *[["EVAL", "for i = 1, 2e6 do end", 0]] * 5000, ["EXEC"]])
    check("undone" in replies[-1], "a transaction of short scripts holds the loop")
    for script in [*REFUSED, b"\x1bLuaQ\0\1\4\x08\4\x08\0"]:
        r.refuses("ERR", "EVAL", script, 0)
    r.gives(b"1", "EVAL", "return coroutine.wrap(loadstring('coroutine.yield(redis.call(...))'))('get', 'kept')", 0)
    r.gives(b"x!", "EVAL", "return select(2, xpcall(function() error('x', 0) end, function(e) return e .. '!' end))", 0)
    r.gives(b"0000FFFF", "EVAL", "return bit.tohex(65535, -2 ^ 31)", 0)
    r.gives(b"1", "EVAL", "return redis.call('get', 'kept')", 0)
    r.gives(b"[0.3]", "EVAL", "cjson.encode_number_precision(1) return cjson.encode({1 / 3})", 0)
    r.gives(b"[0.125]", "EVAL", "return cjson.encode({1 / 8})", 0)
    r.refuses("read-only", "EVAL", "#!lua flags=no-writes\nreturn redis.call('del', 'kept')", 0)
    r.pipeline([["EVAL", f"return {i}", 0] for i in range(1200)])
    check(server.send("GET", "/v1/tables/redis-0/items?prefix=%FFs&limit=1000")["items"][499:][1:] == [], "scripts pile up")


for test in (malformed_input_ends_the_connection, commands_may_arrive_in_pieces, a_web_page_gets_nothing_done,
             unknown_commands_are_counted, units_that_are_too_large_are_undone, a_long_pipeline_needs_no_reader,
             a_long_key_is_waited_for, lines_of_words_share_commits, a_client_that_sends_too_much_learns_why,
             long_strings_are_compared, buffers_are_limited, scripts_stay_in_their_box):
    test()
    r.gives(b"1", "GET", "kept")
server.stop()


def single_replies_count_as_buffers():
    small = Server("plugins.transport.resp.buffers_size_max=1MiB")
    c, deaf, size = small.client(), small.client(), 2 << 20
    c.gives(size, "SETRANGE", "large", size - 1, "x")
    deaf.send("MGET", *["large"] * 10)
    shortly("large reads are refused", lambda: c("GET", "large")[:3] == "OOM")
    replies = c.pipeline([["MULTI"], ["GET", "large"], ["EXEC"], ["STRLEN", "large"]])
    check([replies[2][:3], replies[3]] == ["OOM", size], f"a transaction, and a small read after it: {str(replies)[:200]}")
    check(len(c("GETDEL", "large")) == size, "the reply of a write is dropped")
    check([len(value) for value in deaf.read()] == [size] * 10, "the client gets its reply when it reads")
    small.stop()


SHORT_COROUTINES = """local all, a, b = {}, ('a'):rep(2e6), ('a'):rep(2e6) .. 'b'
    local function work(i) for _ = 1, 12 do local _ = a < b end if i < 1e4 then all[2 * i](2 * i) all[2 * i + 1](2 * i + 1) end end
    for i = 1, 2e4 do all[i] = coroutine.wrap(work) end all[1](1)"""


def no_command_holds_the_loop():
    """Without the limit, each of these would take many seconds."""
    hasty = Server("plugins.procedure.redis={scripts: {timeout: 100ms}, commands: {timeout: 100ms}}")
    c = hasty.client()
    c.pipeline([["SADD", "s", *range(first, first + 200)] for first in range(0, 20000, 200)])
    c.pipeline([["SETRANGE", "bits", 1 << 20, "x"], ["SET", "a", "a" * 2000], ["SET", "kept", 1],
                ["SET", "a" * (1 << 20), 1]])
    for command in (["KEYS", "*" + "a" * 100000 + "b"], ["SUNION", *["s"] * 100000],
                    ["SSCAN", "s", 0, "MATCH", "[" + "a" * (2 << 20) + "]", "COUNT", 20000],
                    ["ZINTERSTORE", "kept", 100000, *["s"] * 100000], ["BITOP", "XOR", "kept", *["bits"] * 200000]):
        c.refuses("commands.timeout", *command)
    for repeated in (["LCS", "a", "a", "LEN"], ["SINTERCARD", 1, "s"]):
        replies = c.pipeline([["MULTI"], ["DEL", "kept"], *[repeated] * 5000, ["EXEC"]])
        check("commands.timeout" in replies[-1], f"a transaction of {repeated}: {str(replies[-1])[:200]}")
    c.refuses("scripts.timeout", "EVAL", "redis.call('del', 'kept') redis.call('sunion', unpack(ARGV))", 0, *["s"] * 7000)
    c.refuses("scripts.timeout", "EVAL", SHORT_COROUTINES, 0)
    subscriber, channel = hasty.client(), "a" * 200000
    subscriber.pipeline([["SUBSCRIBE", channel, "last"]])
    subscriber.read()
    subscriber("PSUBSCRIBE", "*" + "a" * 100000 + "b")
    c.refuses("commands.timeout", "PUBLISH", channel, 1)
    c.gives([b"last", 1], "PUBSUB", "NUMSUB", "last")
    subscriber.gives([b"unsubscribe", b"last", 2], "UNSUBSCRIBE", "last")  # and no message before that
    c.gives(b"1", "GET", "kept")
    hasty.stop()


def lookups_count_towards_the_time():
    hasty = Server("plugins.procedure.redis={commands: {timeout: 1ms}}")
    c = hasty.client()
    c.gives(100, "SADD", "s", *range(100))
    c.refuses("commands.timeout", "SREM", "s", *[b"a"] * 1_500_000)
    c.refuses("commands.timeout", "EXISTS", *[b"k" * 1025] * 15_000, *[b"s"] * 1_500_000)
    hasty.stop()


def short_decimals_are_exact():
    """They are parsed without strtod."""
    plain, chance = Server(), random.Random(1)
    c = plain.client()
    texts = ["007", "-0.0", "5.", ".5", "0.1", "999999999999999", "0.0000000000001", "9007199254740993.0"]
    texts += [f"{chance.choice(('', '-'))}{chance.randrange(10 ** chance.randint(1, 9))}.{chance.randrange(10 ** 8):0{chance.randint(1, 10)}}" for _ in range(2000)]
    for text, reply in zip(texts, c.pipeline([["ZINCRBY", "z", text, n] for n, text in enumerate(texts)])):
        check(float(reply) == float(text), f"{text} has become {reply}")
    for text in "-", ".", "-.", "1.2.3", "1-", "--1", "1 ":
        c.refuses("not a valid float", "ZADD", "z", text, "m")
    plain.stop()


short_decimals_are_exact()
single_replies_count_as_buffers()
no_command_holds_the_loop()
lookups_count_towards_the_time()
