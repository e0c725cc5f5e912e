# SPDX-License-Identifier: MIT
"""Writers that are faster than a cache can evict are slowed down, not refused."""
import json
import os
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

from world import Server, check, shortly

LIMIT = 48 << 20
WAITS = "kvs_storage_eviction_waits_total"
CACHE = {"when_full": "evict", "max_value_bytes": "16MiB"}


class Site:
    """A server with two caches, on a slow disk."""

    def __init__(self):
        self.disk = tempfile.NamedTemporaryFile(prefix="kvs-disk-")
        self.sync_takes(0)
        self.server = Server(f"plugins.service.storage.memory_limit={LIMIT}",
                             env={"LD_PRELOAD": os.path.join(sys.argv[2], "tests", "shim.so"), "KVS_SHIM": self.disk.name})
        for name, partitions in ("redis-0", 1), ("redis-1", 1), ("pages", 2):
            self.server.send("POST", "/v1/tables", {"name": name, "partitions": partitions, **CACHE}, 201)
        self.sync_takes(10)

    def sync_takes(self, ms):
        os.pwrite(self.disk.fileno(), b"--%06d+00000000000" % ms, 0)

    def mset(self, n, count, size):
        c = self.server.client()
        c.gives("OK", "SELECT", n % 2)
        reply = c("MSET", *[word for i in range(count) for word in (f"{size}-{n}-{i}", b"v" * size)])
        c.close()
        return None if reply == "OK" else reply

    def ask(self, *request):
        """Repeats a request whose body has found no room among those of the others."""
        while b'"code":"busy"' in (answer := self.server.ask(*request)).body and answer.status == 503:
            pass
        return answer

    def batch(self, n, count, size):
        body = "\n".join(json.dumps({"op": "put", "key": f"{size}-{n}-{i}", "value": "v" * size}) for i in range(count))
        answer = self.ask("POST", "/v1/tables/pages/batch", body, [("Content-Type", "application/x-ndjson")])
        return None if answer.status == 200 and answer.body.count(b'"status":20') == count else answer.body[:300]

    def put(self, n, count, size):
        answer = self.ask("PUT", f"/v1/tables/pages/items/{size}-{n}", b"v" * (count * size))
        return None if answer.status < 300 else answer.body[:300]

    def mixed(self, n, count, size):
        return (self.mset, self.batch, self.put)[n % 3](n, count, size)

    def fill(self):
        for n in range(22):
            check(self.mset(2 * n, 10, 200_000) is None, "the cache is filled")

    def waiting(self, pool, write):
        """Begins a write that needs most of the memory, and returns once it waits."""
        before = self.server.metric(WAITS)
        result = pool.submit(write, 0, 400, 25_000)
        shortly("the write waits", lambda: self.server.metric(WAITS) > before)
        return result


def no_write_is_refused(site):
    for writers, count, size in (1, 200, 20_000), (1, 400, 25_000), (6, 100, 30_000), (48, 10, 40_000):
        for write in site.mset, site.batch, site.put, site.mixed:
            requests = range(LIMIT * 5 // 4 // (count * size))
            with ThreadPoolExecutor(writers) as pool:
                refusals = [r for r in pool.map(write, requests, [count] * len(requests), [size] * len(requests)) if r]
            check(not refusals, f"{writers} writers, {write.__name__} of {count} x {size}: {len(refusals)} times {refusals[:1]}")


def a_write_that_cannot_fit_does_not_wait(site):
    site.fill()
    before = site.server.metric(WAITS)
    check("OOM" in site.mset(1, 150, 200_000), "30 MB are refused")
    check(site.server.metric(WAITS) == before, "it has waited")


def a_stop_ends_the_wait(site):
    site.fill()
    site.sync_takes(500)
    with ThreadPoolExecutor() as pool:
        result = site.waiting(pool, site.put)
        site.sync_takes(0)
        site.server.stop(at_once=True)
        check(result.result() is None or b'"status":50' in result.result(), f"the response: {result.result()}")


def a_stalled_disk_ends_the_wait(site):
    site.fill()
    site.sync_takes(600_000)
    with ThreadPoolExecutor() as pool:
        check("OOM" in site.waiting(pool, site.mset).result(), "the write is refused")
    site.server.kill()


first = Site()
no_write_is_refused(first)
a_write_that_cannot_fit_does_not_wait(first)
a_stop_ends_the_wait(first)
a_stalled_disk_ends_the_wait(Site())
