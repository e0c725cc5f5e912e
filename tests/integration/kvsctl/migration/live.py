# SPDX-License-Identifier: MIT
"""Copies between running servers.

    live.py SOURCE_DIR BUILD_DIR [CASE..]"""
import random
import re
import signal
import subprocess
import sys
import threading

import samples
from world import WORK, Kvs, Redis, check, connect, everything, reserve, same, shortly


def both_ways():
    redis, other = Redis(), Redis()
    samples.fill(redis, samples.small, samples.large)
    expected = everything(redis)
    check(kvs.ctl("copy", redis.url, "--replace")["copied"] == len(expected), kvs.said)
    same(everything(kvs), expected, "the copy")
    check(kvs.ctl("verify", redis.url)["compared"] == len(expected), kvs.said)
    kvs.ctl("copy", "--to", other.url)
    same(everything(other), expected, "the way back")
    kvs.ctl("copy", "--to", other.url, status=1, says="add --replace")
    kvs.ctl("copy", f"redis://127.0.0.1:{kvs.port}", "--replace", status=1, says="is kvs too")
    kvs.ctl("copy", "--to", f"redis://127.0.0.1:{kvs.port}", "--merge", status=1, says="the source is also the target")

    changes = [("APPEND", "string:1", "x"), ("LSET", "list:long", 4000, "x"), ("SREM", "set:large", 7), ("HSET", "hash:large", 0, "x"),
               ("ZADD", "zset:large", "0.10000000000000002", 5), ("XDEL", "stream:long", "2-1000"), ("PERSIST", "list:small"),
               ("PEXPIREAT", "string:0", samples.FAR + 5000), ("XACK", "stream:jobs", "workers", "1-0"), ("DEL", "set:16"),
               ("SET", "extra", 1), ("SET", "hash:small", 1)]
    kvs.c.pipeline(changes)
    found = kvs.ctl("verify", redis.url, status=8)
    check(sorted(k["key"] for k in found["keys"]) == sorted(c[1] for c in changes), kvs.said)


def access():
    certificate, key, port = WORK + "/redis.pem", WORK + "/redis.key", reserve()
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=redis",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate], capture_output=True, check=True)
    redis = Redis("--tls-port", port, "--tls-cert-file", certificate, "--tls-key-file", key, "--tls-ca-cert-file", certificate)
    samples.fill(redis, samples.small)
    redis.c.pipeline([("SELECT", 11), ("SET", "text", b"x" * 300000)])
    expected = everything(redis)
    redis.c("ACL", "SETUSER", "reader", "on", ">p@ss", "~*", "+@read", "+select")
    redis.c("CONFIG", "SET", "requirepass", "secret")
    kvs.ctl("copy", redis.url, status=5, says="REDISCLI_AUTH")
    kvs.ctl("copy", redis.url.replace("//", "//:wrong-one@"), status=5, says="refused the password")
    check("wrong-one" not in kvs.said, "the password is printed")
    kvs.ctl("cpy", redis.url.replace("//", "//:secret@"), status=2, says="copy redis://:PASSWORD@")
    url, tls = f"rediss://reader@127.0.0.1:{port}", ["--redis-ca", certificate, "--redis-cert", certificate, "--redis-key", key]
    kvs.ctl("copy", url, status=5, says="--redis-ca")
    kvs.ctl("copy", f"redis://127.0.0.1:{port}", status=6, says="rediss://")
    kvs.ctl("copy", url, *tls, "--replace", env={"REDISCLI_AUTH": "p@ss"}, status=1, says="--lose functions")
    tls += ["--lose", "functions"]
    kvs.ctl("copy", url, *tls, "--replace", env={"REDISCLI_AUTH": "p@ss"})
    same(everything(kvs), expected, "with TLS")
    kvs.ctl("verify", redis.url.replace("//", "//reader:p%40ss@"))
    kvs.ctl("copy", url, *tls, "--replace", "--follow", env={"REDISCLI_AUTH": "p@ss"}, status=1, says="without --follow")
    redis.c("ACL", "SETUSER", "reader", "+@connection", "+info", "+time", "+function|list")  # the least for --follow
    redis.c("CONFIG", "SET", "requirepass", "")
    followed(redis, kvs, [url.replace("reader", "reader:p%40ss"), *tls])
    redis.stop()
    kvs.ctl("verify", redis.url, status=6, says="cannot reach")


def tokens():
    """A table that the token does not cover must not pass for an empty database."""
    with open(WORK + "/token", "wb") as f:
        subprocess.run([sys.argv[2] + "/bin/kvsd", "token", "new", "--name", "a", "--role", "operator", "--tables", "redis-0", "--file",
                        WORK + "/tokens"], stdout=f, check=True)
    guarded = Kvs(f"node.access.tokens_file={WORK}/tokens")
    guarded.ctl("copy", "--to", WORK + "/none.rdb", "--db", 1, "--token-file", f.name, status=5, says="does not cover the table redis-1")
    guarded.stop()


def churn(port, stop, chance):
    c = connect(port)
    while not stop.is_set():
        n, v = chance.randrange(30), chance.randrange(1000)
        c(*chance.choice([
            ("SET", f"s{n}", v), ("SET", f"s{n}", v, "EX", 3600), ("DEL", f"s{n}", f"l{n}"), ("RPUSH", f"l{n}", v), ("LPOP", f"l{n}"),
            ("HSET", f"h{n}", v, v), ("ZADD", f"z{n}", v / 7, v), ("SADD", f"s{n}", v), ("RENAME", f"h{n}", f"s{n}"), ("SELECT", n % 2 * 11),
            ("XADD", "stream:jobs", "*", "a", v), ("XREADGROUP", "GROUP", "workers", f"w{n}", "COUNT", 1, "STREAMS", "stream:jobs", ">"),
            ("SET", b"\xff%d" % n, v), ("LPUSH", "list:long", v), ("EVAL", "redis.call('incr', KEYS[1])", 1, f"n{n}")]))
        stop.wait(0.001)


def followed(source, target, words, *disturbances):
    """Writes to the source while it is followed. The target must catch up after each disturbance."""
    copy = subprocess.Popen(kvs.words("copy", *words, "--follow", "--replace"), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                            stderr=subprocess.STDOUT)
    for step, disturb in enumerate((lambda: None, *disturbances)):
        disturb()
        stop = threading.Event()
        writer = threading.Thread(target=churn, args=(source.port, stop, random.Random(step)), daemon=True)
        writer.start()
        for turn in range(2):
            connect(source.port)("SET", "step", f"{step}.{turn}")
            shortly("it follows", lambda mark=f"{step}.{turn}".encode(): copy.poll() is not None or connect(target.port)("GET", "step") == mark)
        stop.set()
        writer.join()
    c = connect(source.port)
    c.pipeline([("SET", b"k" * 2000, "last"), ("XGROUP", "CREATE", "stream:late", "g", 0, "MKSTREAM"), ("SET", "step", "end")])
    shortly("it follows", lambda: copy.poll() is not None or connect(target.port)("GET", "step") == b"end")
    c("XGROUP", "CREATECONSUMER", "stream:late", "g", "who names no key")
    copy.send_signal(signal.SIGUSR1)
    said = copy.communicate()[0].decode()
    check(copy.returncode == 0 and "Start the programs" in said, said)
    same(everything(target), everything(source), "after the switch")


def following():
    redis = Redis()
    samples.fill(redis, samples.small, samples.large)

    def restart(server):
        server.stop()
        server.start()

    def crash_kvs():
        kvs.kill()
        kvs.start()
    followed(redis, kvs, [redis.url], crash_kvs)
    followed(kvs, redis, ["--to", redis.url], lambda: restart(redis))
    followed(redis, kvs, [redis.url], lambda: redis.c("SWAPDB", 0, 11), lambda: redis.c("FLUSHDB"), lambda: restart(redis))


def advised_notifications():
    """Redis sends `hexpired` with the flag h. One before 7.4 passes for a later one by the name of a command."""
    redis = Redis()
    if "unknown command" in redis.c("HPEXPIRETIME"):
        redis = Redis("--rename-command", "HSTRLEN", "HPEXPIRETIME")
    for flags in "Eh", "Ehoc", "Ex" if b"valkey_version" in redis.c("INFO") else "EhocS":  # it keeps the last that it knows
        redis.c("CONFIG", "SET", "notify-keyspace-events", flags)
    advice = next(note for note in kvs.ctl("check", redis.url, status=8)["notes"] if "Send this" in note)
    c, listener = connect(kvs.port), connect(kvs.port)
    check(c(*advice.split("kvs: ")[1].split()) == "OK", advice)
    listener("SUBSCRIBE", "__keyevent@0__:hexpired")
    c.pipeline([("HSET", "brief", "a", 1), ("HPEXPIRE", "brief", 1, "FIELDS", 1, "a")])
    check(listener.read()[2] == b"brief", "hexpired")
    c("CONFIG", "SET", "notify-keyspace-events", "")


def crashes():
    """kvs is killed within large keys, so batches with an unknown outcome are sent again."""
    redis = Redis()
    for db, command in ((0, "'rpush', 'k', i"), (11, "'xadd', 'k', '*', 'a', i")):
        redis.c.pipeline([("SELECT", db), ("EVAL", f"for i = 1, 60000 do redis.call({command}) end", 0)])
    kvs.ctl("copy", Redis().url, "--db", "0,11", "--replace")
    copy = subprocess.Popen(kvs.words("copy", redis.url), stdout=subprocess.DEVNULL)
    for db in (0, 11):
        c = connect(kvs.port)
        shortly("it has begun", lambda c=c, db=db: copy.poll() is not None or c.pipeline([("SELECT", db), ("DBSIZE",)])[1])
        kvs.kill()
        kvs.start()
    check(copy.wait() == 0, "the copy has failed")
    kvs.ctl("verify", redis.url)


def unfit_targets():
    redis = Redis()
    redis.c("EVAL", "for i = 1, 3000 do redis.call('set', i, string.rep('x', 1000)) end", 0)
    for db, settings, says in ((5, '"max_items": 100, "when_full": "evict"', "has evicted keys"), (6, '"max_items": 100', "OOM"),
                               (7, '"max_value_bytes": 500', "max_value_bytes")):
        kvs.ask("DELETE", f"/v1/tables/redis-{db}")
        kvs.ask("POST", "/v1/tables", f'{{"name": "redis-{db}", "partitions": 1, {settings}}}', [("Content-Type", "application/json")])
        kvs.ctl("copy", redis.url, "--db", f"0={db}", status=1, says=says)
        kvs.ask("DELETE", f"/v1/tables/redis-{db}")


def checks():
    redis = Redis()
    samples.fill(redis, samples.small)
    found = kvs.ctl("check", redis.url)
    check(found["keys"] == redis.c("DBSIZE") and found["memory_bytes"] > 1000, kvs.said)
    redis.c.pipeline([("GEOADD", "places", 1, 1, "a"), ("MOVE", "none", 1), ("SWAPDB", 7, 8), ("OBJECT", "FREQ", "places"), ("SAVE",), ("MULTI",), ("EXEC",),
                      ("CONFIG", "SET", "notify-keyspace-events", "Ex"), ("CONFIG", "SET", "maxmemory", "1gb"), ("FLUSHDB",),
                      ("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"), ("SADD", "huge", b"x" * (17 << 20)), ("SETBIT", "visitors", 8 << 20, 1)])
    connect(kvs.port)("SET", "stays", 1)
    found = kvs.ctl("check", redis.url, status=8, says=["notify-keyspace-events", "--when-full evict", "'huge'", "--lose large"])
    check(sorted(c["command"] for c in found["lacking"]) == ["MOVE", "OBJECT FREQ", "SWAPDB"], kvs.said)
    check("tables change redis-0" in found["notes"][0], kvs.said)
    kvs.ctl("check", redis.url, "--db", "0=3", status=8, says="redis-3 --split-above-bytes")
    kvs.ctl("check", redis.url, "--db", "0=99", status=8, says="tables create redis-99")
    check(connect(kvs.port)("GET", "stays") == b"1", "the check has changed kvs")
    kvs.ctl("check", redis.url, "-o", "table", status=8, says=["kvs lacks 3 commands", "SWAPDB"])
    redis.c("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
    kvs.ctl("check", redis.url, status=8, says="may lose any key")


def users() -> None:
    redis, writer = Redis(), "--role writer --tables 'redis-*'"
    for rules, lost, options in (
        ("~* &shop:* &news +@all -@dangerous", "", f"{writer} --deny '@dangerous' --channels 'shop:*,news'"),
        ("~* &* +@all -@admin -keys -script -xgroup|destroy", "", f"{writer} --deny '@admin,keys,script,xgroup|destroy'"),
        ("~* +@all -@write -@scripting", "", "--role viewer --tables 'redis-*' --deny '@scripting,@pubsub'"),
        ("~shop:* &a? &b +@all (~x +get)", "~shop:* &a? (~x", f"{writer} --channels 'b'"),
        ("~* &* +get +set", "its list of commands", f"{writer} --deny '@dangerous,@scripting,@pubsub'"),
        ("~* &* +@all -@write", "PUBLISH without", "--role viewer --tables 'redis-*'"),
    ):
        redis.c("ACL", "SETUSER", "web", "reset", "on", ">secret", *rules.split())
        (note,) = kvs.ctl("check", redis.url, status=8, says=f"cannot have {lost}" if lost else "all rules carry over")["notes"]
        check(note.endswith(f"create web {options}") and "#" not in note, note)
    redis.c("ACL", "SETUSER", "web", "off")
    kvs.ctl("check", redis.url)


def newer_commands() -> None:
    """Each command that only kvs has is denied together with some category."""
    redis, denied = Redis(), {}
    for category in "string", "hash", "list", "set", "sortedset", "stream", "keyspace":
        redis.c("ACL", "SETUSER", "web", "reset", "on", "~*", "&*", "+@all", "-@" + category)
        (note,) = kvs.ctl("check", redis.url, status=8, says="all rules carry over")["notes"]
        denied[category] = set(note.split("'")[-2].split(","))
    ours, theirs = ({row[0].decode() for row in connect(s.port)("COMMAND")} for s in (kvs, redis))
    left = ours.difference(theirs, {"waitaof"}, *denied.values())
    check("delex" in ours and not left, f"acl.c has no kin for {left}")
    check({"delex", "digest"} < denied["string"] and "xdelex" in denied["stream"], denied)


def subcommands():
    """kvsctl cannot ask for these, so its list must follow the manual."""
    with open(sys.argv[1] + "/sdk/manual/reference/redis-commands.md", encoding="utf-8") as manual, open(sys.argv[1] + "/sdk/ctl/redis/check.c", encoding="utf-8") as f:
        rows, known = "".join(line for line in manual if line.startswith("| ")), f.read().split("SUBCOMMANDS[]")[1].split(";")[0]
    listed = [f'"{parent}|{name}"'.lower() for parent, names in re.findall(r"([A-Z]{4,}) \(([A-Z, -]+)\)", rows) for name in names.split(", ")]
    check(len(listed) > 20 and all(name in known for name in listed), f"check.c lacks {[name for name in listed if name not in known]}")


kvs = Kvs()
for case in (both_ways, access, tokens, following, crashes, unfit_targets, advised_notifications, checks, users, newer_commands, subcommands):
    if case.__name__ in sys.argv[3:] or not sys.argv[3:]:
        case()
kvs.stop()
print("live copies arrive exactly")
