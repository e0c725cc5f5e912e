# SPDX-License-Identifier: MIT
"""The share of reads that find their item in a cache with room for 5 % of the keys, which are read with Zipf 0.99.
Each miss is followed by a write. Prints that share, in percent, for kvs, for Redis, and for an exact LRU.

    hit_rate.py KVS_PORT TABLE REDIS_PORT ITEMS"""
import http.client
import itertools
import json
import random
import sys
from collections import OrderedDict
from typing import Callable

import redis

AT_ONCE = 20
VALUE = "v" * 100
Cache = Callable[[list[str]], int]  # reads the keys, writes those that are missing, returns the number of hits


def kvs_cache(port: int, table: str) -> Cache:
    connection = http.client.HTTPConnection("127.0.0.1", port)

    def batch(operations: list[dict[str, str]]) -> list[int]:
        connection.request("POST", f"/v1/tables/{table}/batch?acks=none", json.dumps(operations),
                           {"Content-Type": "application/json"})
        return [result["status"] for result in json.load(connection.getresponse())]

    def read(keys: list[str]) -> int:
        statuses = batch([{"op": "get", "key": key} for key in keys])
        missing = [key for key, status in zip(keys, statuses) if status == 404]
        if missing and max(batch([{"op": "put", "key": key, "value": VALUE} for key in missing])) >= 300:
            sys.exit("hit_rate.py: a write was refused")
        return len(keys) - len(missing)

    return read


def redis_cache(port: int, items: int) -> Cache:
    client = redis.Redis("127.0.0.1", port)
    for i in range(items):
        client.set(f"f{i:015}", VALUE)
    client.config_set("maxmemory-policy", "allkeys-lru")
    client.config_set("maxmemory", client.info("memory")["used_memory"])

    def read(keys: list[str]) -> int:
        missing = [key for key, value in zip(keys, client.mget(keys)) if value is None]
        if missing:
            client.mset(dict.fromkeys(missing, VALUE))
        return len(keys) - len(missing)

    return read


def exact_lru(items: int) -> Cache:
    held: OrderedDict[str, None] = OrderedDict()

    def read(keys: list[str]) -> int:
        hits = sum(key in held for key in keys)
        for key in keys:
            held[key] = None
            held.move_to_end(key)
        while len(held) > items:
            held.popitem(last=False)
        return hits

    return read


def main() -> None:
    items = int(sys.argv[4])
    chance = random.Random(1)
    keys = [f"k{i:015}" for i in chance.sample(range(20 * items), 20 * items)]
    weights = list(itertools.accumulate(rank ** -0.99 for rank in range(1, len(keys) + 1)))
    caches = [kvs_cache(int(sys.argv[1]), sys.argv[2]), redis_cache(int(sys.argv[3]), items), exact_lru(items)]
    rounds = 30 * items // AT_ONCE
    hits = [0] * len(caches)
    for i in range(2 * rounds):  # the first half warms the caches up
        wanted = chance.choices(keys, cum_weights=weights, k=AT_ONCE)
        found = [cache(wanted) for cache in caches]
        hits = [total + (n if i >= rounds else 0) for total, n in zip(hits, found)]
    print(*(f"{100 * n / (rounds * AT_ONCE):.1f}" for n in hits))


main()
