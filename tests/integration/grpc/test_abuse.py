# SPDX-License-Identifier: MIT
"""Broken, slow and hostile clients, frame by frame. The server must respond or close the
connection, use little memory for them, and serve other clients."""
import os
import re
import resource
import struct

import pytest
from frames import (
    ALL,
    CANCEL,
    CONTINUATION,
    DATA,
    END_HEADERS,
    END_STREAM,
    GOAWAY,
    HEADERS,
    PING,
    PREFACE,
    REFUSED,
    RST,
    SETTINGS,
    WINDOW,
    frame,
    head,
    header,
    message,
)
from harness import shortly


def alive(c):
    assert c.unary("grpc.health.v1.Health/Check").status == 1


def metric(c, name):
    text = c.unary("kvs.v1.Peer/Call", method="host.metrics").body.decode()
    return int(re.search(f"^{re.escape(name)} (\\d+)", text, re.M)[1])


def gets(c):
    """The number of calls of items.get that the service has answered."""
    return metric(c, 'kvs_requests_total{method="items.get",status="2xx"}')


@pytest.fixture
def table(c):
    c.unary(
        "kvs.v1.Tables/Create",
        spec=dict(name="large", partitions=1, max_value_bytes="16MiB"),
    )
    c.unary("kvs.v1.Items/Put", table="large", key=b"few", value=b"v")
    c.unary("kvs.v1.Items/Get", table="large", key=b"few")  # creates its metric


@pytest.fixture
def large_item(c, table):
    c.unary("kvs.v1.Items/Put", table="large", key=b"k", value=b"v" * (16 << 20))


def test_not_http2(server, c):
    for start in (
        b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
        b"\0" * 100,
        PREFACE[:-2] + b"xx",
        PREFACE + frame(DATA, 0, 1, b"x"),
        PREFACE + b"\xff" * 100,
    ):
        raw = server.raw(preface=b"")
        raw.send(start)
        raw.ended()
    alive(c)


def test_broken_frames(server, c):
    for bad in (
        frame(HEADERS, END_HEADERS, 1, b"\xff" * 50),
        frame(HEADERS, END_HEADERS, 2, b"\0"),
        frame(DATA, 0, 0, b"x"),
        frame(SETTINGS, 0, 0, b"x"),
        frame(PING, 0, 0, b"x"),
        frame(WINDOW, 0, 0, b"\0\0\0\0"),
        frame(CONTINUATION, 0, 1, b""),
        frame(HEADERS, 0, 1, b"") + frame(PING, 0, 0, b"12345678"),
    ):
        raw = server.raw()
        raw.send(bad)
        frames = raw.ended()
        assert any(kind == GOAWAY for kind, *_ in frames), (bad, frames)
    alive(c)


def test_not_grpc(server):
    raw = server.raw()
    raw.send(
        frame(
            HEADERS,
            END_HEADERS | END_STREAM,
            1,
            b"".join(
                header(n, v)
                for n, v in [
                    (b":method", b"GET"),
                    (b":scheme", b"http"),
                    (b":path", b"/"),
                    (b":authority", b"x"),
                ]
            ),
        )
    )
    raw.wait(HEADERS, 1)
    raw.stream = 1
    stream = raw.ask(
        b"/kvs.v1.Items/Get", b"", more=[(b"x-" + b"y" * 10, b"z" * 3000)] * 8
    )
    raw.wait(RST, stream)  # more than 16 KiB of headers
    stream = raw.ask(b"/grpc.health.v1.Health/Check", b"")
    raw.wait(HEADERS, stream)
    raw.socket.close()


def test_half_messages(server):
    """Requests that end too early or continue too long."""
    raw = server.raw()
    for body, flags in (
        (b"", END_STREAM),
        (b"\0\0\0\0\5ab", END_STREAM),
        (message(b"a") * 2, END_STREAM),
        (b"\0\xff\xff\xff\xff", 0),
    ):
        raw.stream += 2
        raw.send(
            frame(HEADERS, END_HEADERS, raw.stream, head(b"/kvs.v1.Items/Get"))
            + frame(DATA, flags, raw.stream, body)
        )
        flags, _ = raw.wait(HEADERS, raw.stream)
        assert flags & END_STREAM
    raw.socket.close()


def test_floods(server, c):
    """Requests that are reset immediately, and endless PINGs and SETTINGS."""
    raw = server.raw()
    try:
        for _ in range(100):
            burst = b""
            for _ in range(200):
                raw.stream += 2
                burst += frame(
                    HEADERS, END_HEADERS, raw.stream, head(b"/kvs.v1.Items/List")
                )
                burst += frame(RST, 0, raw.stream, CANCEL)
            raw.send(burst)
        for _ in range(20):
            raw.send(
                frame(PING, 0, 0, b"12345678") * 5000 + frame(SETTINGS, 0, 0) * 2000
            )
    except (ConnectionResetError, BrokenPipeError):
        pass
    raw.socket.close()
    alive(c)


def test_heads_without_end(server):
    """Endless CONTINUATION frames, and a header of 4 KB that is referenced 12000 times."""
    raw = server.raw()
    try:
        raw.send(frame(HEADERS, 0, 1, head(b"/kvs.v1.Items/Get")))
        for _ in range(1000):
            raw.send(frame(CONTINUATION, 0, 1, header(b"x", b"y" * 1000)))
    except (ConnectionResetError, BrokenPipeError):
        pass
    raw.ended()
    raw = server.raw()
    raw.send(
        frame(
            HEADERS,
            END_HEADERS,
            1,
            head(b"/kvs.v1.Items/Get")
            + b"\x40"
            + header(b"x", b"y" * 4000)[1:]
            + b"\xbe" * 12000,
        )
    )
    assert raw.wait(RST, 1)
    raw.stream = 1
    raw.wait(HEADERS, raw.ask(b"/grpc.health.v1.Health/Check", b""))
    raw.socket.close()


def test_too_many_streams(server):
    """Streams beyond streams_max are refused if the client may not know the limit yet.
    Otherwise the connection is closed."""
    opened = b"".join(
        frame(HEADERS, END_HEADERS, 2 * i + 1, head(b"/kvs.v1.Items/Get"))
        for i in range(1200)
    )
    raw = server.raw()
    raw.send(opened)
    refused = [raw.wait(RST)[1] for _ in range(200)]
    assert refused == [REFUSED] * 200, refused
    raw.send(b"".join(frame(RST, 0, 2 * i + 1, CANCEL) for i in range(1000)))
    raw.stream = 2 * 1200 - 1
    raw.wait(HEADERS, raw.ask(b"/grpc.health.v1.Health/Check", b""))
    raw.socket.close()
    raw = server.raw()
    raw.wait(SETTINGS)
    raw.send(frame(SETTINGS, 1, 0) + opened)
    raw.wait(GOAWAY)
    raw.ended()


def test_rapid_resets(server, c):
    """Requests that are reset while the service works on them: by the client (CVE-2023-44487),
    or by the server after an invalid window update. Resets must not increase the number of
    requests in progress."""
    version = c.unary("kvs.v1.Cluster/Get").map_version
    watch = c.request("kvs.v1.Cluster/Watch", dict(after=version)).SerializeToString()
    raw = server.raw()
    for i in range(3000):
        stream = raw.ask(
            b"/kvs.v1.Cluster/Watch", watch, more=[(b"grpc-timeout", b"9S")]
        )
        raw.send(
            frame(RST, 0, stream, CANCEL)
            if i % 2
            else frame(WINDOW, 0, stream, b"\x7f\xff\xff\xff")
        )
    raw.send(frame(PING, 0, 0, b"12345678"))
    raw.wait(PING)
    under_way = metric(c, "kvs_requests_in_flight")
    assert under_way < 1100, under_way
    raw.socket.close()
    alive(c)


def test_resets_free_what_was_held(server):
    """A connection may have 160 MiB of incomplete requests. After they are reset, there is room
    again."""
    part = frame(DATA, 0, 0, bytes(16000))
    raw = server.raw()
    for _ in range(2):
        for _ in range(9):
            raw.stream += 2
            data = part[:5] + struct.pack(">I", raw.stream) + part[9:]
            raw.send(
                frame(HEADERS, END_HEADERS, raw.stream, head(b"/kvs.v1.Items/Put"))
                + frame(DATA, 0, raw.stream, b"\0" + struct.pack(">I", 16 << 20))
                + data * 1000
            )
        raw.send(
            b"".join(frame(RST, 0, raw.stream - 2 * i, CANCEL) for i in range(9))
            + frame(PING, 0, 0, b"12345678")
        )
        for kind, *_ in raw.frames():
            assert kind != HEADERS, "a request was refused"
            if kind == PING:
                break
    raw.socket.close()


@pytest.mark.usefixtures("large_item")
def test_answers_not_taken(server, c):
    """A client requests many values of 16 MiB but does not read them. The server keeps some,
    and then sends no more requests to its service, or drops the responses of requests that
    arrived together. The connection stays open, other clients are served, and all requests are
    answered when the client reads."""
    get = c.request(
        "kvs.v1.Items/Get", dict(table="large", key=b"k")
    ).SerializeToString()
    before = gets(c)
    raw = server.raw(window=0)
    for _ in range(30):
        raw.ask(b"/kvs.v1.Items/Get", get)
    raw.send(frame(PING, 0, 0, b"12345678"))
    raw.wait(PING)
    alive(c)
    served = gets(c) - before
    dropped = 30 - take_all(raw, 30) // (16 << 20)
    assert served - dropped <= 20, (served, dropped)  # four times message_size_max


def take_all(raw, count):
    """Opens the window, so that all streams end. Returns the number of bytes in their messages."""
    raw.send(
        frame(SETTINGS, 0, 0, struct.pack(">HI", 4, 64 << 20))
        + frame(WINDOW, 0, 0, ALL)
    )
    done = took = 0
    for kind, flags, _, payload in raw.frames():
        took += len(payload) if kind == DATA else 0
        done += kind == HEADERS and flags & END_STREAM
        if done == count:
            break
    assert done == count, done
    raw.socket.close()
    return took


@pytest.mark.usefixtures("large_item")
def test_lists_not_taken(server, c):
    """Lists that the client does not read are suspended, so that other requests on the
    connection are served. They complete when the client reads."""
    few = c.request(
        "kvs.v1.Items/Get", dict(table="large", key=b"few")
    ).SerializeToString()
    everything = c.request("kvs.v1.Items/List", dict(table="large")).SerializeToString()
    took = {}

    def take_until(enough):
        while not enough():
            kind, _, stream, payload = next(frames)
            took[stream] = took.get(stream, 0) + (len(payload) if kind == DATA else 0)

    raw = server.raw()
    frames = raw.frames()
    raw.send(frame(WINDOW, 0, 0, ALL))
    for _ in range(8):
        raw.ask(b"/kvs.v1.Items/List", everything)
    take_until(lambda: list(took.values()).count(65535) == 2)
    small = raw.ask(b"/kvs.v1.Items/Get", few)
    take_until(lambda: took.get(small))
    assert len(took) < 6  # stream 0, the small request, and the lists that have begun
    assert take_all(raw, 9) + sum(took.values()) > 8 * (16 << 20), took


def test_descriptions_not_taken(server, c):
    """A client that requests descriptions on many streams but does not read them is limited."""
    ask = message(
        c.request(
            "grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
            dict(file_by_filename="kvs/v1/items.proto"),
        ).SerializeToString()
    )
    raw = server.raw(window=0)
    for _ in range(500):
        raw.stream += 2
        raw.send(
            frame(
                HEADERS,
                END_HEADERS,
                raw.stream,
                head(b"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"),
            )
            + frame(DATA, 0, raw.stream, 100 * ask)
        )
    raw.send(frame(PING, 0, 0, b"12345678"))
    raw.wait(PING)
    # 64 MiB of responses, in buffers that double when they grow
    held = metric(c, 'kvs_memory_bytes{tag="transport.grpc"}')
    assert held < 192 << 20
    raw.socket.close()
    alive(c)


def test_descriptions_at_once(server, c):
    """Requests that arrive together have a response each."""
    path = "grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
    ask = message(c.request(path, dict(list_services="")).SerializeToString())
    raw = server.raw()
    raw.send(
        frame(HEADERS, END_HEADERS, 1, head(b"/" + path.encode()))
        + frame(DATA, END_STREAM, 1, 5 * ask)
    )
    taken = b""
    for kind, flags, stream, payload in raw.frames():
        taken += payload if kind == DATA else b""
        if stream == 1 and flags & END_STREAM:
            break
    sizes = []
    while taken:
        sizes.append(struct.unpack(">I", taken[1:5])[0])
        taken = taken[5 + sizes[-1] :]
    assert len(sizes) == 5, sizes
    raw.socket.close()


@pytest.mark.usefixtures("table")
def test_pipeline_in_pieces(server, c):
    """The reply to a call is sent while a part of the next one is already there."""
    path = "kvs.v1.Items/Pipeline"
    put = dict(table="large", key=b"few", value=b"v")
    one, two = (
        message(c.request(path, dict(id=i, put=put)).SerializeToString())
        for i in (1, 2)
    )
    raw = server.raw()
    raw.send(
        frame(HEADERS, END_HEADERS, 1, head(b"/" + path.encode()))
        + frame(DATA, 0, 1, one + two[:9])
    )
    raw.wait(DATA, 1)
    raw.send(frame(DATA, END_STREAM, 1, two[9:]))
    raw.wait(DATA, 1)
    raw.socket.close()


@pytest.mark.usefixtures("table")
def test_pipeline_not_taken(server, c):
    """A client cancels a pipeline without having read its replies, while some of its calls
    still wait for that. The other calls of the connection are served."""
    path = "kvs.v1.Items/Pipeline"
    key = dict(table="large", key=b"some")
    c.unary("kvs.v1.Items/Put", value=b"v" * 60000, **key)
    get = message(c.request(path, dict(id=1, get=key)).SerializeToString())
    begin = frame(HEADERS, END_HEADERS, 1, head(b"/" + path.encode()))

    def fill():
        """Requests 96 MB in steps, since a connection may have 1000 calls in progress."""
        raw = server.raw(window=0)
        raw.stream = 3
        raw.send(begin)
        for i in range(4):
            before = gets(c)
            raw.send(frame(DATA, 0, 1, 400 * get))
            shortly("they are served", lambda: i >= 2 or gets(c) >= before + 400)
        raw.send(frame(PING, 0, 0, b"12345678"))
        raw.wait(PING)
        return raw

    raw = fill()
    raw.send(frame(RST, 0, 1, CANCEL))
    raw.wait(
        HEADERS,
        raw.ask(
            b"/kvs.v1.Items/Get", c.request("kvs.v1.Items/Get", key).SerializeToString()
        ),
    )
    raw.socket.close()
    raw = fill()
    raw.send(
        frame(HEADERS, END_HEADERS, 3, head(b"/" + path.encode()))
        + frame(DATA, 0, 3, get)
        + frame(RST, 0, 3, CANCEL)
    )
    raw.socket.close()
    alive(c)


@pytest.mark.usefixtures("table")
def test_no_descriptors_left(server, c):
    """Without free file descriptors, new connections are refused, and open ones work."""
    pid = server.process.pid
    limit = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    used = len(os.listdir(f"/proc/{pid}/fd"))
    alive(c)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (used + 10, limit[1]))
    many = [server.raw() for _ in range(40)]
    alive(c)
    c.unary("kvs.v1.Items/Put", table="large", key=b"few", value=b"v")
    for raw in many:
        raw.socket.close()
    resource.prlimit(pid, resource.RLIMIT_NOFILE, limit)
    last = server.raw()
    last.send(frame(PING, 0, 0, b"12345678"))
    last.wait(PING)
    last.socket.close()
