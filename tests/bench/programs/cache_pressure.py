# SPDX-License-Identifier: MIT
"""Writes into a full cache, over the Redis protocol: small values, then larger ones while one in forty of the former
stays popular, then values of 1 MB. Prints the refused writes, and how far resident memory has grown with the small
values, as a multiple of the limit.

    cache_pressure.py PORT DATABASE PID LIMIT_BYTES"""
import sys
import time

import redis

AT_ONCE = 500


def resident_bytes(pid: int) -> int:
    with open(f"/proc/{pid}/status", encoding="ascii") as status:
        return next(int(line.split()[1]) << 10 for line in status if line.startswith("VmRSS"))


def is_refused(client: "redis.Redis[bytes]", keys: list[str], size: int) -> bool:
    try:
        client.mset(dict.fromkeys(keys, b"x" * size))
    except redis.ResponseError:
        return True
    return False


def main(port: int, database: int, pid: int, limit: int) -> None:
    client = redis.Redis("127.0.0.1", port, database)
    idle, refused = resident_bytes(pid), 0
    popular: list[str] = []
    for size in (300, 900):
        count = limit * 3 // 2 // size
        for step, first in enumerate(range(0, count, AT_ONCE)):
            keys = [f"{size}:{i * 2654435761 % 2 ** 32}" for i in range(first, first + AT_ONCE)]
            refused += is_refused(client, keys, size)
            popular += keys[::40] if first < count // 2 else []
            if step % 25 == 0:
                client.mget(popular)
    time.sleep(10)
    grown = resident_bytes(pid) - idle
    refused += sum(is_refused(client, [f"{n}-{i}" for i in range(8)], 1000000) for n in range(100))
    print(refused, f"{grown / limit:.2f}")


main(*map(int, sys.argv[1:]))
