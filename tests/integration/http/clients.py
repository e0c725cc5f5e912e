# SPDX-License-Identifier: MIT
"""Clients that are slow, half-closed, disconnected, or too many; and their requests when the server stops.

    clients.py SOURCE_DIR BUILD_DIR [HOLD_SYNC]

HOLD_SYNC is the library built from tests/lib/hold_sync.c. Without it the test of a hanging disk is skipped."""
import atexit
import os
import re
import select
import shutil
import signal
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
from harness import Single, shortly
from wire import check, expect, request

ITEM = "/v1/tables/t/items/k"
LARGE = "/v1/tables/t/items/large"
JSON = [("Content-Type", "application/json")]
REST = "plugins.transport.rest."
SIZE = 16 << 20


def settled(server):
    """The version of the map after the server's start, when it no longer changes."""
    version = expect(server.ask("GET", "/v1/metadata"), 200).json()["version"]
    while server.ask("GET", f"/v1/metadata?after={version}&wait=500ms").status != 304:
        version = expect(server.ask("GET", "/v1/metadata"), 200).json()["version"]
    return version


def serve(*sets, env=None):
    server = Single(sys.argv[1:3], *sets, env=env)
    spec = '{"name":"t","partitions":4,"max_value_bytes":16777216}'
    expect(server.ask("POST", "/v1/tables", spec, JSON), 201)
    return server


def metric(server, name):
    text = expect(server.ask("GET", "/metrics"), 200).body.decode()
    return int(re.search(rf"^{name} (\d+)$", text, re.M).group(1))


def alone(server):
    """Waits until all other connections are closed."""
    shortly("other connections are closed", lambda: metric(server, "kvs_rest_connections") == 1)


def counter_of_requests(server):
    """Returns a function that counts the requests in progress, without those that the server itself always has."""
    own = min(metric(server, "kvs_requests_in_flight") for _ in range(20))
    return lambda: metric(server, "kvs_requests_in_flight") - own


def has_input(c):
    return bool(select.select([c.sock], [], [], 0)[0])


def slow(server):
    """A request that is not complete after request_timeout is cut off, even if bytes keep arriving."""
    line = b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n"
    body = request("PUT", ITEM, headers=[("Content-Length", 10)]) + b"12345"
    chunks = (f"PUT {ITEM} HTTP/1.1\r\n".encode() +
              b"Host: localhost\r\nTransfer-Encoding: chunked\r\n\r\n5\r\n123")
    silent = [server.connect() for _ in range(5)]
    for c, text in zip(silent, (line, line + b"X: y", body, chunks, chunks + b"45\r\n")):
        c.send(text)
    for c in silent:
        check(c.ends(), f"{c.asked}: the request got a response")
    for text, drip in ((line, b"X: y\r\n"), (chunks + b"45\r\n", b"1\r\nx\r\n")):
        c = server.connect()
        c.send(text)
        try:
            while True:
                c.send(drip)
                time.sleep(0.02)
        except (BrokenPipeError, ConnectionResetError):
            pass
    expect(server.ask("GET", ITEM), 404, "not_found")


def resting(server):
    """Idle connections are closed, whether they have sent a request or not."""
    never, partly, once = server.connect(), server.connect(), server.connect()
    partly.send(b"GET /heal")
    expect(once.ask("GET", "/healthz"), 200)
    for c in (never, partly, once):
        check(c.ends(), "an idle connection got a response")


def patient(server):
    """A long poll does not count as a slow request."""
    version = settled(server)
    expect(server.ask("GET", f"/v1/metadata?after={version}&wait=3s"), 304)


def long_polls(server):
    """Requests before, during and after a long poll are answered in order on one connection."""
    version = settled(server)
    ping = request("GET", "/healthz")

    def poll(ms, verb="GET", after=version, headers=()):
        return request(verb, f"/v1/metadata?after={after}&wait={ms}ms", headers=headers)

    c = server.connect()
    for i in range(30):
        c.send(poll(i % 3 * 10) + (ping if i % 2 else b""))  # the next request is in the same packet, or comes later
        expect(c.answer(), 304, closing=False)
        c.send(b"" if i % 2 else ping)
        expect(c.answer(), 200, closing=False)
    in_progress, ms, was_waiting = counter_of_requests(server), 300, False
    while not was_waiting:  # on a busy machine, the poll may end before the next requests are sent
        check(ms < 60000, "no long poll was seen to wait")
        c.send(poll(ms))
        shortly("the long poll waits", lambda: in_progress() >= 1 or has_input(c))
        c.send(ping + poll(1) + ping)
        ms, was_waiting = ms * 2, not has_input(c)
        for status in (304, 200, 304, 200):
            expect(c.answer(), status, closing=False)
    c.send(poll(20, headers=[("Connection", "close")]))
    expect(c.answer(), 304, closing=True)
    check(c.ends(), "the connection stays open after Connection: close")
    for old in (poll(20).replace(b"HTTP/1.1", b"HTTP/1.0"), poll(20)):
        c = server.connect()
        c.send(old)
        c.half_close()
        expect(c.answer(), 304)
        check(c.ends(), "a half-closed connection stays open")
    waiting = [server.connect() for _ in range(40)]
    for i, c in enumerate(waiting):
        c.send(poll(60000, "HEAD" if i % 4 == 3 else "GET", headers=[("X-Long", "x" * 99 * i)]))
    shortly("the long polls wait", lambda: in_progress() >= len(waiting))
    shortly("each long poll is counted as a connection", lambda: metric(server, "kvs_rest_connections") == 41)
    for c in waiting[:10]:
        c.vanish()
    expect(server.ask("POST", "/v1/tables", '{"name":"more","partitions":1}', JSON), 201)
    for i, c in enumerate(waiting):
        if i >= 10:
            answer = expect(c.answer(head=i % 4 == 3), 200, headers=["ETag", "Content-Length"], closing=False)
            check(i % 4 == 3 or b'"more"' in answer.body, "the map has no new table", answer)
            expect(c.ask("GET", "/healthz"), 200)
            c.close()
    alone(server)


def large_answer():
    """A large response to a long poll, for a client that reads slowly and one that does not read."""
    files = tempfile.mkdtemp(prefix="kvs-files-")
    atexit.register(shutil.rmtree, files, ignore_errors=True)

    def put(size):
        with open(files + "/application.yml", "w", encoding="ascii") as f:
            f.write(f"a: {'x' * size}\n")

    put(1)
    server = Single(sys.argv[1:3], f"plugins.service.config.repository={files}", REST + "request_timeout=5s",
                    "plugins.service.config.backend=directory", config="config")
    version = expect(server.ask("GET", "/v1/config/a/b"), 200).json()["version"]
    in_progress = counter_of_requests(server)
    clients = [server.connect(recv_buffer=4096) for _ in range(3)]
    for c in clients:
        c.send(request("GET", f"/v1/config/a/b?after={version}&wait=60s") + b"")
    shortly("the long polls wait", lambda: in_progress() >= len(clients))
    put(4000000)
    expect(server.ask("POST", "/v1/config/refresh"), 200)
    shortly("the response begins", lambda: has_input(clients[0]))
    check(len(expect(clients[0].answer(), 200).json()["config"]["a"]) == 4000000, "a part of the value is missing")
    expect(clients[0].ask("GET", "/healthz"), 200)
    shortly("the client that does not read is cut off", lambda: metric(server, "kvs_rest_connections") == 2)
    server.stop()


def slow_readers(server):
    """A client that does not read is cut off, but not one that reads slowly."""
    expect(server.ask("PUT", LARGE, b"x" * SIZE), 201)
    moving = server.connect(recv_buffer=1 << 18)
    moving.send(request("GET", LARGE))
    stuck = server.connect(recv_buffer=4096)
    stuck.send(request("GET", LARGE) * 4)
    got = 0
    while True:
        time.sleep(0.08)
        data = moving.sock.recv(1 << 17)
        got += len(data)
        if got >= SIZE:
            break
        check(data, f"a client that reads slowly was cut off after {got} bytes")
    moving.close()
    alone(server)
    while stuck.more():
        pass
    check(len(stuck.rest) < 2 * SIZE, "a client that does not read got all responses")


def half_closed(server):
    """A half-closed client gets all its responses, then the server closes the connection."""
    others = [server.connect() for _ in range(8)]
    for c in others:
        expect(c.ask("GET", "/healthz"), 200)
    for i in range(60):
        c = server.connect()
        c.send(request("PUT", ITEM, f"v{i}"))
        c.half_close()
        expect(c.answer(), 201 if i == 0 else 204)
        others.append(c)
    for i in range(20):
        c = server.connect()
        c.send(request("PUT", ITEM, "a") + request("GET", ITEM) + request("PUT", ITEM, "b") +
               request("GET", ITEM))
        c.half_close()
        expect(c.answer(), 204)
        check(expect(c.answer(), 200).body == b"a", "the first value")
        expect(c.answer(), 204)
        check(expect(c.answer(), 200).body == b"b", "the second value")
        others.append(c)
    c = server.connect()
    c.send(request("GET", ITEM))
    c.half_close()
    expect(c.answer(), 200)
    others.append(c)
    version = settled(server)
    c = server.connect()
    c.send(request("GET", f"/v1/metadata?after={version}&wait=1s"))
    c.half_close()
    expect(c.answer(), 304)
    for text in (b"GET /hea", request("PUT", ITEM, headers=[("Content-Length", 9)]) + b"12"):
        c = server.connect()
        c.send(text)
        c.half_close()
        check(c.ends(), "an incomplete request got a response")
    for c in others[:8]:
        expect(c.ask("GET", "/healthz"), 200)
        c.close()
    for c in others[8:]:
        check(c.ends(), "a connection stays half open")


def given_up(server):
    """Of the clients that a stopped server finds, it serves only those that may still be waiting."""
    server.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, server.process.pid, os.WSTOPPED)
    impatient, finished = server.connect(), server.connect()
    impatient.send(request("PUT", ITEM + "-impatient", "v"))
    finished.send(request("PUT", ITEM + "-finished", "v"))
    finished.half_close()
    time.sleep(0.5)
    impatient.close()
    server.process.send_signal(signal.SIGCONT)
    expect(finished.answer(), 201)
    expect(server.ask("PUT", ITEM + "-impatient", "v"), 201)


def vanishing(server):
    """Clients that disconnect at any time: before, during and after their request."""
    version = settled(server)
    texts = (b"", b"GET /he", request("PUT", ITEM, "gone"), request("PUT", ITEM, "gone")[:-2],
             request("GET", f"/v1/metadata?after={version}&wait=300ms"), request("GET", LARGE) * 3,
             request("PUT", ITEM, "x" * 100000) * 5)
    for _ in range(10):
        for text in texts:
            c = server.connect()
            c.send(text)
            c.vanish()
    alone(server)
    expect(server.ask("PUT", ITEM, "still here"), 204)
    check(expect(server.ask("GET", ITEM), 200).body == b"still here", "the value is from a disconnected client")


def many_waiting(server):
    """Hundreds of long polls are all notified of a change, and do not delay other requests."""
    version = settled(server)
    polls = [server.connect() for _ in range(400)]
    for c in polls:
        c.send(request("GET", f"/v1/metadata?after={version}&wait=5m"))
    c = server.connect()
    for i in range(20):
        expect(c.ask("PUT", ITEM, f"{i}"), 204)
        expect(c.ask("GET", ITEM), 200)
    expect(c.ask("POST", "/v1/tables", '{"name":"news"}', JSON), 201)
    for c in polls:
        check(expect(c.answer(), 200).json()["version"] > version, "an old map")
        c.close()


def too_many():
    server = serve(REST + "connections_max=8")
    alone(server)
    held = []
    while len(held) < 8:
        c = server.connect()
        try:
            if c.ask("GET", "/healthz") is not None:
                held.append(c)
        except (BrokenPipeError, ConnectionResetError):
            pass  # the connection that requested the metrics may still be open
    for _ in range(3):
        c = server.connect()
        try:
            c.send(request("GET", "/healthz"))
        except (BrokenPipeError, ConnectionResetError):
            continue
        check(c.answer() is None, "a connection beyond the limit got a response")
    held.pop().close()

    def fits():
        try:
            return server.ask("GET", "/healthz") is not None
        except (BrokenPipeError, ConnectionResetError):
            return False
    shortly("a new connection is accepted", fits)
    for c in held:
        expect(c.ask("GET", "/healthz"), 200)
        c.close()
    shortly("new connections are accepted", fits)
    shortly("refusals are counted", lambda: metric(server, "kvs_rest_connections_refused_total") >= 3)
    server.stop()


def deaf():
    """Clients that request large responses but do not read. Pages are bounded. If the responses use too much memory,
    other requests get a 503 until these clients are cut off."""
    server = serve(REST + "answers_size_max=20MiB")
    for i in range(4):
        expect(server.ask("PUT", f"/v1/tables/t/items/d{i}", "x" * 700000), 201)
    page = expect(server.ask("GET", "/v1/tables/t/items?max_bytes=67108864"), 200).json()
    check(len(page["items"]) == 2 and "next" in page, "the page has more than 1 MiB")
    expect(server.ask("PUT", LARGE, b"x" * SIZE), 201)
    clients = [server.connect(recv_buffer=4096) for _ in range(8)]
    for c in clients:
        c.send(request("GET", LARGE))
    shortly("a request gets a 503", lambda: server.ask("GET", "/v1/tables/t/items/d0").status == 503)
    expect(server.ask("GET", "/v1/tables/t/items/d0"), 503, "busy")
    expect(server.ask("GET", "/healthz"), 200)
    shortly("requests succeed again", lambda: server.ask("GET", "/v1/tables/t/items/d0").status == 200)
    for c in clients:
        c.close()
    server.stop()


def hoarding():
    """Clients that never finish large requests. If these use too much memory, other large requests get a 503, but small
    ones are accepted."""
    server = serve(REST + "bodies_size_max=20MiB")
    clients = []
    # Three are enough, unless the server has not read them yet, or has refused one of them instead.
    while (answer := server.ask("PUT", LARGE, b"x" * (4 << 20))).status < 300 and len(clients) < 20:
        clients.append(server.connect())
        clients[-1].send(request("PUT", LARGE, headers=[("Content-Length", SIZE)]) + b"x" * (6 << 20))
    expect(answer, 503, "busy", ["Retry-After"])
    check(answer.json()["outcome"] == "not_applied", "the outcome of a refused write", answer)
    expect(server.ask("PUT", ITEM, b"x" * 60000), 201)
    for c in clients:
        c.close()
    shortly("large requests succeed again", lambda: server.ask("PUT", LARGE, b"x" * SIZE).status == 204)
    server.stop()


def refused_piece():
    """A body is refused after its service has had a piece of it. The client gets the refusal, and the service cleans up."""
    server = serve(REST + "bodies_size_max=20MiB", REST + "request_timeout=300s")
    head = expect(server.ask("POST", "/v1/tables/t/backup"), 200).body.split(b"\n")[0] + b"\n"
    lines = (b'{"key":"k","value":"' + b"x" * 1000 + b'"}\n') * 1100
    restore = server.connect()
    restore.send(request("POST", "/v1/restore?table=part", headers=[("Content-Length", len(head) + 2 * len(lines))]) + head + lines)
    shortly("the restore has begun", lambda: server.ask("GET", "/v1/jobs").json()["jobs"])
    clients = [server.connect() for _ in range(400)]  # small bodies are never refused, so these pass the limit
    for c in clients:
        c.send(request("PUT", LARGE, headers=[("Content-Length", 70000)]) + b"x" * 60000)
    shortly("a request gets a 503", lambda: server.ask("PUT", LARGE, b"x" * 70000).status == 503)
    restore.send(lines)
    answer = expect(restore.answer(), 503, "busy")
    check(answer.json()["outcome"] == "not_applied", "the outcome of a restore that has begun", answer)
    shortly("the copy is deleted", lambda: server.ask("GET", "/v1/jobs").json()["jobs"][0]["state"] == "canceled")
    for c in [restore, *clients]:
        c.close()
    server.stop()


def hanging_disk():
    """A write without a result gets a 504, and may still take effect later."""
    if len(sys.argv) < 4:
        print("clients: no HOLD_SYNC: the test of a hanging disk is skipped")
        return
    with tempfile.NamedTemporaryFile(prefix="kvs-hold-") as name:
        hold = name.name + ".now"
        server = serve(env={"LD_PRELOAD": sys.argv[3], "KVS_HOLD_SYNC": hold})
        expect(server.ask("PUT", ITEM, "before"), 201)
        server.stop()
        server.start(REST + "answer_timeout=2s")  # only now, because a busy disk may take as long
        version = settled(server)
        shortly("it takes writes", lambda: server.ask("PUT", ITEM, "before").status == 204)
        with open(hold, "w", encoding="ascii"):
            pass
        writers = [server.connect() for _ in range(200)]  # more than the limit of waiting requests
        for i, c in enumerate(writers):
            c.send(request("PUT", f"/v1/tables/t/items/w{i}", "after"))
        gone = server.connect()
        gone.send(request("PUT", ITEM, "after"))
        gone.vanish()
        poll = server.connect()
        poll.send(request("GET", f"/v1/metadata?after={version}&wait=4s"))
        for c in writers:
            answer = expect(c.answer(), 504, "timeout", closing=True)
            check(answer.json()["outcome"] == "unknown", "the outcome of a late write", answer)
            check(answer.json()["retryable"] is True, "the problem is not retryable", answer)
            check(c.ends(), "the connection stays open")
        expect(poll.answer(), 304)
        check(expect(server.ask("GET", ITEM), 200).body == b"before", "the value is visible before it is durable")
        os.unlink(hold)
        shortly("the write takes effect", lambda: server.ask("GET", "/v1/tables/t/items/w199").status == 200)
        shortly("it takes writes again", lambda: server.ask("PUT", ITEM, "again").status == 204)
        server.stop()


def refused(server):
    try:
        server.connect().close()
        return False
    except (ConnectionRefusedError, ConnectionResetError):  # reset: the listener was closed at that moment
        return True


def stopping():
    """During a stop, requests in progress complete, and later ones are refused."""
    server = serve(REST + "drain_timeout=60s", "node.shutdown_timeout=300s")
    expect(server.ask("PUT", LARGE, b"x" * SIZE), 201)
    version = settled(server)
    reader, sender, poll = server.connect(recv_buffer=1 << 16), server.connect(), server.connect()
    asks, health, ready, idle = (server.connect() for _ in range(4))
    reader.send(request("GET", LARGE))
    check(reader.more(), "the answer begins")
    sender.send(request("PUT", ITEM, headers=[("Content-Length", 10)]) + b"12345")
    poll.send(request("GET", f"/v1/metadata?after={version}&wait=5m"))
    for c in (asks, health, ready, idle):
        expect(c.ask("GET", "/healthz"), 200, closing=False)
    server.signal(signal.SIGTERM)
    shortly("new connections are refused", lambda: refused(server))
    expect(asks.ask("GET", "/v1/tables"), 503, "stopping", ["Retry-After"], closing=True)
    check(asks.ends(), "the connection stays open after Connection: close")
    expect(health.ask("GET", "/healthz"), 200, closing=True)
    answer = expect(ready.ask("GET", "/readyz"), 503, closing=True)
    check("the server is stopping" in answer.body.decode(), "why it is not ready", answer)
    sender.send(b"67890")
    answer = expect(sender.answer(), 503, "stopping", closing=True)
    check(answer.json()["outcome"] == "not_applied", "the outcome of a refused write", answer)
    answer = poll.answer()
    check(answer.status in (304, 503) and answer.header("Connection") == "close", "a poll", answer)
    check(expect(reader.answer(), 200).body == b"x" * SIZE, "the stop cut off a response")
    server.exits(0)
    check(idle.ends(), "a connection is open after the stop")
    server.start()
    expect(server.ask("GET", ITEM), 404, "not_found")
    check(len(expect(server.ask("GET", LARGE), 200).body) == SIZE, "a value is lost")
    version = settled(server)
    held = [server.connect() for _ in range(20)]
    for c in held[:10]:
        c.send(request("GET", f"/v1/metadata?after={version}&wait=5m"))
    server.stop()
    for c in held[10:]:
        check(c.ends(), "a connection is open after the stop")


def main():
    server = serve(REST + "request_timeout=400ms", REST + "idle_timeout=60s")
    slow(server)
    patient(server)
    server.stop()
    server = serve()
    long_polls(server)
    server.stop()
    if os.path.exists(sys.argv[2] + "/lib/kvs/plugins/service-config.so"):
        large_answer()
    server = serve(REST + "idle_timeout=2s")
    resting(server)
    server.stop()
    server = serve(REST + "request_timeout=5s", REST + "idle_timeout=300s")
    slow_readers(server)
    server.stop()
    server = serve(REST + "idle_timeout=300s", REST + "request_timeout=300s")
    half_closed(server)
    given_up(server)
    vanishing(server)
    many_waiting(server)
    server.stop()
    too_many()
    deaf()
    hoarding()
    refused_piece()
    hanging_disk()
    stopping()
    print("clients: as expected")


main()
