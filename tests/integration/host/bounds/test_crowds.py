# SPDX-License-Identifier: MIT
"""Crowds of small requests that need much memory, on a server that is two thirds full."""
import contextlib
import json
import os
import socket
from concurrent.futures import ThreadPoolExecutor
from random import Random

import pytest
from crowd import IS_MEASURED, peak_mib
from harness import WAIT_S, until
from streams import live_streams

LIMIT_MIB, DOCUMENT_COUNT = 128, 400
COMMIT = "/v1/transactions"


@pytest.fixture
def server(start):
    with start(1, LIMIT_MIB) as cluster:
        server = cluster.servers[0]
        for table in "documents", "other":
            cluster.create(table, partitions=8)
        for i in range(DOCUMENT_COUNT):
            document = {"state": 0, "text": os.urandom(100_000).hex()}
            server.must("PUT", f"/v1/tables/documents/items/d{i}", document)
        peak_mib(server)
        yield server
        assert peak_mib(server) < LIMIT_MIB * 4 / 3 + 12 or not IS_MEASURED
        reserved = "kvs_storage_request_bytes"
        until("all is released", lambda: server.metric(reserved) == 0)


def tries_of(server, count, request):
    """Each of so many callers repeats its request until it succeeds."""

    def insist(number):
        for tries in range(1, 100):
            status, answer = server.ask(*request(number))
            if status == 200:
                return tries
            assert status == 503 and answer["retryable"], answer
        pytest.fail("a caller starves")

    with ThreadPoolExecutor(count) as pool:
        return sum(pool.map(insist, range(count)))


def test_transactions_that_patch_large_items_stay_within_the_limit(server):
    def patches(number):
        keys = (f"d{10 * number + i}" for i in range(10))
        patch = dict(table="documents", op="patch", merge={"state": 1})
        return "POST", COMMIT, [patch | {"key": key} for key in keys]

    for _ in range(3):
        tries_of(server, DOCUMENT_COUNT // 10, patches)


def test_transactions_that_get_large_items_take_turns(server):
    def gets(number):
        chosen = Random(number).sample(range(DOCUMENT_COUNT), 30)
        job = dict(table="other", op="put", key=f"j{number}", json=1)
        more = [dict(table="documents", op="get", key=f"d{i}") for i in chosen]
        return "POST", COMMIT, [job, *more]

    assert tries_of(server, 100, gets) < 1000


def test_groups_stay_within_the_limit(server):
    for at in range(0, 30_000, 5000):
        puts = [
            dict(op="put", key=f"o{i}", json=dict(by=i % 999, a=i, b=2.5, c=1, d=3))
            for i in range(at, at + 5000)
        ]
        server.must("POST", "/v1/tables/other/batch", puts)
    sums = "/v1/tables/other/items?count=true&stats=$.a,$.b,$.c,$.d&group_by=$.by"
    tries_of(server, 100, lambda _: ("GET", sums))


def test_live_queries_over_grpc_stay_within_the_limit(server, stack):
    server.must("POST", "/v1/tables", {"name": "wide", "partitions": 256})
    server.must("PUT", "/v1/tables/wide/items/k", "x" * 50_000)
    # First pages that are still being read take room, too, so refused callers ask again.
    begun = [live_streams(stack, server, "wide", count) for count in (4000, 100, 100)]
    assert sum(begun) > 100, begun


def test_unread_live_queries_over_grpc_give_way(server, stack):
    live_streams(stack, server, "documents", 150, window=0)
    page = "/v1/tables/documents/items?max_bytes=4000000"
    until("a large page is served", lambda: server.ask("GET", page)[0] == 200)
    stack.close()


def test_viewers_that_do_not_read_stop_no_other_stream(start, stack):
    def stream(table):
        sock = stack.enter_context(socket.socket())
        sock.settimeout(WAIT_S)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
        sock.connect(("127.0.0.1", server.port))
        head = f"GET /v1/tables/{table}/live HTTP/1.1\r\nHost: 127.0.0.1\r\n"
        sock.sendall(head.encode() + b"Accept: text/event-stream\r\n\r\n")
        return sock

    def shows(key):
        server.must("PUT", f"/v1/tables/chat/items/{key}", 1)
        with contextlib.suppress(TimeoutError):
            return any(json.dumps(key).encode() in line for line in lines)

    with start(1, 0, "plugins.transport.rest.request_timeout=10m") as cluster:
        server = cluster.servers[0]
        for table in "documents", "chat":
            cluster.create(table, partitions=8)
        for i in range(40):
            server.must("PUT", f"/v1/tables/documents/items/d{i}", "x" * 500_000)
        lines = stream("chat").makefile("rb")
        assert shows("first")
        for viewer in [stream("documents") for _ in range(100)]:
            until("a page waits", lambda: b"xxx" in viewer.recv(4096, socket.MSG_PEEK))
        assert shows("second") and shows("third")
