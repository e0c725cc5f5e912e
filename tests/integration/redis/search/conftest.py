# SPDX-License-Identifier: MIT
"""The search commands.

    test_queries.py  what each kind of query finds, its errors, and the page of the manual
    test_scores.py   scores, beside a model
    test_servers.py  a full server, eviction, backups, splits and failovers
    test_copy.py     kvsctl redis check, copy and verify

tests/unit/search compares generated queries with and without the index."""
import itertools

import pytest
from searching import SLOTS, cluster_of

NUMBERS = itertools.count(1)


@pytest.fixture(scope="session")
def server(source, build):
    with cluster_of(source, build, 1, "plugins.transport.resp.databases=1024") as c:
        yield c.servers[0]
        c.servers[0].stop()


@pytest.fixture(params=[{}, SLOTS], ids=["one", "slots"])
def r(server, request):
    """A client of a new database."""
    server.cluster.create(f"redis-{(number := next(NUMBERS))}", **request.param)
    client = server.redis()
    assert client("SELECT", number) == "OK"
    return client
