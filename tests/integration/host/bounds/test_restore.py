# SPDX-License-Identifier: MIT
"""A restore keeps no more memory than it has reserved."""
import socket
import urllib.request

from crowd import MIB, http
from harness import WAIT_S, until


def test_room_of_a_long_line_is_freed(start):
    with start(1, 512, transports=()) as cluster:
        server = cluster.servers[0]
        cluster.create("t", partitions=1, max_value_bytes=16 * MIB)
        server.must("PUT", "/v1/tables/t/items/a", "x" * 15 * MIB)
        for i in range(40):
            server.must("PUT", f"/v1/tables/t/items/b{i}", "x" * 100_000)
        with urllib.request.urlopen(server.url + "/v1/tables/t/backup", b"") as page:
            head, body = http(
                "POST", "/v1/restore?table=copy", page.read(), "text/plain"
            )
        assert body.index(b'"a"') < body.index(b'"b0"')
        stored = server.metric("kvs_storage_memory_bytes")

        def is_past_the_long_line():
            return (
                server.metric("kvs_storage_memory_bytes") > stored + 16 * MIB
                and server.metric("kvs_storage_request_bytes") < 15 * MIB
            )

        with socket.create_connection(("127.0.0.1", server.port), WAIT_S) as sock:
            sock.sendall(head + body[:-100])
            until("the long line is written", is_past_the_long_line)
            assert server.metric("kvs_memory_bytes", '"storage.restore"') < 15 * MIB
            sock.sendall(body[-100:])
            assert sock.makefile("rb").readline().split()[1] == b"201"
