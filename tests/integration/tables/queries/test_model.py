# SPDX-License-Identifier: MIT
"""Random pages and patches on one server, beside the model of desk.py."""
from random import Random

import pytest
from desk import INDEXES, Model, Table


@pytest.mark.parametrize(
    "loops, partitions, crowd", [(1, 1, 0), (8, 32, 0), (8, 8, 0.8)]
)
def test_pages_and_patches(cluster, loops, partitions, crowd):
    c = cluster(1, f"node.threads={loops}", "plugins.persistence.wal.sync=os")
    (server,) = c.servers
    server.start()
    c.create("desk", partitions=partitions, indexes=INDEXES)
    model = Model(Table(server), Random(partitions), 300, crowd)
    for _ in range(40):
        model.write()
        model.write()
        model.read()
    server.stop()
    server.start()
    server.must("GET", "/readyz")
    for _ in range(5):
        model.read()
