# SPDX-License-Identifier: MIT
"""Each test finds a server without tables, which must still serve afterwards."""
from functools import cached_property

import frames
import pytest
from harness import Single

SETTINGS = (
    "plugins.transport.grpc.listen=127.0.0.1:0",
    "plugins.transport.grpc.keepalive_interval=1h",  # no PING keeps a connection alive
    "plugins.procedure.transfer={}",
)


class Server(Single):
    def target(self):
        return self.endpoints()["grpc"][0].split("://")[1]

    def client(self, **how):
        from client import Client

        descriptors = f"{self.build}/plugins/transport/grpc/descriptors.bin"
        return Client(self.target(), descriptors, **how)

    @cached_property
    def kept_client(self):
        return self.client()

    def raw(self, **how):
        return frames.Connection(self.target(), **how)


@pytest.fixture(scope="session")
def started():
    pytest.importorskip("client", reason="needs python3-grpcio and python3-protobuf")
    yield []
    for one in list(Server.running):
        one.stop()


@pytest.fixture
def server(started, source, build):
    """A start is costly with a sanitizer, so it is new only if a test has ended it."""
    if not started or not started[-1].runs():
        started.append(Server((source, build), *SETTINGS))
    yield (one := started[-1])
    one.show_log()
    if one in Server.running:
        for table in one.kept_client.unary("kvs.v1.Tables/List").tables:
            one.kept_client.unary("kvs.v1.Tables/Drop", table=table.name)


@pytest.fixture
def c(server):
    return server.kept_client
