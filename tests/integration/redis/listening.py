# SPDX-License-Identifier: MIT
"""Checks of keyspace notifications and client tracking, for one server and for a cluster. `connect` returns a new client."""
import shlex

from world import Push, check

# Commands, and the events that Redis sends for them.
EVENTS = """
SET a 1                            | new a, set a
SET a 2 EX 100                     | set a, expire a
SET a 3 KEEPTTL                    | set a
SETNX a 4                          |
PERSIST a                          | persist a
INCR a                             | incrby a
APPEND a 0                         | append a
GETEX a EX 100                     | expire a
RENAME a b                         | new b, rename_from a, rename_to b
COPY b a                           | new a, copy_to a
MSET a 1 b 2                       | set a, set b
DEL a none b                       | del a, del b
GET none                           | keymiss none
HSET h f 1 g 2                     | new h, hset h
HINCRBY h f 1                      | hincrby h
HDEL h f g                         | hdel h, del h
RPUSH l 1 2 3                      | new l, rpush l
LMOVE l l LEFT RIGHT               | rpush l, lpop l
RPOPLPUSH l m                      | new m, lpush m, rpop l
BLMPOP 0 2 none l RIGHT COUNT 9    | rpop l, del l
EXPIRE m 100                       | expire m
UNLINK m                           | del m
SADD s 1                           | new s, sadd s
SADD s 1                           |
SUNIONSTORE t s                    | new t, sunionstore t
SMOVE s t 1                        | srem s, del s
SINTERSTORE t s                    | del t
ZADD z 1 a 2 b                     | new z, zadd z
ZADD z CH INCR 1 a                 | zincr z
ZMPOP 1 z MAX                      | zpopmax z
ZREMRANGEBYRANK z 0 -1             | zremrangebyrank z, del z
XADD x 1-1 f v                     | new x, xadd x
XGROUP CREATE x g 0                | xgroup-create x
XREADGROUP GROUP g c STREAMS x >   | xgroup-createconsumer x
XADD x MAXLEN 1 2-1 f v            | xadd x, xtrim x
XDEL x 2-1                         | xdel x
EVAL "redis.call('del', 'x') redis.call('incr', 'n') redis.call('del', 'n')" 0 | del x, new n, incrby n, del n
"""


def heard_until_end(r, listener):
    r("SET", "end", 1)
    heard = [message[2].split(b":", 1)[1].decode() + " " + message[3].decode() for message in iter_until_end(listener)]
    return [event for event in heard if event != "new end"]


def iter_until_end(listener):
    while (message := listener.read())[2:] != [b"__keyevent@0__:set", b"end"]:
        yield message


def listen_from_now(r, listener):
    """An event follows the reply to its command, so a new subscriber may hear of earlier commands. Skips those events."""
    listener("PSUBSCRIBE", "__keyevent@0__:*")
    heard_until_end(r, listener)


def commands_have_their_events(connect):
    r, listener = connect(), connect()
    r.pipeline([["FLUSHDB"], ["CONFIG", "SET", "notify-keyspace-events", "EAnm"]])
    listen_from_now(r, listener)
    for line in EVENTS.strip().splitlines():
        command, events = line.split("|")
        r(*shlex.split(command))
        heard = [e for e in heard_until_end(r, listener) if not e.startswith("keymiss") or "keymiss" in events]
        check(", ".join(heard) == events.strip(), f"{command.strip()}: {heard}")
    listener.close()


def events_follow_their_commit(connect):
    r, listener = connect(), connect()
    r.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "Kx$")
    r.gives([b"notify-keyspace-events", b"$xK"], "CONFIG", "GET", "notify-keyspace-events")
    r.refuses("Invalid event class", "CONFIG", "SET", "notify-keyspace-events", "Ky")
    long = b"\xff" * 2000
    listener("PSUBSCRIBE", "__keyspace@0__:*")
    r.refuses("exceeds", "EVAL", "redis.call('set', 'undone', 1) redis.call('rpush', 'large', string.rep(string.rep('x', 4096), 4097))", 0)
    r("EVAL", "redis.call('set', 'once', 1) redis.call('publish', 'none', 1)", 0)
    r.pipeline([["DEL", "once"], ["SET", long, 1, "PX", 1]])
    heard = [listener.read()[2:] for _ in range(3)]
    check(heard == [[b"__keyspace@0__:" + key, event] for key, event in ((b"once", b"set"), (long, b"set"), (long, b"expired"))],
          f"the events are {str(heard)[:300]}")
    r.pipeline([["SET", f"many:{i}", 1] for i in range(5000)])
    check(all(listener.read()[2] == b"__keyspace@0__:many:%d" % i for i in range(5000)), "an event is lost or repeated")
    r.pipeline([["CONFIG", "SET", "notify-keyspace-events", ""], ["FLUSHDB"]])
    listener.close()


def tracker(connect, *options):
    r = connect()
    r("HELLO", 3)
    r.gives("OK", "CLIENT", "TRACKING", "ON", *options)
    return r


def is_invalidated(r, *keys):
    for key in keys:
        push = r.read()
        check(isinstance(push, Push) and push == [b"invalidate", [key]], f"expected the invalidation of {key}, got {push}")


def what_was_read_is_invalidated_once(connect):
    r, other = tracker(connect), connect()
    other("HSET", "h", "f", 1)
    r.pipeline([["GET", "absent"], ["HGET", "h", "f"], ["EVAL_RO", "return redis.call('get', 'scripted')", 0], ["TTL", "brief"]])
    other.pipeline([["SET", "unread", 1], ["SET", "absent", 1], ["SET", "absent", 2], ["HSET", "h", "f", 2], ["INCR", "scripted"],
                    ["SET", "brief", 1]])
    is_invalidated(r, b"absent", b"h", b"scripted", b"brief")
    r.pipeline([["MULTI"], ["PEXPIRE", "brief", 200], ["GET", "brief"], ["EXEC"]])
    is_invalidated(r, b"brief")
    check(r.pipeline([["GET", "own"], ["SET", "own", 1]]) == [None, "OK"], "its own change")
    is_invalidated(r, b"own")
    other("FLUSHDB")
    check(r.read() == [b"invalidate", None], "FLUSHDB does not empty the cache")
    r.gives("OK", "CLIENT", "TRACKING", "ON", "NOLOOP")
    r.pipeline([["SET", "own", 2], ["GET", "own"]])
    other("SET", "own", 3)
    is_invalidated(r, b"own")
    r.gives("OK", "CLIENT", "TRACKING", "OFF")
    r.gives(-1, "CLIENT", "GETREDIR")


def options_choose_the_keys(connect):
    other, chooser, wide = connect(), tracker(connect, "OPTIN"), tracker(connect, "BCAST", "PREFIX", "a:", "PREFIX", "b:", "NOLOOP")
    chooser.pipeline([["GET", "a:1"], ["CLIENT", "CACHING", "YES"], ["MULTI"], ["PTTL", "a:2"], ["GET", "b:3"], ["EXEC"], ["GET", "b:4"],
                      ["CLIENT", "CACHING", "YES"], ["GET", "c:5"]])
    wide.gives("OK", "SET", "a:own", 1)
    other("MSET", "a:1", 1, "a:2", 1, "c:0", 1, "b:3", 1, "b:4", 1, "c:5", 1)
    is_invalidated(chooser, b"a:2", b"b:3", b"c:5")
    pushes = [wide.read()[1], wide.read()[1]]
    check(pushes == [[b"a:1", b"a:2"], [b"b:3", b"b:4"]], f"the keys of each prefix share a message: {pushes}")
    wide.refuses("overlaps", "CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "a")
    wide.refuses("switch BCAST", "CLIENT", "TRACKING", "ON")
    chooser.refuses("only valid", "CLIENT", "CACHING", "NO")
    wide.close()


def caching_may_be_chosen_in_a_transaction(connect):
    other = connect()
    for mode, word, key in (("OPTIN", "YES", b"within"), ("OPTOUT", "NO", b"after")):
        r = tracker(connect, mode)
        r.pipeline([["MULTI"], ["CLIENT", "CACHING", word], ["GET", "within"], ["EXEC"], ["GET", "after"]])
        other("SET", key, 1)
        is_invalidated(r, key)
        r.close()


def a_cache_is_emptied_when_its_reader_is_gone(connect):
    r, listener = connect(), connect()
    r.gives("OK", "CLIENT", "TRACKING", "ON", "REDIRECT", listener("CLIENT", "ID"))
    listener("SUBSCRIBE", "__redis__:invalidate")
    r("GET", "far")
    r.close()
    check(listener.read() == [b"message", b"__redis__:invalidate", None], "nobody tracks its keys any more, and it is not told")
    listener.close()


def invalidations_may_be_redirected(connect):
    other = connect()
    for _ in range(4):  # so that some pairs are on different loops
        r, listener = connect(), connect()
        r.refuses("does not exist", "CLIENT", "TRACKING", "ON", "REDIRECT", 2 ** 40)
        r.gives("OK", "CLIENT", "TRACKING", "ON", "REDIRECT", listener("CLIENT", "ID"))
        listener("SUBSCRIBE", "__redis__:invalidate")
        for writer in (other, r):
            r("GET", "far")
            writer("INCR", "far")
            check(listener.read() == [b"message", b"__redis__:invalidate", [b"far"]], "the invalidation is missing")
        r("HELLO", 3)
        r("GET", "far")
        other("CLIENT", "KILL", "ID", r("CLIENT", "GETREDIR"))
        other("INCR", "far")
        check(r.read()[0] == b"tracking-redir-broken", "it does not learn that nobody listens")
        r.close()


def no_cache_stays_stale(connect):
    """An invalidation must not overtake the reply that it concerns."""
    r, writer = tracker(connect), connect()
    for i in range(200):
        r.send("GET", "raced")
        writer("SET", "raced", i)
        cached = r.read()
        while isinstance(cached, Push):
            cached = r.read()
        if cached != b"%d" % i:
            is_invalidated(r, b"raced")


def check_all(connect):
    for test in (commands_have_their_events, events_follow_their_commit, what_was_read_is_invalidated_once, options_choose_the_keys,
                 caching_may_be_chosen_in_a_transaction, a_cache_is_emptied_when_its_reader_is_gone,
                 invalidations_may_be_redirected, no_cache_stays_stale):
        test(connect)
