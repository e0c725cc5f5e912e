# SPDX-License-Identifier: MIT
"""The largest request for each method and Redis command that reads or writes items.

A hundred of each are more than the server has left. Values have their maximum size
wherever one item is read or written. Otherwise a request or its response has 3 MiB."""
import base64
import functools
import json
import random
import struct

from crowd import MIB, Words, http, redis

COUNT, ELEMENT = 3000, 1000  # of a collection
DOCUMENTS, VECTORS, DIMENSIONS = 30_000, 500, 768
OWN_COUNT, OWN_SIZE = 8, 100_000  # documents of each client
TAGS = 4  # copies of each key, in different partitions
RANDOM = random.Random(1)
VALUE = RANDOM.randbytes(16 * MIB)
MEMBERS = [b"%-*d" % (ELEMENT, i) for i in range(COUNT)]
VECTOR = struct.pack(f"<{DIMENSIONS}f", *(RANDOM.random() for _ in range(DIMENSIONS)))
ARRAY = json.dumps([m.decode() for m in MEMBERS])
OBJECT = json.dumps({m.decode(): 1 for m in MEMBERS})


def pairs(first, second):
    return Words(w for i, m in enumerate(MEMBERS) for w in (first(i, m), second(i, m)))


# What the words in capitals of a row of COMMANDS stand for.
WORDS = {
    "LARGEST": Words([VALUE]),
    "LARGE": Words([b"x" * 3 * MIB]),
    "LARGE_JSON": Words([json.dumps("x" * 3 * MIB)]),
    "LARGE_OBJECT": Words([OBJECT]),
    "LARGE_SCRIPT": Words(["return 1 --" + "x" * 3 * MIB]),
    "MEMBERS": Words(MEMBERS),
    "JSON_MEMBERS": Words(json.dumps(m.decode()) for m in MEMBERS),
    "FIELDS": Words(["FIELDS", COUNT, *MEMBERS]),
    "PAIRS": pairs(lambda i, m: m, lambda i, m: i),
    "SCORED": pairs(lambda i, m: i, lambda i, m: m),
    "PLACES": Words(w for i, m in enumerate(MEMBERS) for w in (i / 1e4, 0, m)),
    "IDS": Words(f"1-{i + 1}" for i in range(COUNT)),
    "MANY_IDS": Words(f"2-{i + 1}" for i in range(150_000)),
    "ALL_KEYS": Words(f"small:{i}" for i in range(COUNT)),
    "NO_KEYS": Words(b"none:" + m for m in MEMBERS),
    "NEW_KEYS": pairs(lambda i, m: b"{0}new:%d" % i, lambda i, m: m),
    "BIT_GETS": Words(["GET", "u8", 0] * 100_000),
    "POINT": Words([VECTOR]),
    "WHOLE": Words(["return redis.call('HGETALL', KEYS[1])"]),
    "NUMBER_KEY": Words([b"n" * 3 * MIB]),
}
LIBRARY = """#!lua name=bounds
redis.register_function{function_name='whole', flags={'no-writes'},
  callback=function(keys) return redis.call('HGETALL', keys[1]) end}"""

# How the keys are made that a row names with @. A row that writes has them made anew.
KEYS = {
    "string": ["SET @string LARGE"],
    "hash": ["HSET @hash PAIRS"],
    "values": ["HSET @values SCORED"],
    "set": ["SADD @set MEMBERS"],
    "list": ["RPUSH @list MEMBERS"],
    "zset": ["ZADD @zset SCORED"],
    "geo": ["GEOADD @geo PLACES"],
    "stream": [f"XADD @stream 1-{i + 1} f {'v' * ELEMENT}" for i in range(COUNT)]
    + ["XGROUP CREATE @stream fresh 0", "XGROUP CREATE @stream taken 0"]
    + ["XREADGROUP GROUP taken first STREAMS @stream >"],
    "json": ["JSON.SET @json $ LARGE_OBJECT"],
    "array": ["JSON.SET @array $ []", "JSON.ARRAPPEND @array $ JSON_MEMBERS"],
}

# @own is a key of each client. Commands that need nothing large get a large key.
COMMANDS = """
GET largest | SET @own LARGEST | GETSET @string LARGE | GETDEL @string | GETEX @string
SETEX @own 100 LARGE | PSETEX @own 100000 LARGE | SETNX @own LARGE | APPEND @own LARGE
SETRANGE @own 0 LARGE | GETRANGE largest 0 -1 | SUBSTR @string 0 -1 | DIGEST @string
MGET ALL_KEYS | MSET NEW_KEYS | MSETNX NEW_KEYS | MSETEX 3000 NEW_KEYS EX 100
DELEX @string IFEQ LARGE | DELIFEQ @string LARGE | LCS @string @own | STRLEN LARGE
INCR NUMBER_KEY | INCRBY NUMBER_KEY 1 | INCRBYFLOAT NUMBER_KEY 1 | DECR NUMBER_KEY | DECRBY NUMBER_KEY 1
COPY @hash @own | RENAME @hash @own | RENAMENX @hash @own | DUMP @hash
RESTORE @own 0 PAYLOAD | KEYS * | SCAN 0 COUNT 100000 | RANDOMKEY | DBSIZE
DEL NO_KEYS | UNLINK NO_KEYS | EXISTS NO_KEYS | TOUCH NO_KEYS | WATCH LARGE
EXPIRE LARGE 1 | EXPIREAT LARGE 1 | PEXPIRE LARGE 1 | PEXPIREAT LARGE 1 | PERSIST LARGE
TTL LARGE | PTTL LARGE | EXPIRETIME LARGE | PEXPIRETIME LARGE | TYPE LARGE
SORT @list ALPHA STORE @own | SORT_RO @list ALPHA
MEMORY USAGE @hash SAMPLES 0 | OBJECT ENCODING LARGE
BITCOUNT largest | BITPOS largest 0 | GETBIT LARGE 1 | SETBIT @own 25000000 1
BITFIELD @string BIT_GETS | BITFIELD_RO @string BIT_GETS | BITOP NOT @own @string
PFADD @own MEMBERS | PFCOUNT LARGE | PFMERGE LARGE
HSET @own PAIRS | HMSET @own PAIRS | HSETNX @own f LARGE | HSETRANGE @own f 0 LARGE
HSETEX @own EX 100 FIELDS_WORD 3000 PAIRS | HGETALL @hash | HKEYS @hash | HVALS @values
HMGET @hash MEMBERS | HGET @hash LARGE | HEXISTS @hash LARGE | HSTRLEN @hash LARGE
HLEN LARGE | HINCRBY @own LARGE 1 | HINCRBYFLOAT @own LARGE 1 | HDEL @hash MEMBERS
HRANDFIELD @hash -3000 WITHVALUES | HSCAN @hash 0 COUNT 3000
HGETDEL @hash FIELDS | HGETEX @hash EX 100 FIELDS | HPERSIST @hash FIELDS
HEXPIRE @hash 100 FIELDS | HPEXPIRE @hash 100000 FIELDS
HEXPIREAT @hash 4000000000 FIELDS | HPEXPIREAT @hash 4000000000000 FIELDS
HTTL @hash FIELDS | HPTTL @hash FIELDS | HEXPIRETIME @hash FIELDS
HPEXPIRETIME @hash FIELDS
SADD @own MEMBERS | SREM @set MEMBERS | SMEMBERS @set | SMISMEMBER @set MEMBERS
SISMEMBER @set LARGE | SCARD LARGE | SMOVE @set @own LARGE | SPOP @set 3000
SRANDMEMBER @set -3000 | SSCAN @set 0 COUNT 3000 | SINTERCARD 2 @set @set
SDIFF @set @own | SINTER @set @set | SUNION @set @set | SDIFFSTORE @own @set
SINTERSTORE @own @set @set | SUNIONSTORE @own @set @set
LPUSH @own MEMBERS | RPUSH @own MEMBERS | LPUSHX @list MEMBERS | RPUSHX @list MEMBERS
LRANGE @list 0 -1 | LPOP @list 3000 | RPOP @list 3000 | LMPOP 1 @list LEFT COUNT 3000
BLMPOP 0.1 1 @list LEFT COUNT 3000 | BLPOP LARGE 0.1 | BRPOP LARGE 0.1
LMOVE LARGE LARGE LEFT LEFT | BLMOVE LARGE LARGE LEFT LEFT 0.1 | RPOPLPUSH LARGE LARGE
BRPOPLPUSH LARGE LARGE 0.1 | LINDEX LARGE 0 | LLEN LARGE | LSET @list 0 LARGE
LINSERT @list BEFORE LARGE x | LPOS @list LARGE | LREM @list 0 LARGE | LTRIM @list 1 1
ZADD @own SCORED | ZINCRBY @own 1 LARGE | ZREM @zset MEMBERS | ZMSCORE @zset MEMBERS
ZSCORE @zset LARGE | ZRANK @zset LARGE | ZREVRANK @zset LARGE | ZCARD LARGE
ZCOUNT @zset -inf +inf | ZLEXCOUNT @zset - + | ZRANDMEMBER @zset -3000 WITHSCORES
ZRANGE @zset 0 -1 WITHSCORES | ZREVRANGE @zset 0 -1 | ZRANGESTORE @own @zset 0 -1
ZRANGEBYSCORE @zset -inf +inf | ZREVRANGEBYSCORE @zset +inf -inf
ZRANGEBYLEX @zset - + | ZREVRANGEBYLEX @zset + - | ZSCAN @zset 0 COUNT 3000
ZREMRANGEBYRANK @zset 1 -1 | ZREMRANGEBYSCORE @zset 1 +inf | ZREMRANGEBYLEX @zset - +
ZPOPMIN @zset 3000 | ZPOPMAX @zset 3000 | ZMPOP 1 @zset MIN COUNT 3000
BZMPOP 0.1 1 @zset MIN COUNT 3000 | BZPOPMIN LARGE 0.1 | BZPOPMAX LARGE 0.1
ZDIFF 1 @zset | ZINTER 2 @zset @set | ZUNION 2 @zset @set | ZINTERCARD 2 @zset @set
ZDIFFSTORE @own 1 @zset | ZINTERSTORE @own 2 @zset @set | ZUNIONSTORE @own 2 @zset @set
GEOADD @own PLACES | GEODIST @geo LARGE LARGE | GEOHASH @geo MEMBERS | GEOPOS @geo MEMBERS
GEORADIUS @geo 0 0 100 km ASC | GEORADIUS_RO @geo 0 0 100 km ASC
GEORADIUSBYMEMBER @geo FIRST 100 km | GEORADIUSBYMEMBER_RO @geo FIRST 100 km
GEOSEARCH @geo FROMLONLAT 0 0 BYRADIUS 100 km ASC
GEOSEARCHSTORE @own @geo FROMLONLAT 0 0 BYRADIUS 100 km
XADD @own * PAIRS | XRANGE @stream - + | XREVRANGE @stream + - | XREAD STREAMS @stream 0
XREADGROUP GROUP taken first STREAMS @stream 0 | XAUTOCLAIM @stream taken c 0 0 COUNT 3000
XCLAIM @stream taken c 0 IDS | XPENDING @stream taken - + 3000 | XLEN LARGE
XINFO STREAM @stream FULL COUNT 0 | XGROUP CREATECONSUMER @stream taken LARGE
XACK @stream taken MANY_IDS | XDEL @stream MANY_IDS | XDELEX @stream IDS_WORD 3000 IDS
XACKDEL @stream taken IDS_WORD 3000 IDS | XTRIM @stream MAXLEN 1 | XSETID @stream 9-9
EVAL WHOLE 1 @hash | EVAL_RO WHOLE 1 @hash | EVALSHA SHA 1 @hash | EVALSHA_RO SHA 1 @hash
FCALL whole 1 @hash | FCALL_RO whole 1 @hash | SCRIPT LOAD LARGE_SCRIPT
MULTI; SET @own LARGE; HGETALL @hash; SET @own LARGE; EXEC | PUBLISH news LARGE
JSON.SET @own $ LARGE_OBJECT | JSON.MSET @own $ LARGE_OBJECT | JSON.GET @json $..*
JSON.MERGE @json $ LARGE_OBJECT | JSON.MGET @json @json $ | JSON.RESP @array
JSON.DEL @array $[*] | JSON.FORGET @array $[*] | JSON.CLEAR @json $.* | JSON.TYPE @json $.*
JSON.NUMINCRBY @json $.* 1 | JSON.NUMMULTBY @json $.* 2 | JSON.TOGGLE @json $.*
JSON.OBJKEYS @json | JSON.OBJLEN @json | JSON.STRLEN @array $[*] | JSON.DEBUG MEMORY @json
JSON.STRAPPEND @array $[0] LARGE_JSON | JSON.ARRAPPEND @array $ LARGE_JSON
JSON.ARRINSERT @array $ 0 LARGE_JSON | JSON.ARRINDEX @array $ LARGE_JSON
JSON.ARRLEN @array | JSON.ARRPOP @array | JSON.ARRTRIM @array $ 1 -1
FT.SEARCH chunks *=>[KNN_WORDS] PARAMS 2 p POINT LIMIT 0 500 DIALECT 2
FT.CREATE INDEX PREFIX 1 chunk: SCHEMA v VECTOR FLAT 6 VECTOR_FORM; FT.DROPINDEX INDEX
FT.INFO chunks | FT._LIST
SELECT 1; FLUSHDB | SPUBLISH news LARGE
"""
# The first would delete the data of the other rows. The keys of the others are channels.
LEFT_OUT = {"FLUSHALL", "SSUBSCRIBE", "SUNSUBSCRIBE"}
VECTOR_FORM = ["TYPE", "FLOAT32", "DIM", DIMENSIONS, "DISTANCE_METRIC", "L2"]
WORDS |= {
    "FIRST": Words(MEMBERS[:1]),
    "FIELDS_WORD": Words(["FIELDS"]),
    "IDS_WORD": Words(["IDS"]),
    "*=>[KNN_WORDS]": Words([f"*=>[KNN {VECTORS} @v $p]"]),
    "VECTOR_FORM": Words(VECTOR_FORM),
}
ROWS = [row.strip() for line in COMMANDS.split("\n") for row in line.split("|") if row]


def commands_of(row, client, more=()):
    """`more` has the words that depend on the server."""
    words = WORDS | dict(more) | {"INDEX": f"index{client}"}
    own = {"@own": f"{{{client % TAGS}}}own{client}"}

    def word(w):
        if w[0] == "@":
            return own.get(w, f"{{{client % TAGS}}}{w[1:]}")
        return words.get(w, w)

    parts = [part.split() for part in row.split(";")]
    return [[first, *map(word, rest)] for first, *rest in parts]


def redis_request(row, client, more=()):
    return redis(*commands_of(row, client, more))


def document(i):
    tags = [f"t{(i + k) % 5000}" for k in range(30)]
    sums = {"group": i % 999, "a": i, "b": 1, "c": 2, "d": 3}
    return {"status": "open", "title": f"{i:<100}", "tags": tags} | sums


@functools.cache
def batch(kind):
    large = base64.b64encode(VALUE[: MIB // 2]).decode()
    patch = [{"op": "add", "path": "/n", "value": 1}]
    operations = {
        "tags": [dict(op="put", key=f"p{i}", json=document(i)) for i in range(10_000)],
        "values": [dict(op="put", key=f"v{i}", value_base64=large) for i in range(23)],
        "deletes": [dict(op="delete", key=f"none{i}") for i in range(10_000)],
        "patches": [dict(op="patch", key="document", patch=patch)] * 10,
        "gets": [dict(op="get", key=f"d{i}") for i in range(10_000)],
        "large gets": [dict(op="get", key="largest")] * 3,
    }[kind]
    return json.dumps(operations).encode()


@functools.cache
def transaction(kind, table):
    """Its first item is in another table, so the others need intents."""
    count = {"patches": 3, "large gets": 1}.get(kind, 999)  # what one step may write
    operations = [dict(op, table=table) for op in json.loads(batch(kind))[:count]]
    first = "get" if "gets" in kind else "delete"
    return json.dumps(
        [dict(op=first, table="orders", key="none"), *operations]
    ).encode()


def own_patches(client):
    """A small transaction on items that no other client uses, so it waits for none."""
    keys = range(client * OWN_COUNT, (client + 1) * OWN_COUNT)
    patches = [dict(table="own", op="patch", key=str(k), merge={"n": 1}) for k in keys]
    return json.dumps(patches).encode()


ORDERS, LARGE, NEW = "/v1/tables/orders", "/v1/tables/large", "/v1/tables/new"
REDIS, RAW = "/v1/tables/redis-0", "application/octet-stream"
COMMIT = "/v1/transactions"
MOST = "max_bytes=67108864"
EXAMINES = "max_examined=100000"
SUMS = "count=true&stats=$.a,$.b,$.c,$.d&group_by=$.group,$.status"
MERGE = "application/merge-patch+json"
PATCH = json.dumps({"more": "x" * 3 * MIB}).encode()
GET_LARGEST = b"*2\r\n$3\r\nGET\r\n$7\r\nlargest\r\n"
SET_LARGEST = b"*3\r\n$3\r\nSET\r\n$6\r\n{0}new\r\n" + WORDS["LARGEST"].bytes

# By method: functions from the number of a client, and from what the test has prepared.
METHODS = {
    "items.put": [lambda i, _: http("PUT", f"{NEW}/items/{i}", VALUE, RAW)],
    "items.get": [
        lambda i, _: http("GET", LARGE + "/items/largest"),
        lambda i, _: http("GET", LARGE + "/items/largest?format=envelope"),
        lambda i, _: http("GET", LARGE + "/items/document?select=$.text"),
    ],
    "items.patch": [
        lambda i, _: http(
            "PATCH", LARGE + "/items/document?select=$.text", PATCH, MERGE
        )
    ],
    "items.delete": [lambda i, _: http("DELETE", LARGE + "/items/document?where=@.no")],
    "items.list": [
        lambda i, _: http("GET", f"{LARGE}/items?prefix=largest&{MOST}"),
        lambda i, _: http("GET", f"{ORDERS}/items?count=true&{EXAMINES}"),
        lambda i, _: http("GET", f"{ORDERS}/items?where=@.no&{EXAMINES}"),
        lambda i, _: http("GET", f"{ORDERS}/items?{SUMS}&{EXAMINES}"),
    ],
    "items.query": [
        lambda i, _: http(
            "GET",
            f"{ORDERS}/indexes/titles/items?count=true&group_by=$.title&{EXAMINES}",
        ),
        lambda i, _: http(
            "GET",
            f"{ORDERS}/indexes/titles/items?" + "&".join(f"in={n}" for n in range(32)),
        ),
        lambda i, _: http(
            "GET", f"{ORDERS}/indexes/titles/items?count=true&{EXAMINES}"
        ),
        lambda i, _: http(
            "GET", f"{ORDERS}/indexes/titles/items?where=@.no&{EXAMINES}"
        ),
    ],
    "items.batch": [
        lambda i, _: http(
            "POST", NEW + "/batch", batch("tags").replace(b'"p', b'"%d' % i)
        ),
        lambda i, _: http("POST", NEW + "/batch", batch("values")),
        lambda i, _: http("POST", NEW + "/batch", batch("deletes")),
        lambda i, _: http("POST", LARGE + "/batch", batch("patches")),
        lambda i, _: http("POST", NEW + "/batch?atomic=true", batch("deletes")),
    ],
    "transactions.commit": [
        lambda i, _: http(
            "POST", COMMIT, transaction("values", "new").replace(b'"v0', b'"%d' % i)
        ),
        lambda i, _: http("POST", COMMIT, transaction("deletes", "new")),
        lambda i, _: http("POST", COMMIT, transaction("patches", "large")),
        lambda i, _: http("POST", COMMIT, own_patches(i)),
        lambda i, _: http(
            "POST",
            f"{COMMIT}?{MOST}",
            transaction("large gets", "large").replace(b'"get"', b'"delete"', 1),
        ),
    ],
    "transactions.read": [
        lambda i, _: http("POST", COMMIT + "/read", transaction("gets", "orders")),
        lambda i, _: http(
            "POST", f"{COMMIT}/read?{MOST}", transaction("large gets", "large")
        ),
    ],
    "items.read": [
        lambda i, _: http("POST", f"{ORDERS}/batch/read?{MOST}", batch("gets")),
        lambda i, _: http("POST", f"{LARGE}/batch/read?{MOST}", batch("large gets")),
    ],
    "items.changes": [
        lambda i, _: http("GET", f"{LARGE}/changes?after=start&prefix=largest&{MOST}"),
        lambda i, _: http("GET", f"{ORDERS}/changes?after=start&{MOST}"),
    ],
    "items.live": [
        lambda i, _: http("GET", f"{LARGE}/live?prefix=largest&{MOST}"),
        lambda i, _: http("GET", f"{ORDERS}/live?index=titles&select=$&{MOST}"),
    ],
    "procedures.run": [
        lambda i, p: http(
            "POST", f"{REDIS}/procedures/redis/run?{p['{0}']}", SET_LARGEST, RAW
        )
    ],
    "procedures.read": [
        lambda i, p: http(
            "POST", f"{REDIS}/procedures/redis/read?{p['largest']}", GET_LARGEST, RAW
        )
    ],
    "keys.describe": [lambda i, _: http("POST", REDIS + "/keys/describe", VALUE, RAW)],
    "keys.load": [lambda i, _: http("POST", REDIS + "/keys/load", VALUE, RAW)],
    "keys.check": [lambda i, p: http("POST", f"{REDIS}/keys/check?{p['{0}']}")],
    "keys.repair": [
        lambda i, p: http("POST", f"{REDIS}/keys/repair?key=%7B0%7Dhash&{p['{0}']}")
    ],
    "backup.begin": [lambda i, _: http("POST", LARGE + "/backup")],
    "backup.page": [lambda i, p: http("GET", f"{LARGE}/backup?{p['page']()}")],
    "tables.restore": [
        lambda i, p: http("POST", f"/v1/restore?table=copy{i}", p["backup"], RAW)
    ],
}
# These need a replica that has diverged from its leader. Their pages are buffers of
# kvs_output_memory, like those of backup.page.
METHODS_LEFT_OUT = {"partitions.log", "partitions.kept"}
# Methods whose requests and responses hold no items.
OTHER_METHODS = {
    "procedures.prepare",
    "keys.layouts",
    "backup.pause",
    "backup.stop",
    "backup.traces",
}
OTHER_GROUPS = {
    "tables",
    "partitions",
    "nodes",
    "cluster",
    "host",
    "events",
    "restores",
    "quorum",
    "tokens",
    "configuration",
    "jobs",
    "metadata",
    "outages",
}
