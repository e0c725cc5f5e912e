# SPDX-License-Identifier: MIT
"""Scripts and functions belong to the cluster, not to a database."""
import hashlib

from world import PATIENT, Server, check

INCR = "return redis.call('incr', KEYS[1])"
LIBRARY = """#!lua name=shop
redis.register_function('Add', function(keys, args) return redis.call('incrby', keys[1], args[1] * %d) end)
redis.register_function{function_name = 'peek', flags = {'no-writes'}, description = 'reads',
                        callback = function(keys) return redis.call('get', keys[1]) end}"""
server = Server(PATIENT, "plugins.transport.resp.databases=40")


def client(database):
    r = server.client()
    r("SELECT", database)
    return r


def a_script_runs_in_every_database():
    sha = client(39)("SCRIPT", "LOAD", INCR)
    client(0).gives(1, "EVALSHA", sha.upper(), 1, "n")
    client(1).gives([0, 1], "SCRIPT", "EXISTS", "0" * 40, sha)
    batch = [["INCR", "n"], ["EVALSHA", sha, 1, "n"], ["EVALSHA", "0" * 40, 0], ["MULTI"], ["INCR", "n"], ["EVALSHA", sha, 1, "n"], ["EXEC"]]
    replies = client(2).pipeline(batch)
    check(replies[:2] == [1, 2] and replies[2].startswith("NOSCRIPT") and replies[-1] == [3, 4], f"a pipeline: {replies}")
    check(client(3).pipeline(batch[3:]) == ["OK", "QUEUED", "QUEUED", [1, 2]], "a transaction in one piece")
    r = client(4)
    check([r(*command) for command in batch[3:]][-1] == [1, 2], "a transaction, command by command")
    client(5).gives("OK", "SCRIPT", "FLUSH")
    for database in (0, 2, 39):
        client(database).refuses("NOSCRIPT", "EVALSHA", sha, 1, "n")


def a_script_from_elsewhere_may_publish():
    script, listener = "redis.call('incr', 'n') return redis.call('publish', 'news', 1)", client(0)
    client(0)("EVAL", script, 0)
    listener("SUBSCRIBE", "news")
    r = client(1)
    r.gives(1, "EVALSHA", hashlib.sha1(script.encode()).hexdigest(), 0)
    r.gives(b"1", "GET", "n")


def another_table_cannot_forge_a_script():
    server.ask("PUT", "/v1/tables/redis-1/items/%FFs" + "1" * 40, b"\0" * 8 + b"return 1", [("Content-Type", "application/x.kvs-part")])
    client(1).refuses("damaged", "EVALSHA", "1" * 40, 0)
    client(0).refuses("NOSCRIPT", "EVALSHA", "1" * 40, 0)


def a_function_is_the_same_in_every_database():
    home, other = client(0), client(7)
    other.refuses("Function not found", "FCALL", "add", 1, "n", 1)
    replies = other.pipeline([["FUNCTION", "LOAD", LIBRARY % 1], ["FCALL", "add", 1, "n", 1], ["FCALL", "ADD", 1, "n", 1],
                              ["FUNCTION", "LOAD", "REPLACE", LIBRARY % 10], ["FCALL", "add", 1, "n", 1], ["GET", "n"]])
    check(replies == [b"shop", 1, 2, b"shop", 12, b"12"], f"the replies are {replies}")
    home.gives(10, "FCALL", "add", 1, "n", 1)
    home.gives(b"shop", "FUNCTION", "LOAD", "REPLACE", LIBRARY % 100)
    check(other.pipeline([["MULTI"], ["FCALL", "add", 1, "n", 1], ["FCALL_RO", "peek", 1, "n"], ["EXEC"]])[-1] == [112, b"112"], "a transaction")
    check("only in database 0" in other.pipeline([["MULTI"], ["FUNCTION", "FLUSH"], ["EXEC"]])[-1][0], "FUNCTION in a transaction")
    other.refuses("write flag", "FCALL_RO", "add", 1, "n", 1)
    home("FLUSHALL")
    server.kill()
    server.start()
    client(7).gives(100, "FCALL", "add", 1, "n", 1)
    client(8).gives("OK", "FUNCTION", "DELETE", "shop")
    client(8).gives([], "FUNCTION", "LIST")
    client(7).refuses("Function not found", "FCALL", "add", 1, "n", 1)


def the_format_is_that_of_the_manual():
    """These bytes are a released format."""
    client(0)("FUNCTION", "LOAD", code := (LIBRARY % 1).encode())
    size = bytes([len(code) & 127 | 128, len(code) >> 7])
    expected = {"lshop": hashlib.sha1(code).hexdigest().encode() + size + code + b"\3Add\0\0\4peek\1\1\5reads", "fadd": b"shop"}
    for key, value in expected.items():
        check(server.ask("GET", "/v1/tables/redis-0/items/%FF" + key).body == value, f"the item {key}")


def a_bad_library_changes_nothing():
    r = client(0)
    r("FUNCTION", "LOAD", LIBRARY % 1)
    for code, error in (("shop\nredis.call('set', 'n', 1)", "cannot execute commands"), ("shop\nreturn KEYS", "nonexistent"),
                        ("shop\n", "No functions"), ("shop\nerror({})", "unknown error"), ("a" * 1001 + "\n", "at most 1000"),
                        ("other\nredis.register_function('ADD', type)", "already exists")):
        r.refuses(error, "FUNCTION", "LOAD", "REPLACE", "#!lua name=" + code)
    r.gives(1, "FCALL", "add", 1, "n", 1)


def a_function_that_publishes_forgets_its_first_attempt() -> None:
    r = client(0)
    r("FUNCTION", "LOAD", "#!lua name=once\nlocal done redis.register_function('once', function() if not done then done = true "
      "redis.call('incr', 'n') redis.call('publish', 'news', 1) end return redis.call('get', 'n') end)")
    for _ in range(2):
        r.gives(b"1", "FCALL", "once", 0)


def scripts_are_independent() -> None:
    r = client(0)
    r.gives([745, 343], "EVAL", "math.randomseed(42) return {math.random(1000), math.random(1, 1000)}", 0)
    draws = {r.pipeline([["EVAL", "math.randomseed(42)", 0], ["EVAL", "return math.random(1e9)", 0]])[1] for _ in range(4)}
    check(len(draws) > 1, "a seed reaches the next script")
    r.gives(20000, "EVAL", "local t, s = {}, string.rep('x', 500) for i = 1, 20000 do t[s .. i .. s] = i end return t[s .. 20000 .. s]", 0)
    check(r("EVAL", "return collectgarbage('count')", 0) < 2000, "a script has left its garbage to the next")


def json_is_decoded_as_by_cjson() -> None:
    r, script = client(0), "return cjson.encode(cjson.decode(ARGV[1]))"
    r.gives('[{"a":null},true,-15,16,"é😀\\n"]'.encode(), "EVAL", script, 0, r' [{"a": null}, true, -1.5e1, 0x10, "\u00e9\ud83d\ude00\n"] ')
    for text, error in (("", "value but found T_END at character 1"), ("[1,]", "T_ARR_END at character 4"), ("{1", "object key string"),
                        ('{"a" 1', "colon"), ("[1 2", "comma or array end"), ("1 1", "the end"), ('"a', "unexpected end of string"),
                        (r'"\ud83d"', "invalid unicode"), ('"\\', "invalid escape"), ("-", "invalid number"), ("nul", "invalid token"),
                        ("[" * 1001, "too many nested"), ("1\0", "UTF-16")):
        r.refuses(error, "EVAL", script, 0, text)


def the_last_script_is_remembered_only_while_it_is_compiled():
    r = client(0)
    for number in (1, 1, 2, 22, 2):
        r.gives(number, "EVAL", f"return {number}", 0)
    replies = r.pipeline([["EVAL", "return (", 0]] * 1001)  # so many attempts empty the cache
    check(all("Error compiling" in reply for reply in replies), "a bad script stays bad")
    r.gives(2, "EVAL", "return 2", 0)


def copy_may_name_its_own_database():
    r = client(3)
    r("MSET", "a", 1, "c", 2)
    check(r.pipeline([["COPY", "a", key, "DB", 3] for key in "bc"]) == [1, 0], "DB is not REPLACE")
    r.refuses("only within", "COPY", "a", "b", "DB", 0)


for case in (a_script_runs_in_every_database, a_script_from_elsewhere_may_publish, another_table_cannot_forge_a_script,
             a_function_is_the_same_in_every_database, the_format_is_that_of_the_manual, a_bad_library_changes_nothing,
             a_function_that_publishes_forgets_its_first_attempt, scripts_are_independent, json_is_decoded_as_by_cjson,
             the_last_script_is_remembered_only_while_it_is_compiled, copy_may_name_its_own_database):
    case()
    client(0).pipeline([["FLUSHALL"], ["SCRIPT", "FLUSH"], ["FUNCTION", "FLUSH"]])
    server.holds(0)
server.stop()
