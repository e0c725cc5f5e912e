# SPDX-License-Identifier: MIT
"""No command or script takes a server far beyond its memory_limit, and what frees memory still works there."""
from world import PATIENT, Error, Server, check, until

LIMIT, PAGE = 32 << 20, b"x" * 100_000
STORE = "redis.call('expire', 'small', 3600) return redis.call('set', KEYS[1], ARGV[1])"

server = Server(PATIENT, f"plugins.service.storage.memory_limit={LIMIT}")
r = server.client()
r.pipeline([["HSET", "small", "f", PAGE], ["XADD", "jobs", 1, "f", 1], ["XGROUP", "CREATE", "jobs", "g", 0],
            ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "jobs", ">"]])
for i in range(220):
    until(lambda i=i: r("HSET", "large", i, PAGE) == 1, "there is room")
until(lambda: r("COPY", "small", "copy") == 1, "a copy that fits is made")
r.refuses("memory_limit", "COPY", "large", "target")
r.refuses("memory_limit", "EVAL", "for i = 1, 300 do redis.call('hset', 'target', i, ARGV[1]) end", 0, PAGE)
r.gives(0, "EXISTS", "target")

check(any(isinstance(r("EVAL", STORE, 1, i, PAGE), Error) for i in range(LIMIT // len(PAGE))), "scripts overdraw without end")
check(len(r("XREADGROUP", "GROUP", "g", "c", "STREAMS", "jobs", 0)[0][1]) == 1, "a consumer cannot read what it has to finish")
r.gives(1, "XACK", "jobs", "g", 1)
r.gives(1, "HDEL", "large", 0)
r.gives(1, "DEL", "large")
until(lambda: r("SET", "again", PAGE) == "OK", "writes are taken again")

while not isinstance(r.pipeline([["XADD", "events", "*", "f", PAGE[:2000]]] * 200)[-1], Error) or r("XLEN", "events") < 5000:
    pass
replies = r.pipeline([["XTRIM", "events", "MAXLEN", 1], ["XADD", "events", "*", "f", PAGE]])
check(not isinstance(replies[1], Error), "what a trim leaves to the cleaner still counts")
server.stop()
