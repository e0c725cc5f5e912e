# SPDX-License-Identifier: MIT
"""A server with the Redis protocol, whose limits on time a busy machine does not reach."""
import pytest
from harness import Cluster

PATIENT = (
    "plugins.procedure.redis={commands: {timeout: 1m}, scripts: {timeout: 1m}}",
    "plugins.transport.resp.retry_timeout=1m",
)


@pytest.fixture
def start(source, build):
    clusters = []

    def cluster_of(*settings, count=1, transports=("resp",)):
        c = Cluster(
            count,
            "node.threads=2",
            "plugins.persistence.wal.sync=os",
            *PATIENT,
            *settings,
            version=(source, build),
            transports=transports,
        )
        clusters.append(c.__enter__())
        return c

    yield cluster_of
    for c in clusters:
        c.__exit__(None)
