# SPDX-License-Identifier: MIT
"""One server in unusual states: a damaged journal, little memory, competing backups, no metadata, a reader that pauses.

    edges.py SOURCE_DIR BUILD_DIR"""
import glob
import json
import os
import socket
import struct
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path[:0] = [os.path.join(sys.argv[1], "tests", name) for name in ("lib", "integration/grpc")]
import frames  # noqa: E402
import wire  # noqa: E402
from harness import Single, shortly  # noqa: E402

ITEMS = "/v1/tables/t/items/"


def with_table(partitions, *sets):
    server = Single(sys.argv[1:3], *sets)
    spec = {"name": "t", "partitions": partitions, "compression": "none"}
    wire.expect(server.ask("POST", "/v1/tables", json.dumps(spec), wire.JSON), 201)
    shortly("the table has leaders", lambda: server.ask("GET", "/v1/tables/t/items").status == 200)
    return server


def damaged_changes_are_gone():
    server = with_table(1, "plugins.persistence.wal.segment_size=1MiB")
    cursor = server.ask("GET", "/v1/tables/t/changes").json()["next"]
    wire.expect(server.ask("PUT", ITEMS + "first", "to be damaged"), 201)
    for i in range(8):  # more than a partition keeps in memory
        wire.expect(server.ask("PUT", f"{ITEMS}{i}", bytes(800_000)), 201)
    for name in glob.glob(os.path.join(server.work, "data", "journal", "0*")):
        with open(name, "r+b") as f:
            if (at := f.read().find(b"to be damaged")) >= 0:
                os.pwrite(f.fileno(), b"?", at)
    wire.expect(server.ask("GET", "/v1/tables/t/changes?after=" + cursor), 410, "*")
    server.stop()


def remembered_responses_leave_room():
    server = with_table(1, "plugins.service.storage.memory_limit=256KiB")
    c = server.connect()
    for i in range(6000):
        wire.check(c.ask("PUT", ITEMS + "one?acks=none", "x", [("Idempotency-Key", f"{i}")]).status < 300, f"put {i}")
    wire.expect(server.ask("GET", ITEMS + "none?wait=1500ms"), 404)  # the memory is measured once a second
    wire.expect(server.ask("PUT", ITEMS + "two", "x"), 201)
    server.stop()


def backups_at_once_end():
    server = with_table(64, "node.threads=2")
    with ThreadPoolExecutor(3) as pool:
        for _ in range(40):
            statuses = [a.status for a in pool.map(lambda _: server.ask("POST", "/v1/tables/t/backup"), range(3))]
            wire.check(200 in statuses and set(statuses) <= {200, 409, 429, 503}, f"backups got {statuses}")
    server.stop()


def event_source_is_told_to_retry():
    class Unready(Single):
        def ready(self):
            return True

    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        server = Unready(sys.argv[1:3], "plugins.transport.grpc.listen=127.0.0.1:0",
                         "plugins.service.storage.metadata=[127.0.0.1:%d]" % refusing.getsockname()[1],
                         config="storage")
        wire.expect(server.ask("GET", "/v1/tables/t/changes"), 503)
        answer = wire.expect(server.ask("GET", "/v1/tables/t/changes", None, [("Accept", "text/event-stream")]), 200)
        wire.check(answer.header("Content-Type").startswith("text/event-stream"), "the type", answer)
        wire.check(b"retry: " in answer.body and b"event: problem\n" in answer.body, "the event", answer)
        server.kill()


def grpc_reader_pauses():
    """Like a proxy, it opens its windows wide, so a PING waits behind data that it does not read."""
    server = with_table(1, *(f"plugins.transport.grpc.{s}" for s in (
        "listen=127.0.0.1:0", "keepalive_interval=200ms", "keepalive_timeout=1s")))
    for i in range(24):
        wire.expect(server.ask("PUT", f"{ITEMS}{i}", bytes(500_000)), 201)
    raw = frames.Connection(server.endpoints()["grpc"][0].split("://")[1], window=struct.unpack(">I", frames.ALL)[0])
    raw.send(frames.frame(frames.WINDOW, 0, 0, frames.ALL))
    raw.ask(b"/kvs.v1.Items/List", b"\x0a\x01t")
    size = len(raw.wait(frames.DATA)[1])
    wire.expect(server.ask("GET", ITEMS + "none?wait=3s"), 404)
    for kind, flags, _, payload in raw.frames():
        size += len(payload) if kind == frames.DATA else 0
        if kind == frames.HEADERS and flags & frames.END_STREAM:
            break
    wire.check(size > 24 * 500_000, f"the list ended after {size} bytes")
    raw.socket.close()
    server.stop()


damaged_changes_are_gone()
remembered_responses_leave_room()
backups_at_once_end()
event_source_is_told_to_retry()
grpc_reader_pauses()
