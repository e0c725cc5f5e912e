#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The Python client, compared with http.client and redis-py.

    client_speed.py KVS_URL REDIS_PORT

Prints the time of a single GET in microseconds for the client and http.client. Then
prints the rate of durable writes, 64 at a time, for the client and redis-py: from
threads, and from an event loop."""

import asyncio
import http.client
import sys
import threading
import time

import kvs
import kvs.asyncio
import redis
import redis.asyncio

ONE, MANY, AT_ONCE = 2000, 6400, 64
VALUE = b"x" * 100


def microseconds(call):
    began = time.perf_counter()
    for _ in range(ONE):
        call()
    return (time.perf_counter() - began) / ONE * 1e6


def from_threads(write):
    def work(n):
        for i in range(MANY // AT_ONCE):
            write(f"k{n}-{i}", VALUE)

    threads = [threading.Thread(target=work, args=(n,)) for n in range(AT_ONCE)]
    began = time.perf_counter()
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return MANY / (time.perf_counter() - began)


async def from_loop(write):
    async def work(n):
        for i in range(MANY // AT_ONCE):
            await write(f"k{n}-{i}", VALUE)

    began = time.perf_counter()
    await asyncio.gather(*(work(n) for n in range(AT_ONCE)))
    return MANY / (time.perf_counter() - began)


async def both_from_loop(url, port):
    async with kvs.asyncio.connect(url) as client, redis.asyncio.Redis(
        port=port
    ) as other:
        return await from_loop(client.table("speed").put), await from_loop(other.set)


def main():
    url, port = sys.argv[1], int(sys.argv[2])
    client = kvs.connect(url)
    client.create_table("speed", if_absent=True)
    table = client.table("speed")
    table.put("k", VALUE)
    bare = http.client.HTTPConnection(url.partition("//")[2])

    def get():
        bare.request("GET", "/v1/tables/speed/items/k")
        bare.getresponse().read()

    print("one", microseconds(lambda: table.get("k")), microseconds(get))
    print("many", from_threads(table.put), from_threads(redis.Redis(port=port).set))
    print("loop", *asyncio.run(both_from_loop(url, port)))


main()
