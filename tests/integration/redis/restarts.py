# SPDX-License-Identifier: MIT
"""A full cache restarts within the memory that the chart gives a server: a third more than memory_limit."""
from world import Server, check, shortly

LIMIT = 96 << 20
FIXED = 8 << 20  # buffers and partly filled slabs, which do not grow with the limit


def peak_bytes():
    with open(f"/proc/{server.process.pid}/status", encoding="ascii") as f:
        return next(int(line.split()[1]) << 10 for line in f if line.startswith("VmHWM"))


def fill(size):
    """One in forty of the earlier values stays popular, so that their slabs cannot be freed as a whole."""
    c = server.client()
    c.gives("OK", "SELECT", 1)
    for first in range(0, LIMIT * 3 // 2 // size, 500):
        keys = [f"{size}:{i * 2654435761 % 2 ** 32}" for i in range(first, first + 500)]
        c.gives("OK", "MSET", *[word for key in keys for word in (key, b"x" * size)])
        popular.extend(keys[::40] if len(popular) < 6000 else [])
        if first % 10000 == 0:
            c("MGET", *popular)
    c.close()


server, popular = Server(f"plugins.service.storage.memory_limit={LIMIT}"), []
server.send("POST", "/v1/tables", {"name": "redis-1", "partitions": 1, "when_full": "evict"}, 201)
idle = peak_bytes()
fill(400)
fill(1200)
fill(5000)
server.kill()
server.start()
reader = server.client()
shortly("the cache has been loaded", lambda: reader("SELECT", 1) == "OK" and isinstance(reader("DBSIZE"), int))
shortly("the cache is full", lambda: server.metric("kvs_storage_memory_bytes") > LIMIT / 2)
grown = (peak_bytes() - idle) / LIMIT
print(f"{grown:.2f} times the limit")
check(grown <= 4 / 3 + FIXED / LIMIT, "it is within its memory")
server.stop()
