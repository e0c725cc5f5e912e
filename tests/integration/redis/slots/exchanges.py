# SPDX-License-Identifier: MIT
"""While two databases with slots exchange their names, no command sees a mixture of the two."""
import os
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.dirname(__file__)))
from world import Error, Server, check, tags

KEYS = tags(8)


def read() -> None:
    client = server.client()
    while not has_ended.is_set():
        reply = client("MGET", *KEYS)
        if not isinstance(reply, Error) and len(set(reply)) > 1:
            mixtures.append(reply)


server = Server()
for database in 0, 1:
    server.create(f"redis-{database}", partitions=len(KEYS), slots="on")
    server.client().pipeline([["SELECT", database], *(["SET", key, database] for key in KEYS)])
has_ended, mixtures = threading.Event(), []
readers = [threading.Thread(target=read, daemon=True) for _ in range(4)]
for reader in readers:
    reader.start()
for _ in range(100):
    server.send("POST", "/v1/tables/redis-1/rename", {"name": "redis-0", "keep_as": "redis-1"})
has_ended.set()
for reader in readers:
    reader.join()
check(not mixtures, f"{len(mixtures)} replies of MGET are from both databases, such as {mixtures[:1]}")
server.stop()
