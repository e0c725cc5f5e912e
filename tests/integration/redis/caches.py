# SPDX-License-Identifier: MIT
"""A database that evicts gives way to whatever needs its memory, and refuses no write."""
import itertools

from world import Server, check, shortly

LIMIT = 32 << 20


def cache(server, **settings):
    server.send("POST", "/v1/tables", {"name": "redis-1", "partitions": 1, "when_full": "evict", **settings}, 201)
    c = server.client()
    c.gives("OK", "SELECT", 1)
    return c


def put(server, table, key, size):
    return server.ask("PUT", f"/v1/tables/{table}/items/{key}", b"v" * size).status


def large_writes_make_room():
    server = Server(f"plugins.service.storage.memory_limit={LIMIT}")
    c = cache(server)
    for request in range(60):
        c.gives("OK", "MSET", *[word for i in range(4) for word in (f"{request}-{i}", b"x" * 500000)])
    server.send("POST", "/v1/tables", {"name": "orders", "partitions": 1}, 201)
    statuses = {put(server, "orders", n, 500000) for n in range(40)}
    check(statuses == {201}, f"another table takes the memory of the cache: {statuses}")
    shortly("the limit holds again", lambda: server.metric("kvs_storage_memory_bytes") < LIMIT)
    server.stop()


def small_requests_that_write_much_make_room():
    server = Server(f"plugins.service.storage.memory_limit={LIMIT}")
    c = cache(server, durability="interval")
    copies = 0
    while copies < 150:
        copied = c("COPY", "page", copies)
        check(copied in (0, 1), f"copy {copies} is refused: {copied}")
        if not copied:  # a cache may evict any key, also the source
            c.gives("OK", "SET", "page", b"x" * 500000)
        copies += copied
    server.stop()


def a_new_cache_grows_beside_a_full_one():
    server = Server("plugins.service.storage.memory_limit=8MiB")
    old, new = cache(server, durability="interval"), server.client()
    server.send("POST", "/v1/tables", {"name": "redis-0", "partitions": 1, "when_full": "evict", "durability": "interval"}, 201)
    numbers = itertools.count()

    def write(client):
        client.gives("OK", "MSET", *[word for _ in range(10) for word in (next(numbers), b"x" * 10000)])
        return client("DBSIZE")
    for _ in range(80):
        write(old)
    shortly("the busy cache has more than the idle one", lambda: write(new) > old("DBSIZE"))
    server.stop()


def parts_are_freed_without_a_client():
    server = Server(f"plugins.service.storage.memory_limit={LIMIT}")
    c = cache(server)
    for n in range(100):
        c.gives(200, "HSET", f"page:{n}", *[word for field in range(200) for word in (field, "v" * 1000)])
    c.close()
    server.send("POST", "/v1/tables", {"name": "orders", "partitions": 1}, 201)
    server.signal(15)
    server.exits()
    server.start()
    for n in range(200):
        shortly("the cache gives way after a restart", lambda n=n: put(server, "orders", n, 100000) == 201)
    server.stop()


def a_large_collection_does_not_stop_eviction():
    server = Server()
    c = cache(server, max_bytes="3MiB", acks="none")
    for first in range(0, 50000, 1000):
        c.gives(1000, "SADD", "online", *range(first, first + 1000))
    for n in range(300):
        c("SISMEMBER", "online", 1)
        check(put(server, "redis-1", f"page-{n}", 30000) < 300, f"page {n} is refused")
    server.stop()


def no_more_is_evicted_than_needed():
    """The entries of an evicted or deleted collection stay for a moment. Nothing goes in their place."""
    server = Server()
    c = cache(server, max_bytes=1_000_000, durability="interval")
    members = [b"member:%08d" % i for i in range(640)]
    pages = [b"%4000d" % i for i in range(10)]
    for name, step in (("pushes", lambda n: [["RPUSH", n, *members]]),
                       ("pops", lambda n: [["RPUSH", n, *pages, *pages], ["LPOP", n, 10]]),
                       ("deletes", lambda n: [["RPUSH", n, *members], ["RPUSH", "scratch", *pages], ["DEL", "scratch"]]),
                       ("strings", lambda n: [["RPUSH", n, *pages], *[["SET", f"{n}:{i}", 1] for i in range(50)]])):
        lengths = []
        for n in range(200):
            c.pipeline(step(n))
            if n >= 120:
                lengths.append(sum(c.pipeline([["LLEN", key] for key in range(n + 1)])))
        fewest = min(lengths) * len(step(0)[0][2])
        check(fewest > 600_000, f"with {name}, lists of only {fewest} bytes are left")
        c("FLUSHALL")
    server.stop()


large_writes_make_room()
small_requests_that_write_much_make_room()
a_new_cache_grows_beside_a_full_one()
parts_are_freed_without_a_client()
a_large_collection_does_not_stop_eviction()
no_more_is_evicted_than_needed()
