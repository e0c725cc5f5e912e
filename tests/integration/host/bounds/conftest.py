# SPDX-License-Identifier: MIT
from contextlib import ExitStack

import pytest
from harness import Cluster


@pytest.fixture(scope="module")
def start(source, build):
    """Makes a cluster whose servers have this memory limit, or with 0 none."""

    def new(count, limit_mib, *settings, transports=("resp", "grpc")):
        limit = f"plugins.service.storage.memory_limit={limit_mib}MiB"
        return Cluster(
            count,
            "node.threads=2",
            limit,
            *settings,
            version=(source, build),
            transports=transports,
        )

    return new


@pytest.fixture
def stack():
    with ExitStack() as opened:
        yield opened
