# SPDX-License-Identifier: MIT
"""A server that keeps refusing new clients is not healthy."""
import resource
import socket
from contextlib import ExitStack

from asking import healthy, lines
from harness import RAFT, until

LIMIT = 60


def connect(port):
    return socket.create_connection(("127.0.0.1", port))


def refusals(server):
    return " ".join(r["text"] for r in lines(server, "reasons", "clients_refused"))


def test_each_transport_at_its_limit(cluster):
    c = cluster(3, RAFT + "election_timeout=3s", transports=("grpc", "resp"))
    for s in c.servers:
        s.start(*(f"plugins.transport.{t}.connections_max={LIMIT}" for t in s.ports))
    healthy(s)
    leader = until("a leader", lambda: s.must("GET", "/v1/quorum")["leader"])
    full, asked = (s for s in c.servers if s.name != leader)

    def all_are_named():
        for port in full.ports.values():
            leaked.enter_context(connect(port))
        text = refusals(asked)
        return all(f".{name}.connections_max" in text for name in full.ports)

    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with ExitStack() as leaked:
        for port in [*full.ports.values()] * LIMIT:
            leaked.enter_context(connect(port))
        until("the status names all transports", all_are_named)
    healthy(asked)
