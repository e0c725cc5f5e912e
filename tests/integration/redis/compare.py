# SPDX-License-Identifier: MIT
"""Sends the same random commands to kvs and to redis-server, and compares the replies.

    compare.py SOURCE_DIR BUILD_DIR [FIRST_SEED [SEEDS]]

Of errors, only the code is compared, because the texts differ between versions of Redis. Replies whose order is not
defined are sorted, and scores are compared as numbers. REDIS=PATH chooses another program, such as valkey-server."""
import functools
import os
import random
import sys

from world import PATIENT, Client, Error, Server, check, reference

COMMANDS_PER_SEED = 4000
FAR = 4000000000
LARGE = 100_000

# Words in lower case stand for arguments; [..] is optional, (..)+ is repeated, and a|b is a choice.
FAMILIES = {
    "leaves": """
        HSET hash (any padding|any|value)+; HSET hash pairs; HDEL hash several; HDEL hash any; HMGET hash several; HGETALL hash
        HINCRBY hash any amount; SADD set several; SADD set any|padding; SREM set several; SMISMEMBER set several; SINTER set set
        ZADD key pairs; ZADD key finite any|any|padding; ZREM key several; ZREMRANGEBYRANK key length -1; ZRANK key any
        ZRANGE key deep deep [REV] WITHSCORES; ZPOPMIN|ZPOPMAX key [small]; ZCOUNT key small length""",
    "string": """
        SET key value [NX|XX] [GET] [KEEPTTL]; SET key number; SET key value EXAT far; SETNX key value; GET key
        GETSET key value; GETDEL key; GETEX key [PERSIST]; GETEX key EXAT far; MGET (key)+; MSET (key value)+
        MSETNX (key value)+; APPEND key value; STRLEN key; GETRANGE key index index; SETRANGE key small value
        INCR key; DECR key; INCRBY key number; DECRBY key number; INCRBYFLOAT key score; LCS key key [LEN]
        LCS key key IDX [MINMATCHLEN small] [WITHMATCHLEN]; SETBIT key small 0|1; GETBIT key small; BITCOUNT key
        BITOP AND|OR|XOR key (key)+; BITOP NOT key key; BITFIELD_RO key (GET field offset)+
        BITFIELD key ([OVERFLOW WRAP|SAT|FAIL] SET|INCRBY field offset amount)+ [GET field offset]
        BITCOUNT bits index index [BYTE|BIT]; BITPOS bits 0|1 [index]; BITPOS bits 0|1 index index [BYTE|BIT]""",
    "pieces": """
        SETRANGE key place value; SETRANGE key place block; APPEND key value|block; SETBIT key bit 0|1; GETBIT key bit; GET key
        GETRANGE key place place; STRLEN key; MGET key key; BITCOUNT key; BITOP AND|OR|XOR key key key; BITOP NOT key key
        SETBIT map bit 1; SETRANGE map place block; BITCOUNT map place bit [BYTE|BIT]; BITPOS bits 0|1 place bit BIT
        BITOP OR bits bits map; BITPOS bits 0|1 [place]; BITFIELD key SET|INCRBY field bit amount GET field bit
        SET key value [NX] [GET]; GETSET key number; GETDEL key; INCR key""",
    "hash": """
        HSET key (member value)+; HSET key (member number)+; HMSET key (member value)+; HSETNX key member value
        HGET key member; HMGET key (member)+; HDEL key (member)+; HEXISTS key member; HLEN key; HSTRLEN key member
        HGETALL key; HKEYS key; HVALS key; HINCRBY key member number; HINCRBYFLOAT key member finite
        HRANDFIELD key 1000""",
    "set": """
        SADD key (member)+; SADD key (member)+; SREM key (member)+; SCARD key; SISMEMBER key member; SMEMBERS key
        SMISMEMBER key (member)+; SMOVE key key member; SUNION|SINTER|SDIFF (key)+; SRANDMEMBER key 1000
        SUNIONSTORE|SINTERSTORE|SDIFFSTORE key (key)+; SINTERCARD 2 key key [LIMIT small]; SPOP key 0|1000""",
    "list": """
        LPUSH|RPUSH key (member)+; LPUSH|RPUSH key (member)+; LPUSHX|RPUSHX key (member)+; LPOP|RPOP key [small]
        LLEN key; LINDEX key index; LRANGE key index index; LRANGE key 0 -1; LSET key index member; LREM key index member
        LTRIM key small index; LINSERT key BEFORE|AFTER member member; LINSERT key BEFORE|AFTER a member
        LPOS key member [RANK index] [COUNT small] [MAXLEN small]; RPOPLPUSH key key
        SORT key [BY *] [LIMIT index index] [GET #] [GET *] [DESC] [STORE key]; SORT key ALPHA [LIMIT index index] [DESC] STORE key
        SORT key BY NOSORT [LIMIT small index] [DESC] STORE key; SORT_RO key [BY *]
        LMOVE key key LEFT|RIGHT LEFT|RIGHT; LMPOP 2 key key LEFT|RIGHT [COUNT small]""",
    "zset": """
        ZADD key (score member)+; ZADD key [NX|XX] [GT|LT] [CH] (score member)+; ZADD key [NX|XX] [GT] INCR score member
        ZINCRBY key score member; ZREM key (member)+; ZCARD key; ZSCORE key member; ZMSCORE key (member)+
        ZRANK|ZREVRANK key member; ZCOUNT key bound bound; ZRANGE key index index [REV] [WITHSCORES]
        ZRANGE key bound bound BYSCORE [REV] [LIMIT index index] [WITHSCORES]; ZREVRANGE key index index [WITHSCORES]
        ZRANGEBYSCORE|ZREVRANGEBYSCORE key bound bound [WITHSCORES] [LIMIT small index]; ZRANGE key 0 -1 WITHSCORES
        ZRANGESTORE key key index index [REV]; ZREMRANGEBYRANK key index index; ZREMRANGEBYSCORE key bound bound
        ZPOPMIN|ZPOPMAX key [small]; ZMPOP 2 key key MIN|MAX [COUNT small]; ZDIFF 2 key key [WITHSCORES]
        ZUNION|ZINTER 2 key key [WEIGHTS weight weight] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]; ZDIFFSTORE key 2 key key
        ZUNIONSTORE|ZINTERSTORE key 2 key key [WEIGHTS weight weight]; ZINTERCARD 2 key key [LIMIT small]
        ZADD words (0 member)+; ZRANGEBYLEX|ZREVRANGEBYLEX words word word [LIMIT small index]
        ZLEXCOUNT words word word; ZREMRANGEBYLEX words word word; ZRANGE words word word BYLEX [REV]""",
    "stream": """
        XADD key next (member value)+; XADD key [NOMKSTREAM] [MAXLEN large] next member value; XADD key id member value
        XLEN key; XRANGE|XREVRANGE key edge edge [COUNT small]; XDEL key (id)+; XTRIM key MAXLEN large
        XTRIM key MINID id; XREAD [COUNT small] STREAMS key key id id; XRANGE key - +""",
    "group": """
        XADD key next member value; XADD key next f v; XADD key MAXLEN large next f v; XDEL key id; XTRIM key MINID id
        XGROUP CREATE key group 0|$|id [MKSTREAM] [ENTRIESREAD small]; XGROUP CREATE key group 0 MKSTREAM
        XGROUP SETID key group 0|id; XGROUP DESTROY key g2; XGROUP DELCONSUMER key group consumer
        XREADGROUP GROUP group consumer [COUNT small] [NOACK] STREAMS key >; XREADGROUP GROUP group consumer STREAMS key >
        XREADGROUP GROUP group consumer [COUNT small] STREAMS key key >|0|id >|0|id; XACK key group (id)+
        XPENDING key group; XPENDING key group [IDLE 0|far] edge edge index [consumer]; XPENDING key group - + 1000
        XCLAIM key group consumer 0|0|far (id)+ [RETRYCOUNT small] [FORCE] [JUSTID] [LASTID id]
        XAUTOCLAIM key group consumer 0|0|far edge [COUNT small] [JUSTID]; XINFO GROUPS key; XINFO STREAM key
        XGROUP CREATECONSUMER key group consumer; XINFO CONSUMERS key group""",
    "sketch": """
        PFADD sketch (element)+; PFADD sketch (element)+; PFADD sketch (element)+; PFADD sketch [member]; PFADD bits a
        PFCOUNT sketch; PFCOUNT sketch sketch sketch; PFMERGE sketch [sketch] [sketch]; PFCOUNT sketch bits""",
    "long list": """
        LPUSH|RPUSH key several; LPUSH|RPUSH key several; LPUSH|RPUSH key any; LPOP|RPOP key [length]; LPOP|RPOP key; LLEN key
        LINDEX key deep; LINDEX key deep; LRANGE key deep deep; LSET key deep any; LREM key index|0 any; LREM key index|0 often
        LTRIM key length -1; LTRIM key 0|deep deep; LINSERT key BEFORE|AFTER any|often any; LPOS key often RANK 1|-1 COUNT 0
        LMOVE key key LEFT|RIGHT LEFT|RIGHT""",
    "long stream": """
        XADD key next f value n any; XADD key MAXLEN length|1000|1000 next f any; XRANGE|XREVRANGE key old|- old|+ COUNT length
        XRANGE key old old; XDEL key old; XDEL key (old)+; XDEL key olds; XDEL key olds; XTRIM key MINID old; XLEN key
        XGROUP CREATE key group old; XREADGROUP GROUP group consumer COUNT length STREAMS key >|0; XINFO STREAM key
        XAUTOCLAIM key group consumer 0 old COUNT 20; XREAD COUNT 2 STREAMS key old""",
    "stored": """
        SADD set several; SREM set several; SUNIONSTORE set set set; SINTERSTORE|SDIFFSTORE set set set; SISMEMBER set any
        SINTERCARD 2 set set; SMOVE set set any; SMEMBERS set; ZADD key (length any)+; ZUNIONSTORE key 2 key|set set WEIGHTS 1 weight
        ZUNIONSTORE key 1 key; ZRANGESTORE key key small deep [REV]; ZINTERCARD 2 key set; ZRANK|ZREVRANK key any; ZSCORE key any
        ZRANGE key deep deep [REV]; ZRANGE key length length BYSCORE [REV] LIMIT length 3 WITHSCORES; ZCOUNT key small length
        ZINCRBY key finite any; ZREM key any; ZPOPMIN|ZPOPMAX key [small]; ZREMRANGEBYSCORE key length length""",
}
ANY = """DEL|UNLINK|EXISTS|TOUCH key [key]; TYPE key; RENAME|RENAMENX key key; COPY key key [REPLACE]; PERSIST key
    EXPIREAT key far|far|far|1 [NX|XX|GT|LT]; EXPIRETIME|PEXPIRETIME key; KEYS pattern; DBSIZE"""
# For collections of LARGE members, in this order.
OF_LARGE = """ZREVRANK z some; ZCOUNT z some +inf; ZRANGE z 500 510 REV; ZRANGEBYSCORE z 9 +inf LIMIT some 3; ZUNIONSTORE u 2 z s
    ZREMRANGEBYSCORE u 70 70000; ZRANK u 99999; ZREMRANGEBYRANK z 5 -6; ZRANGE z 0 -1 WITHSCORES; ZRANGE u 60 80 WITHSCORES
    SINTERCARD 2 s t; SDIFFSTORE d s t; SINTERCARD 2 d t; ZINTERCARD 2 u t; LREM l 1 some; LINDEX l some; LINDEX l last
    SORT t LIMIT some 5 DESC; SORT l LIMIT some 300 STORE sorted; LRANGE sorted 0 -1
    SORT l BY NOSORT LIMIT some 5 DESC; SORT u BY NOSORT LIMIT 70 3; SORT u BY NOSORT LIMIT 70 3 DESC
    LINSERT l BEFORE 50000 x; LTRIM l 20000 -30000; LRANGE l 29990 30010; LINDEX l 25000; LPOP l 40000; COPY h copy; HGET copy some; HLEN copy
    SETBIT map 4294967295 1; SETBIT map some 1; BITCOUNT map; BITPOS map 1 20000; STRLEN map; GETRANGE map -3 -1"""
PLACES = """GEOADD map NX|XX|CH point any point any; GEOPOS|GEOHASH map any any; GEODIST map any any [ KM|FT|MI|X ]; ZSCORE map any
    GEOSEARCH map FROMLONLAT point BYBOX reach reach KM ASC|DESC [ COUNT small ] [ WITHDIST ] [ WITHCOORD ] [ WITHHASH ]
    GEORADIUS|GEORADIUS_RO map point reach KM|MI COUNT large [ STORE near ]; GEORADIUSBYMEMBER map any reach KM STORE near
    GEOSEARCHSTORE near map FROMMEMBER any BYRADIUS reach KM; ZRANGE near 0 -1 WITHSCORES"""
POLYGONS = """GEOSEARCH map BYPOLYGON 3 point point point ASC|DESC [ COUNT small ] [ WITHDIST ] [ WITHCOORD ]
    GEOSEARCHSTORE near map BYPOLYGON 5 point point point point point; GEOSEARCH map BYPOLYGON 2|4|x point point point"""
UNORDERED = {"HKEYS", "HVALS", "HRANDFIELD", "SMEMBERS", "SUNION", "SINTER", "SDIFF", "SRANDMEMBER", "SPOP", "KEYS"}
JOINED = {"HSET", "HMSET", "HSETNX", "SADD", "LPUSH", "RPUSH", "ZADD", "ZINCRBY", "XACK"}  # repeated for one key, these form a series
LCS_LIMIT = "too long for LCS"  # Redis refuses these in other words
NO_WEIGHT = "scores can't be converted"
SCRIPT = "return {redis.pcall(unpack(ARGV))}"

# Each is evaluated with a random text s, pattern p and number n.
EXPRESSIONS = """string.find(s, p, n); string.find(s, p, n, true); string.match(s, p); string.gsub(s, p, '<%0%1>', n)
    string.gsub(s, p, string.upper); s:gsub(p, {a = 1}); all(string.gmatch(s, p)); string.rep(p, n); unpack({1, 2, 3}, n)
    cmsgpack.pack(s, n, -n * 1000, n / 4, n / 3, 2 ^ (n * 7), {s, {x = true}}); cjson.encode({s, n})
    cmsgpack.unpack(cmsgpack.pack(s, -(2 ^ (n * 7)), {n, {p}})); cmsgpack.unpack_one(cmsgpack.pack(n, s))
    struct.pack('>bI3<hdc0s', n, n, n, n, s, p); struct.unpack('!4bi4Bc0f', struct.pack('!4bi4Bc0f', n, -n, #s, s, n))
    bit.tohex(n, n); redis.sha1hex(s)"""
PRELUDE = """local s, p, n = ARGV[1], ARGV[2], tonumber(ARGV[3])
local function all(next) local t = {} for a, b in next do t[#t + 1] = {a, b} end return t end
local function shown(ok, ...) return ok and {...} or 'error' end
return shown(pcall(function() return %s end))"""
PATTERN_ITEMS = "a b . %a %d %s %W [ab] [^a] [a-c%d] * + - ? ( ) () ^ $ %1 %b() %f[%a] %. [ %".split()


@functools.cache
def parts(text):
    return [part.strip() for line in text.splitlines() for part in line.split(";") if part.strip()]


class Generator:
    def __init__(self, seed):
        self.random = r = random.Random(seed)
        self.family = list(FAMILIES)[seed % len(FAMILIES)]
        self.clock = 0
        count = r.choice((8, 40, 300))
        members = ["a", "", "0", "-1", b"\0", b"x\0\xff", b"\xff"] + [f"m{i}" for i in range(count)]
        members += [f"{i}" + "x" * size for i, size in enumerate(r.sample((60, 200, 499, 511, 512, 513, 2000), 3))]
        self.repeats = 3 if count == 8 else 30
        scores = ["0", "1", "-1", "2.5", "-0.25", "1e3", "7", "3", "inf", "-inf", "x"]
        odd_keys = r.sample(("", b"\xff\x00", b"\xff" * 1023, "k" * 1025, "k" * 3000 + "3"), 2)
        self.arguments = {
            "key": lambda: r.choice(("k1", "k1", "k2", "k3", *odd_keys)),
            "member": lambda: r.choice(members),
            "value": lambda: r.choice(("", "v", "hello", "hold on", "12", "007", "1.5", b"\0\xff", "y" * 300)),
            "number": lambda: r.choice((0, 1, -1, 5, 100, 2 ** 63 - 1, -2 ** 63, "1.5", "+1", "")),
            "amount": lambda: r.choice((0, 1, 5, 100, 255, 70000)),
            "small": lambda: r.randrange(12),
            "large": lambda: r.choice((0, 5, 100, 1000, 1000)),
            "index": lambda: r.choice((r.randrange(-9, 10), r.randrange(-90, 90), -1)),
            "score": lambda: r.choice(scores),
            "finite": lambda: r.choice(scores[:8]),
            "weight": lambda: r.choice((1, 2, -1, 0.5)),
            "bound": lambda: r.choice(("", "(")) + r.choice(scores),
            "word": lambda: r.choice(("-", "+", "x", *(b + m for b in "[(" for m in ("a", "m1", "m25", "", "1x")))),
            "far": lambda: FAR + r.randrange(3),
            "field": lambda: r.choice(("u1", "u8", "i8", "u13", "i17", "u63", "i64", "u64")),
            "offset": lambda: r.choice((0, 3, 70, "#1", "#2")),
            "place": lambda: max(0, r.randrange(6) * 1024 + r.randrange(-4, 4)),
            "bit": lambda: max(0, r.randrange(6) * 8192 + r.randrange(-70, 70)),
            "block": lambda: r.choice((b"\0", b"\xff", b"ab")) * r.choice((700, 1024, 2500)),
            "some": lambda: r.randrange(LARGE),
            "last": lambda: -1 - r.randrange(LARGE),
            "pattern": lambda: r.choice(("*", "k*", "k[12]", "k[^1]", "?2", "k\\1", "*3", "[a-l]*")),
            "group": lambda: r.choice(("g1", "g1", "g1", "g2", "", "g" * 600)),
            "consumer": lambda: r.choice(("alice", "bob", "", b"\0\xff", "c" * 600)),
            "sketch": lambda: r.choice(("h1", "h1", "h1", "h2", f"h{r.randrange(99)}")),
            "element": lambda: r.randbytes(r.randrange(20)),
            # Around the 64 entries of a block.
            "length": lambda: max(1, r.choice((0, 0, 64, 64, 128, r.randrange(200))) + r.randrange(-2, 3)),
            "deep": lambda: r.choice((1, -1)) * r.choice((self.arguments["length"](), r.randrange(600))),
            "any": lambda: r.choice(members) if r.random() < 0.03 else r.randrange(500),
            "often": lambda: r.randrange(3),
            "several": lambda: [self.arguments[r.choice(("any",) * 9 + ("often",))]() for _ in range(self.arguments["length"]())],
            "pairs": lambda: [r.randrange(500) for _ in range(2 * self.arguments["length"]())],
            "padding": lambda: "p" * r.randrange(116, 129),  # around the largest entry of a leaf
            "hash": lambda: r.choice(("f1", "f2")),
            "set": lambda: r.choice(("s1", "s2", "s3")),
            "old": lambda: f"{max(0, self.clock - r.randrange(300))}-{r.randrange(2)}",
            "olds": self.neighbouring_ids,
            "next": self.next_id,
            "id": self.some_id,
            "edge": lambda: r.choice(("-", "+", self.some_id(), "(" + self.some_id())),
        }

    def next_id(self):
        self.clock += self.random.randrange(2)
        return f"{self.clock}-*"

    def some_id(self):
        return str(max(0, self.clock - self.random.randrange(60))) + self.random.choice(("", "-0", "-1"))

    def neighbouring_ids(self):
        first = max(0, self.clock - self.random.randrange(300))
        return [f"{first + i // 4}-{i % 4}" for i in range(self.arguments["length"]())]

    def expand(self, words):
        """Takes words up to the bracket that closes their group."""
        out = []
        while words and words[0] not in ("]", ")+"):
            word = words.pop(0)
            if word not in "[(":
                word = self.random.choice(word.split("|"))
                word = self.arguments[word]() if word in self.arguments else word
                out += word if isinstance(word, list) else [word]
                continue
            again = list(words)
            once = self.expand(words)
            words.pop(0)
            out += once if word == "(" or self.random.random() < 0.5 else []
            for _ in range(self.random.randrange(self.repeats) if word == "(" else 0):
                out += self.expand(list(again))
        return out

    def command(self):
        chance = self.random.random()
        family = ANY if chance < 0.07 else FAMILIES[self.random.choice(list(FAMILIES)) if chance < 0.1 else self.family]
        template = self.random.choice(parts(family))
        for bracket in ("[", "]", "(", ")+"):
            template = template.replace(bracket, f" {bracket} ")
        return self.expand(template.split())

    def expression(self):
        r = self.random
        text = "".join(r.choices("aab1 ().", k=r.randrange(12)))
        pattern = "".join(r.choices(PATTERN_ITEMS, k=r.randrange(5)))
        return ["EVAL", PRELUDE % r.choice(parts(EXPRESSIONS)), 0, text, pattern, r.randrange(-2, 9)]

    def step(self):
        """Some commands, and the name of the one that each reply belongs to."""
        chance, command = self.random.random(), self.command()
        if self.family == "long stream" and chance > 0.96:
            words = self.random.choice(("next f any", "next f any", "next f value n often", "next (any often)+")).replace("(", "( ").replace(")", " )")
            key = self.arguments["key"]()
            return [["XADD", key, *self.expand(words.split())] for _ in range(self.arguments["length"]())]
        if chance > 0.96 and command[0] in JOINED and command[1] != "words":
            others = (self.command() for _ in range(self.random.choice((20, 20, 200))))
            return [command] + [command[:2] + other[2:self.random.choice((3, 4, 4, 6, 99))] for other in others if other[0] == command[0]] * 3
        if chance < 0.05:
            return [self.expression()]
        if chance < 0.12 and command[0] not in UNORDERED | {"HGETALL", "XGROUP", "XINFO", "XPENDING"}:
            return [["MULTI"], command, ["EXEC"]] if chance < 0.08 else [["EVAL", SCRIPT, 0, *command]]
        return [command]


def plain(reply):
    if isinstance(reply, Error):
        return Error(reply.split()[0])
    if isinstance(reply, tuple):
        return reply[0], sorted(map(plain, reply[1]), key=repr)
    if isinstance(reply, list):
        return [plain(item) for item in reply]
    if isinstance(reply, bytes) and (b"." in reply or b"e+" in reply or reply == b"-0"):
        try:
            return b"%.17g" % (float(reply) + 0)
        except ValueError:
            pass
    return reply


def of_groups(command, reply):
    """Leaves out times, the layout in memory, and what later versions of Redis have corrected: the lag, and that a consumer
    exists as soon as it has asked."""
    def fields(items):
        pairs = items[1] if isinstance(items, tuple) else zip(items[::2], items[1::2])
        return {k: v for k, v in pairs if k not in (b"idle", b"inactive", b"lag", b"entries-read", b"consumers") and b"radix" not in k}

    if command[0] == "XPENDING":
        return [row[:2] + row[3:] for row in reply] if len(command) > 3 else reply
    if command[0] == "XGROUP":
        return command[1] == "CREATECONSUMER" or reply
    if command[1] == "STREAM":
        return fields(reply)
    return [row for row in map(fields, reply) if command[1] == "GROUPS" or row[b"pending"]]


def comparable(command, reply):
    name, reply = command[0], plain(reply)
    if name in ("XGROUP", "XINFO", "XPENDING") and not isinstance(reply, Error):
        return of_groups(command, reply)
    if name == "HGETALL" and isinstance(reply, list):
        return sorted(zip(reply[::2], reply[1::2]))
    if name in UNORDERED and isinstance(reply, (list, tuple)):
        return sorted(reply if isinstance(reply, list) else reply[1])
    return reply


def exchange_dumps(ours: Client, theirs: Client) -> None:
    """Each goes on with the keys of the other. Redis checks the payloads in depth."""
    theirs.gives("OK", "CONFIG", "SET", "sanitize-dump-payload", "yes")
    for key in theirs("KEYS", "*"):
        deadline = max(0, theirs("PEXPIRETIME", key))
        for client, payload in ((ours, theirs("DUMP", key)), (theirs, ours("DUMP", key))):
            client.gives("OK", "RESTORE", key, deadline, payload, "REPLACE", "ABSTTL")


def is_valkey(client: Client) -> bool:
    return b"valkey_version" in client("INFO", "server")


def for_valkey(command: list) -> list:
    """Avoids where Valkey 9 differs from Redis 7.0, which kvs follows. Valkey counts a negative offset from the end of a large
    sorted set. And its SORT refuses an empty weight, so it would store nothing."""
    if "BYSCORE" in command and "LIMIT" in command:
        at = command.index("LIMIT") + 1
        return [*command[:at], abs(command[at]), *command[at + 1:]]
    if "SORT" in command and "STORE" in command and "ALPHA" not in command and "NOSORT" not in command:
        return command[:command.index("STORE")]
    return command


def compare_replies(seed: int, commands: list, ours: Client, theirs: Client, exchanges_at: int = -1) -> None:
    with_valkey = is_valkey(theirs)
    commands = list(map(for_valkey, commands)) if with_valkey else commands
    for first in range(0, len(commands), 200):
        batch = commands[first:first + 200]
        if first == exchanges_at and ["MULTI"] not in commands[first - 2:first]:
            exchange_dumps(ours, theirs)
        for i, (got, expected) in enumerate(zip(ours.pipeline(batch), theirs.pipeline(batch))):
            if comparable(batch[i], got) != comparable(batch[i], expected):
                check(LCS_LIMIT in str(got) or (with_valkey and NO_WEIGHT in str(expected)),
                      f"seed {seed}, command {first + i}: {str(batch[i - (batch[i] == ['EXEC'])])[-700:]}\n"
                      f"  kvs:   {str(got)[:500]}\n  Redis: {str(expected)[:500]}")


def compare(seed, ours, theirs):
    generator = Generator(seed)
    commands = [["FLUSHALL"], ["SET", "bits", b"\xff\xf0\x00\x01\x80abcdefghijk\xff"]]
    while len(commands) < COMMANDS_PER_SEED:
        commands += generator.step()
    for client in (ours, theirs):
        client("HELLO", 2 + seed // len(FAMILIES) % 2)
    compare_replies(seed, commands, ours, theirs, COMMANDS_PER_SEED * 3 // 4)


def compare_large(ours, theirs):
    generator, numbers = Generator(0), range(LARGE)
    pairs = [word for i in numbers for word in (i * 7919 % LARGE, i)]
    commands = [["FLUSHALL"], ["ZADD", "z", *pairs], ["HSET", "h", *pairs], ["SADD", "s", *numbers], ["RPUSH", "l", *numbers],
                ["SADD", "t", *range(0, 3 * LARGE, 3)], *(generator.expand(template.split()) for template in parts(OF_LARGE))]
    for command, got, expected in zip(commands, ours.pipeline(commands), theirs.pipeline(commands)):
        check(plain(got) == plain(expected), f"{command[:9]}\n  kvs:   {str(got)[:500]}\n  Redis: {str(expected)[:500]}")


def compare_places(seed: int, ours: Client, theirs: Client) -> None:
    """Around the date line, near a pole and elsewhere, from meters to thousands of kilometers."""
    generator = Generator(seed)
    r = generator.random
    east, north, degrees = r.choice((180, 0, r.uniform(-180, 180))), r.choice((0, 75, r.uniform(-70, 70))), 10 ** r.uniform(-3, 0.7)
    generator.arguments |= {"point": lambda: [(east + r.uniform(-degrees, degrees) + 180) % 360 - 180, north + r.uniform(-degrees, degrees)],
                            "reach": lambda: r.uniform(0, 60 * degrees)}
    # Valkey misses places in a polygon that spans the map.
    templates = parts(PLACES) + (parts(POLYGONS) if is_valkey(theirs) and abs(east) + degrees < 180 else [])
    commands = [["HELLO", 2 + seed % 2], ["DEL", "map", "near"], *(generator.expand(["GEOADD", "map", "point", "any"]) for _ in range(300)),
                *(generator.expand(r.choice(templates).split()) for _ in range(100))]
    for command, got, expected in list(zip(commands, ours.pipeline(commands), theirs.pipeline(commands)))[1:]:
        check(plain(got) == plain(expected), f"{command}\n  kvs:   {str(got)[:500]}\n  Redis: {str(expected)[:500]}")


def exchange_sketches(ours, theirs):
    """Each goes on with the HyperLogLog of the other, sparse and dense."""
    for count in (0, 1, 100, 1500, 5000, 100_000):
        for first, second in ((ours, theirs), (theirs, ours)):
            first.pipeline([["DEL", "h"], ["PFADD", "h", *range(count)], ["PFCOUNT", "h"]])
            second("SET", "h", first("GET", "h"))
            rest = [["PFCOUNT", "h"], ["PFADD", "h", *range(count - 9, count + 99)], ["PFCOUNT", "h"], ["GETRANGE", "h", 0, 4]]
            check(first.pipeline(rest) == second.pipeline(rest), f"a HyperLogLog of {count} elements")


def main():
    rounds = 1 if os.environ.get("KVS_SANITIZE") else 3
    first, count = [int(n) for n in sys.argv[3:]] + [0, rounds * len(FAMILIES)][len(sys.argv) - 3:]
    theirs, server = reference(), Server(PATIENT)
    ours = server.client()
    compare_large(ours, theirs)
    compare(first * len(FAMILIES) + list(FAMILIES).index("pieces"), ours, theirs)  # while long strings are single items
    server.send("PATCH", "/v1/tables/redis-0", {"split_above_bytes": 2000})
    for seed in range(first, first + count):
        compare(seed, ours, theirs)
        compare_places(seed, ours, theirs)
    exchange_sketches(ours, theirs)
    ours.gives("OK", "FLUSHALL")
    ours.gives("OK", "SCRIPT", "FLUSH")
    server.holds(0)
    server.stop()
    print(f"{count * COMMANDS_PER_SEED} commands had equal replies")


if __name__ == "__main__":
    main()
