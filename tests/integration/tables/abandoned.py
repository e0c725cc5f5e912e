# SPDX-License-Identifier: MIT
"""Requests whose clients have left end and free their places, over REST and gRPC.

    abandoned.py SOURCE_DIR BUILD_DIR"""
import os
import re
import sys

sys.path[:0] = [os.path.join(sys.argv[1], "tests", name) for name in ("lib", "integration/grpc")]
import frames  # noqa: E402
import wire  # noqa: E402
from harness import Single, shortly  # noqa: E402

PLACES = 8
server = Single(sys.argv[1:3], f"plugins.service.storage.changes.waiting_max={PLACES}",
                "plugins.transport.grpc.listen=127.0.0.1:0", "node.threads=2")
wire.expect(server.ask("POST", "/v1/tables", '{"name":"t","partitions":4}', wire.JSON), 201)
shortly("the table has leaders", lambda: server.ask("GET", "/v1/tables/t/changes").status == 200)
now = server.ask("GET", "/v1/tables/t/changes").json()["next"]


def until_waiting(count):
    def waiting():
        return int(re.search(rb"^kvs_changes_waiting\S* (\d+)", server.ask("GET", "/metrics").body, re.M)[1])

    shortly(f"{count} requests wait", lambda: waiting() == count)


def fill(target, headers=()):
    connections = [server.connect() for _ in range(PLACES)]
    for c in connections:
        c.send(wire.request("GET", target, None, headers))
    until_waiting(PLACES)
    # On a busy machine, a wait can be over before it needs a place.
    shortly("no place is left", lambda: server.ask("GET", "/v1/tables/t/items/flag?wait=1s").status == 429)
    return connections


def rest_clients_leave():
    for target, headers in (("/v1/tables/t/items/flag?wait=5m", ()),
                            (f"/v1/tables/t/changes?wait=5m&after={now}", ()),
                            (f"/v1/tables/t/changes?after={now}", [("Accept", "text/event-stream")])):
        for leave in (wire.Connection.vanish, wire.Connection.close):
            for c in fill(target, headers):
                leave(c)
            until_waiting(0)


def grpc_clients_leave():
    target = server.endpoints()["grpc"][0].split("://")[1]
    get = b"\x0a\x01t" + b"\x12\x04flag" + b"\x3a\x025m"  # table, key and wait
    raw = frames.Connection(target)
    streams = [raw.ask(b"/kvs.v1.Items/Get", get) for _ in range(PLACES)]
    until_waiting(PLACES)
    for stream in streams[:3]:
        raw.send(frames.frame(frames.RST, 0, stream, frames.CANCEL))
    until_waiting(PLACES - 3)
    raw.socket.close()
    until_waiting(0)


def client_that_only_stops_sending_is_answered():
    c = server.connect()
    c.send(wire.request("GET", "/v1/tables/t/items/late?wait=5m"))
    c.half_close()
    until_waiting(1)
    wire.expect(server.ask("GET", "/v1/tables/t/items/other?wait=3s"), 404)  # time to mistake it for gone
    wire.expect(server.ask("PUT", "/v1/tables/t/items/late", "here"), 201)
    wire.check(wire.expect(c.answer(), 200).body == b"here", "the value")


rest_clients_leave()
grpc_clients_leave()
client_that_only_stops_sending_is_answered()
server.stop()
