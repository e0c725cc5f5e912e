# SPDX-License-Identifier: MIT
"""JSON keys, in both directions. Without a module for JSON, json_mock.c stands in.

    [REDIS=PROGRAM JSON_MODULE=PATH] documents.py SOURCE_DIR BUILD_DIR [CASE..]"""
import json
import os
import pathlib
import random
import signal
import subprocess
import sys

import document_forms as forms
from relays import relay
from samples import FAR
from world import WORK, Kvs, Redis, check, connect, same, shortly

MOCK = os.path.abspath(sys.argv[2] + "/tests/json_mock.so")
MODULE = ("--loadmodule", os.environ.get("JSON_MODULE", MOCK))
FILE, JSON = pathlib.Path(WORK, "documents.rdb"), "ReJSON-RL"
chance = random.Random(1)
DOCUMENTS = {b"doc:%d" % i: v for i, v in enumerate([*forms.SCALARS, *(forms.document(chance) for _ in range(60))])}
TEXTS = {key: forms.text(v) for key, v in DOCUMENTS.items()}


def texts(server, keys):
    """In one spelling, which keeps the order of members and the types of numbers."""
    replies = server.c.pipeline([("GET" if server is kvs else "JSON.GET", key) for key in keys])
    return {key: forms.text(json.loads(r)) if isinstance(r, bytes) else r for key, r in zip(keys, replies)}


def fill():
    redis.c.pipeline([("FLUSHALL",), *(("JSON.SET", key, ".", text) for key, text in TEXTS.items()), ("PEXPIREAT", "doc:1", FAR)])


def arrived(server, what):
    same(texts(server, TEXTS), TEXTS, what)
    check([server.c("PEXPIRETIME", key) for key in ("doc:0", "doc:1")] == [-1, FAR], "the expiry times " + what)
    if server is kvs:
        check(kvs.ask("GET", "/v1/tables/redis-0/items?prefix=doc:1").json()["items"][0]["content_type"] == "application/json", "the type " + what)


def all_encodings():
    rows = [(v, form) for v in DOCUMENTS.values() for form in forms.forms(v)] + forms.typed_arrays()
    expected = {b"%d" % i: forms.text(v) for i, (v, _) in enumerate(rows)}
    values = dict(zip(expected, (form for _, form in rows)))
    FILE.write_bytes(forms.file(values, FAR))
    kvs.ctl("copy", FILE, "--replace")
    same(texts(kvs, expected), expected, "from a file")
    check(kvs.c("PEXPIRETIME", 0) == FAR, "the expiry time")
    kvs.c.pipeline([("FLUSHDB",), *(("RESTORE", key, 0, forms.payload(form)) for key, form in values.items())])
    same(texts(kvs, expected), expected, "by RESTORE")
    for form in forms.forms({"a": [1.5, "b", None, -300]}):
        cut = kvs.c.pipeline([("RESTORE", "cut", 0, forms.payload(form[:end])) for end in range(len(form))])
        check(all(r.startswith("ERR") for r in cut), f"payloads that end early: {cut}")


def what_cannot_be_kept():
    lost = {b"filter": forms.module(4, forms.number(1), "MBbloom--"), b"later": forms.module(5, forms.string(b"1")),
            b"tag": forms.module(4, forms.string(b"\xc2\x41\1")), b"deep": forms.module(4, forms.string(b"\x81" * 600 + b"\1"))}
    for key, form in lost.items():
        check(kvs.c("RESTORE", key, 0, forms.payload(form)).startswith("ERR"), f"RESTORE of {key}")
    lost.update({b"large:%d" % i: form for i, form in enumerate(forms.forms(["\1" * (3 << 20), 1]))})
    FILE.write_bytes(forms.file({**lost, b"kept": forms.forms(1)[0]}, FAR))
    kvs.ctl("copy", FILE, "--replace", status=1, says=["--lose modules,large", "type 'MBbloom--'", "unknown encoding", "document above 16 MiB"])
    check(kvs.ctl("copy", FILE, "--replace", "--lose", "all")["refused"] == len(lost) and kvs.c("KEYS", "*") == [b"kept"], kvs.said)
    redis.c.pipeline([("FLUSHALL",), *(("JSON.SET", key, ".", forms.text("x" * ((16 << 20) - less))) for key, less in (("fits", 2), ("large", 1)))])
    found = kvs.ctl("check", redis.url, status=8, says=["'large' in database 0 is a JSON document above", "--lose large"])
    check(16 << 20 < found["memory_bytes"] < 17 << 20, kvs.said)
    kvs.ctl("copy", redis.url, "--replace", "--lose", "large")
    check(kvs.c("KEYS", "*") == [b"fits"], kvs.said)


def from_a_server():
    fill()
    found = kvs.ctl("check", redis.url, status=8, says="plugins.command.json")
    check(not found["lacking"] and 1 < found["memory_bytes"] / sum(map(len, TEXTS.values())) < 1.2, kvs.said)
    redis.c("SAVE")
    for source in redis.url, redis.dump:
        kvs.ctl("copy", source, "--replace", says="plugins.command.json")
        arrived(kvs, "from " + source)
    kvs.c.pipeline([("FLUSHDB",), *(("RESTORE", key, FAR if key == b"doc:1" else 0, redis.c("DUMP", key), "ABSTTL") for key in TEXTS)])
    arrived(kvs, "by DUMP")
    kvs.create("redis-5", partitions=4, slots="on")
    redis.c("JSON.SET", "long" * 500, ".", "[]")
    kvs.ctl("copy", redis.url, "--db", "0=5")
    kvs.ctl("verify", redis.url, "--db", "0=5")
    kvs.ctl("copy", Redis().url, "--db", "0=5", "--replace")
    with relay(redis.port, rb"JSON\.GET", 1, lambda _: redis.c.pipeline([("DEL", "doc:2"), ("SET", "doc:3", "plain")])) as port:
        kvs.ctl("copy", f"redis://127.0.0.1:{port}", "--replace", "--no-estimate", "--match", "doc:[23]")
    check(kvs.c("MGET", "doc:2", "doc:3") == [None, b"plain"], "documents that are replaced while they are read")


def altered(v):
    if not v or not isinstance(v, (dict, list)):
        return chance.choice([other for other in (*forms.SCALARS, [], {}) if forms.text(other) != forms.text(v)])
    copy, at = v.copy(), chance.choice(list(v) if isinstance(v, dict) else range(len(v)))
    copy[at] = altered(v[at])
    return copy


def repeated(v):
    """A text in which each name comes twice, first with another value."""
    if isinstance(v, dict):
        members = [(k, json.dumps(altered(x))) for k, x in v.items()]
        members += [(k, repeated(x)) for k, x in v.items()]
        return "{%s}" % ",".join(f"{json.dumps(k)}:{x}" for k, x in members)
    return "[%s]" % ",".join(map(repeated, v)) if isinstance(v, list) else json.dumps(v)


def comparing():
    equal = [("[100,0,0.1,1e3]", "[1E+2,-0.0,0.10000000000000001,1000.00]"), ('"/"', r'"\/"')]
    equal += [(forms.text(v), json.dumps(v, indent=1, sort_keys=True)) for v in DOCUMENTS.values()]
    equal += [(forms.text(v), repeated(v)) for v in DOCUMENTS.values()]
    unequal = [("[1,2]", "[2,1]"), ("[[1],2]", "[[1,2]]"), ('{"a":1,"b":2}', '{"a":2,"b":1}'), ('{"a":"b"}', '{"b":"a"}'), ("1", '"1"'),
               (2**53, 2**53 + 1), (0.3, 0.1 + 0.2), ("[]", "{}"), ("[1]", "[1"), ("1", "1 1"), ("1", "")]
    unequal += [('{"a":1,"a":2}', '{"a":2,"a":1}')]
    unequal += [(forms.text(v), forms.text(altered(v))) for v in DOCUMENTS.values()]
    redis.c.pipeline([("FLUSHALL",), ("SET", "string", "[1]"), *(("JSON.SET", i, ".", a) for i, (a, _) in enumerate(unequal + equal))])
    kvs.c.pipeline([("FLUSHDB",), ("SET", "string", "[ 1]"), *(("SET", i, b) for i, (_, b) in enumerate(unequal + equal))])
    found = {row["key"] for row in kvs.ctl("verify", redis.url, "--all", status=8)["keys"]}
    check(found == {"string", *map(str, range(len(unequal)))}, kvs.said)


def the_way_back():
    fill()
    kvs.ctl("copy", redis.url, "--replace")
    strings = {"doc:text": b"{fox", "doc:empty": b"", "doc:bytes": b'"\xff"', "doc:deep": b"[" * 200 + b"]" * 200, "other": b"{}"}
    strings["doc:deeper"] = b"[" * 600 + b"]" * 600
    kvs.c.pipeline([("RPUSH", "doc:list", 1), ("SET", "also", " [ 1 ] "), *(("SET", *pair, "PXAT", FAR) for pair in strings.items())])
    for words in ["--replace"], ["--merge"], ["--replace", "--follow", "--as-json", "doc:1*"]:
        kvs.ctl("copy", "--to", redis.url, *words, status=1, says="would become a plain string")
    arrived(redis, "after a refusal")
    redis.c.pipeline([("FLUSHALL",), ("JSON.SET", "former", ".", 1)])
    kvs.ctl("copy", "--to", redis.url, "--replace", says="unless --as-json")
    option, says = ("--as-json", "doc:*", "--as-json", "also"), ["'doc:text' in database 0 is not JSON", "'doc:deep' in database 0 stays a string"]
    says.append("'doc:deeper' in database 0 is nested too deeply")
    kvs.ctl("copy", "--to", redis.url, "--merge", *option, status=1, says="--lose json")
    kvs.ctl("copy", "--to", redis.url, "--merge", *option, "--lose", "json", says=says)
    kvs.ctl("verify", redis.url)
    kvs.c("MSET", "doc:huge", "1e999", "doc:zero", "0e999")
    kvs.ctl("copy", "--to", FILE, "--replace", *option, "--lose", "json", says=[*says, "doc:huge", "doc:zero"])
    for server in redis, Redis(*MODULE, dump=FILE):
        arrived(server, "on the way back")
        check([server.c("TYPE", key) for key in ("also", "doc:list")] == [JSON, "list"], "the types")
        same({key: (server.c("GET", key), server.c("PEXPIRETIME", key)) for key in strings}, {k: (v, FAR) for k, v in strings.items()}, "strings")
    plain = Redis()
    plain.c("SET", "stays", 1)
    kvs.ctl("copy", "--to", plain.url, "--replace", *option, status=1, says="lacks JSON.SET")
    check(plain.c("KEYS", "*") == [b"stays"], "the target has changed")
    kvs.ctl("copy", redis.url, *option, status=2, says="needs --to")


def forgotten_documents():
    fill()
    kvs.ctl("copy", redis.url, "--replace")
    redis.c("FLUSHALL")
    slip, right = ("--as-json", "docs:*"), ("--as-json", "doc:*", "--as-json", "doc:1")
    says = ["'docs:*' matches no", "holds JSON"]
    for target in FILE, redis.url:
        kvs.ctl("copy", "--to", target, "--replace", says="--as-json")
        kvs.ctl("copy", "--to", target, "--replace", *slip, says=says)
        check(kvs.said.count("note:") == 2, kvs.said)
    kvs.ctl("verify", redis.url, says=says[1])
    kvs.ctl("verify", redis.url, *slip, says=says)
    found = kvs.ctl("verify", redis.url, *right, status=8, says="is only a string")
    check(found["different"] == len(TEXTS), kvs.said)
    for words in ("copy", "--replace", "--to"), ("verify",):
        kvs.ctl(*words, redis.url, *right)
        check("note" not in kvs.said, kvs.said)


def followed(source, target, words, changes):
    with subprocess.Popen(kvs.words("copy", *words, "--follow", "--replace"), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT) as copy:
        try:
            for name, *rest in changes:
                source.c(name, "doc:new", *rest)
                shortly(f"it follows {name}", lambda: texts(target, ["doc:new"]) == texts(source, ["doc:new"]))
        finally:
            copy.send_signal(signal.SIGUSR1)
        said = copy.communicate()[0].decode()
    check(copy.returncode == 0 and "Start the programs" in said, said)
    arrived(target, "after following")
    return said


def following():
    fill()
    changes = [("JSON.SET", ".", "1"), ("DEL",), ("JSON.SET", ".", '{"a":[1],"b":true,"n":1,"s":""}')]
    if "JSON_MODULE" in os.environ:
        changes += [("JSON.ARRAPPEND", ".a", 2, 3), ("JSON.ARRINSERT", ".a", 0, 4), ("JSON.ARRPOP", ".a"), ("JSON.ARRTRIM", ".a", 0, 0),
                    ("JSON.CLEAR", ".a"), ("JSON.TOGGLE", ".b"), ("JSON.NUMINCRBY", ".n", 0.1), ("JSON.NUMMULTBY", ".n", 3),
                    ("JSON.STRAPPEND", ".s", '"x"'), ("JSON.MSET", ".m", 1), ("JSON.DEL", ".a"), ("JSON.DEL",)]
    followed(redis, kvs, [redis.url], changes)
    words = ["--to", redis.url, "--as-json", "doc:*", "--as-json", "slip"]
    said = followed(kvs, redis, words, [("SET", "2"), ("DEL",), ("SET", '{ "a": 1, "a": 1e2 }')])
    check("'slip' matches no" in said, said)


def with_the_plugin():
    dialect = "valkey" if b"name=json," in redis.c("INFO") else "redis"
    other = Kvs("plugins.command.json.dialect=" + dialect)
    fill()
    other.ctl("check", redis.url)
    other.ctl("copy", redis.url)
    check("note" not in other.said, other.said)
    arrived(other, "for JSON.GET")
    redis.c("JSON.SET", "bytes", ".", b'"\xff"')
    other.ctl("check", redis.url, status=8, says="only with GET")
    other.ctl("copy", redis.url, "--replace")
    other.ctl("verify", redis.url)
    check(not isinstance(other.c("JSON.GET", "bytes"), bytes), "kvs takes what check warns of")
    other.stop()


def to_another_kvs():
    other = Kvs("plugins.command.json={}")
    url = f"redis://127.0.0.1:{other.port}"
    kvs.c.pipeline([("FLUSHDB",), ("SET", "doc", "[ 1 ]")])
    kvs.ctl("copy", "--to", url, says="holds JSON")
    kvs.ctl("copy", "--to", url, "--merge", "--as-json", "*")
    kvs.ctl("verify", url, "--as-json", "*")
    (item,) = other.ask("GET", "/v1/tables/redis-0/items").json()["items"]
    check(item["content_type"] == "application/json", item)
    other.stop()


def advised_settings():
    modules = {"redis": ("ReJSON", "Kd"), "valkey": ("json", "Kg")}
    for dialect in modules:
        other = Kvs("plugins.command.json.dialect=" + dialect)
        for wanted, (name, flags) in modules.items():
            source = Redis("--loadmodule", MOCK, name)
            other.ctl("check", source.url)
            source.c("JSON.SET", "doc", ".", 1)
            source.c("CONFIG", "SET", "notify-keyspace-events", flags)
            notes = other.ctl("check", source.url, status=8, says="as `set` or `del`")["notes"]
            check((f"dialect: {wanted}" in other.said) == (wanted != dialect), other.said)
            other.c(*next(n for n in notes if "Send this" in n).split("kvs: ")[1].split())
            listener = connect(other.port)
            listener("SUBSCRIBE", "__keyspace@0__:doc")
            other.c.pipeline([("JSON.SET", "doc", ".", 1), ("JSON.DEL", "doc")])
            check([listener.read()[2] for _ in range(2)] == [b"set", b"del"], "the events")
        other.stop()


def users():
    setters = ["json.set", *(name for name in ("json.merge", "json.mset") if "unknown" in redis.c(name))]
    rows = [("-json.set", ",".join(setters), "all rules carry over"), ("-set", "set", "JSON commands without")]
    for rule, denied, says in rows + [("-@json", "@json", "all rules carry over")] * ("JSON_MODULE" in os.environ):
        redis.c("ACL", "SETUSER", "web", "reset", "on", "~*", "&*", "+@all", rule)
        kvs.ctl("check", redis.url, status=8, says=[f"--deny '{denied}'", says])


kvs, redis = Kvs(), Redis(*MODULE)
for case in (all_encodings, from_a_server, comparing, the_way_back, forgotten_documents, following,
             with_the_plugin, to_another_kvs, advised_settings, users, what_cannot_be_kept):
    if case.__name__ in sys.argv[3:] or not sys.argv[3:]:
        case()
kvs.stop()
print("documents arrive exactly")
