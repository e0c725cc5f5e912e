# SPDX-License-Identifier: MIT
"""A database of kvs, and its peer: redis-server, or the Valkey that REDIS names."""
import pytest
from harness import WAL, redis_server


@pytest.fixture
def database(cluster):
    def new(**settings):
        c = cluster(1, WAL + "sync=os", transports=["resp"])
        c.servers[0].start()
        c.create("redis-0", **settings)
        return c.servers[0].redis()

    return new


@pytest.fixture
def peer(tmp_path):
    with redis_server(tmp_path) as (client, _):
        yield client
