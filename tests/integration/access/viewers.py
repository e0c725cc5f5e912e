# SPDX-License-Identifier: MIT
"""Neither a viewer's answer nor a stored item chooses the code that the scripts and functions of others run.

    viewers.py SOURCE_DIR BUILD_DIR

Over HTTP, the caller answers the questions of a frame itself, as the dashboard's console does; see redis_frame.h."""
import hashlib

from world import TOKENS, Server, same, tls, with_tokens, word
import resp
from wire import expect

SCRIPT = "return redis.call('incr', KEYS[1])"
LIBRARY = "#!lua name=lib\nredis.register_function('count', function(keys) return redis.call('incr', keys[1]) end)"
WRITE = "return redis.call('set', %s[1], 'by a viewer')"


def sized(body: bytes) -> bytes:
    return (bytes([len(body)]) if len(body) < 128 else bytes([len(body) & 127 | 128, len(body) >> 7])) + body


def answer_with(code: str, instead_of: str) -> None:
    """Calls a function as the viewer, and says that its library has this code, and the hash of another."""
    item = hashlib.sha1(instead_of.encode()).hexdigest().encode() + sized(b"#!lua name=lib\n" + code.encode()) + sized(b"count") + b"\1\0"
    answer = sized(resp.encode(["function", "kvs-item", "count"])) + sized(bytes(4) + sized(b"$%d\r\n%s\r\n" % (len(item), item)))
    frame = b"\0\3\1\2\0\0" + sized(b"\x10" + sized(b"\1\0\0\0" + answer)) + resp.encode(["FCALL_RO", "count", 0])
    server.ask("POST", "/v1/tables/redis-1/procedures/redis/read", frame, (("Authorization", f"Bearer {TOKENS['viewer']}"),))


server = Server(*tls(), *with_tokens())
server.create("redis-0", "redis-1")
viewer, writer = server.redis(TOKENS["viewer"]), server.redis(TOKENS["writer"])
same([word(client, "SELECT", 1) for client in (viewer, writer)] + [word(viewer, "SET", "a", 1)], ["ok", "ok", "NOPERM"], "the roles")
same(writer("FUNCTION", "LOAD", LIBRARY), b"lib", "the library")
answer_with(WRITE % "KEYS", SCRIPT)
answer_with(f"redis.register_function('count', function(keys) {WRITE % 'keys'} end)", LIBRARY)
writer.pipeline([("EVAL", SCRIPT, 1, "a"), ("FCALL", "count", 1, "b")])
same(writer("MGET", "a", "b"), [b"1", b"1"], "what a writer's script and function have written")

sha = hashlib.sha1(b"return 1").hexdigest()
expect(server.ask("PUT", f"/v1/tables/redis-1/items/%FFs{sha}", bytes(8) + b"return 2",
                  (("Authorization", f"Bearer {TOKENS['writer']}"), ("Content-Type", "application/x.kvs-part"))), 201)
same([writer("SCRIPT", "EXISTS", sha), word(writer, "EVALSHA", sha, 0), viewer("EVAL", "return 1", 0)], [[1], "ERR", 1], "a script under the hash of another")
server.stop()
print("viewers: as expected")
