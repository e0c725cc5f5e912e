# SPDX-License-Identifier: MIT
"""A server runs out of each resource in a random order, and its peers stop in the middle
of their messages. Connected clients keep reading, and all recovers without a restart.

KVS_SEED chooses other histories. ../../access/test_stalls.py has directories and issuers."""
import contextlib
import http.client
import os
import random
import re
import resource
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
import resp
from greetings import EXCHANGES, connect, context_for, is_served
from harness import RAFT, WAIT_S, Server, SmallCluster, until

SEED = int(os.environ.get("KVS_SEED", 1))
DESCRIPTORS = 512
PRIVATE = ["unshare", "--map-root-user", "--mount"]
MOUNT = ["sh", "-c", 'mount -t tmpfs -o size=96m kvs "$0" && exec "$@"']
LIMITED = ["prlimit", f"--nofile={DESCRIPTORS}"]


def dial(stack: ExitStack, port: int) -> socket.socket:
    return stack.enter_context(socket.create_connection(("127.0.0.1", port), WAIT_S))


class Regulars:
    """Clients that have connected before the trouble."""

    def __init__(self, server: Server, rng: random.Random) -> None:
        assert server.process is not None
        self.server, self.pid, self.rng = server, server.process.pid, rng
        self.redis = server.redis()
        self.http = http.client.HTTPConnection("127.0.0.1", server.port, WAIT_S)
        until("a write", lambda: self.redis("SET", "greeting", "hello") == "OK")
        self.read()

    def read(self) -> None:
        for words in ("GET", "greeting"), ("DBSIZE",), ("INFO",), ("SCAN", 0):
            assert not isinstance(reply := self.redis(*words), resp.Error), reply
        self.http.request("GET", "/v1/tables/redis-0/items/greeting")
        assert self.http.getresponse().read() == b"hello"

    def write(self, keys: list[Any], size: int = 200_000) -> bool:
        return all(self.redis("SET", k, self.rng.randbytes(size)) == "OK" for k in keys)

    def fill_segments(self) -> bool:
        return self.write(["k"] * 12)


def idle_clients(r: Regulars, stack: ExitStack) -> None:
    for port in r.rng.choices(list(r.server.ports.values()), k=DESCRIPTORS + 50):
        dial(stack, port)
    until("refusals", lambda: "descriptors are reserved" in r.server.log())
    assert r.fill_segments()
    r.server.snapshot()  # with new connections, like those of a peer


def no_descriptors(r: Regulars, stack: ExitStack) -> None:
    former = resource.prlimit(r.pid, resource.RLIMIT_NOFILE, (8, DESCRIPTORS))
    stack.callback(resource.prlimit, r.pid, resource.RLIMIT_NOFILE, former)
    assert not r.fill_segments()


def no_memory(r: Regulars, stack: ExitStack) -> None:
    stack.callback(r.redis, "DEL", *range(200))
    assert not r.write(list(range(200)))


def no_disk(r: Regulars, stack: ExitStack) -> None:
    """The cleaning of a large key then needs more than the reserve for deletes."""

    def is_full() -> bool:
        with contextlib.suppress(OSError), ballast.open("ab", 0) as file:
            while file.write(bytes(1 << 20)):
                pass
        return not r.fill_segments() and not r.write(["k"] * 50, 20_000)

    ballast = Path(f"/proc/{r.pid}/root{r.server.data}/ballast")
    members = (word for n in range(12_000) for word in (n, r.rng.randbytes(48)))
    assert r.redis("ZADD", "large", *members) == 12_000
    stack.callback(ballast.unlink)
    until("the disk is full", is_full)
    assert r.redis("DEL", "large") == 1
    end = time.monotonic() + 3  # a busy machine only takes fewer samples
    while time.monotonic() < end:
        r.read()


def half_requests(r: Regulars, stack: ExitStack) -> None:
    for kind, (request, _) in list(EXCHANGES.items()) * 8:
        half = request[: r.rng.randrange(1, len(request) - 1)]
        dial(stack, r.server.ports[kind]).sendall(half)
    assert r.fill_segments()


def test_each_resource_in_turn(source: Path, build: Path) -> None:
    if subprocess.run([*PRIVATE, "true"], capture_output=True).returncode != 0:
        pytest.skip("no mount namespace can be made")
    rng, limit = random.Random(SEED), "plugins.service.storage.memory_limit=16MiB"
    c = SmallCluster(1, limit, version=(source, build), transports=("resp", "grpc"))
    (s,) = c.servers
    os.mkdir(s.data)
    s.wrapper = [*PRIVATE, *MOUNT, s.data, *LIMITED]
    troubles = [idle_clients, no_descriptors, no_memory, no_disk, half_requests]
    with c:
        r = Regulars(s, rng)
        assert 300 < int(re.findall(r"clients_max=(\d+)", s.log())[0]) < DESCRIPTORS
        for trouble in rng.sample(troubles, len(troubles)):
            with ExitStack() as stack:
                trouble(r, stack)
                r.read()
            until(f"writes after {trouble.__name__}", r.fill_segments)
            s.must("GET", "/readyz")
            s.snapshot()
        c.create("later")
        s.stop()


def test_half_handshakes(start: Any, pki: Any, tmp_path: Path) -> None:
    """They hold up nobody, can be finished later, and do not keep a server from stopping."""
    (s,) = start(1, *pki.settings()).servers
    rng, waiting = random.Random(SEED), []
    with ExitStack() as stack:
        for kind in [*EXCHANGES] * 4:
            incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
            context = context_for(kind, tmp_path)
            tls = context.wrap_bio(incoming, outgoing, server_hostname="localhost")
            with pytest.raises(ssl.SSLWantReadError):
                tls.do_handshake()
            sock = dial(stack, s.ports[kind])
            sock.sendall(outgoing.read(rng.choice([-1, rng.randrange(1, 200)])))
            waiting.append((kind, sock, tls, incoming, outgoing))
            with connect(s, kind, context) as other:
                assert is_served(other, kind)
        for kind, sock, tls, incoming, outgoing in waiting[:9]:

            def finish(step: Callable[[], Any]) -> Any:
                while True:
                    with contextlib.suppress(ssl.SSLWantReadError):
                        return step()
                    sock.sendall(outgoing.read())
                    assert incoming.write(sock.recv(1 << 16))

            finish(lambda: tls.write(EXCHANGES[kind][0]))
            assert EXCHANGES[kind][1] in finish(tls.read)
        s.stop()


class Gate:
    """A relay. While it stalls, a connection passes on a part of its next bytes, and then
    stays silent permanently."""

    def __init__(self, port: int, stack: ExitStack) -> None:
        self.listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.stalls, self.cut_count, self.rng = False, 0, random.Random(SEED)
        threading.Thread(target=self.serve, args=(port, stack), daemon=True).start()

    def serve(self, port: int, stack: ExitStack) -> None:
        while self.listener.fileno() >= 0:
            with contextlib.suppress(OSError), ExitStack() as own:
                ends = own.enter_context(self.listener.accept()[0]), dial(own, port)
                stack.push(own.pop_all())
                for pair in ends, ends[::-1]:
                    threading.Thread(target=self.carry, args=pair, daemon=True).start()

    def carry(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            source.settimeout(None)
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                if self.stalls:
                    self.cut_count += 1
                    sink.sendall(data[: self.rng.randint(1, max(1, len(data) - 1))])
                    while source.recv(1 << 16):
                        pass
                    return
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)


@pytest.fixture(params=["rest", "grpc"])
def gated(source: Path, build: Path, request: Any) -> Iterator[Any]:
    """Three servers, their transport, and for each its gates: for that, and for Raft."""
    kind = request.param
    c = SmallCluster(3, version=(source, build), transports=[kind] * (kind != "rest"))
    gates = {
        s: [Gate(port, c.stack) for port in (s.ports[kind], int(s.raft.split(":")[1]))]
        for s in c.servers
    }
    secret = Path(c.folder, "secret")
    secret.touch(0o600)
    secret.write_text(os.urandom(32).hex())
    if kind == "grpc":  # then Raft has TLS
        c.settings = (f"node.access.cluster_secret_file={secret}",)
    members = ",".join(f"{s.name}@{gates[s][1].address}" for s in c.servers)
    for s in c.servers:
        url = f"{kind.replace('rest', 'http')}://{gates[s][0].address}"
        s.wrapper = LIMITED
        s.settings = [
            f"plugins.transport.{kind}.advertise=['{url}']",
            f"plugins.service.storage.replication.transport={kind}",
            f"{RAFT}advertise={gates[s][1].address}",
            f"{RAFT}members=[{members}]",
        ]
    with ExitStack() as stack:
        stack.callback(c.__enter__().__exit__, True)  # pytest hides the logs
        c.create("t", partitions=3)
        c.write("t", 9)
        c.wait_whole()
        yield c, kind, gates


def test_each_peer_of_a_cluster_stalls(gated: Any) -> None:
    c, _, gates = gated
    for stalled in random.Random(SEED).sample(c.servers, 3):
        for gate in gates[stalled]:
            gate.stalls = True
        until("a cut", lambda: any(gate.cut_count for gate in gates[stalled]))
        c.servers.sort(key=lambda s: s is stalled)  # the first one gets the writes
        c.write("t", 9)
        for s in c.servers:
            assert s.ask("GET", "/v1/tables/t/items/1?read=any") == (200, 1)
        for gate in gates[stalled]:
            gate.stalls = False
        c.wait_whole()


def test_a_peer_returns_to_a_cluster_full_of_clients(gated: Any) -> None:
    c, kind, _ = gated
    returning, *others = c.servers
    returning.stop()
    for s in others * (DESCRIPTORS + 50):
        dial(c.stack, s.ports[kind])
    returning.start()
    c.write("t", 9)
    until("it has caught up", lambda: c.count("t") == len(c.items["t"]))
    until("it is in sync", lambda: all(len(p["isr"]) == 3 for p in c.partitions("t")))


def test_calls_that_a_cluster_forwards_leave_the_reserve(gated: Any) -> None:
    c, _, _ = gated
    c.create("far", replication_factor=1)
    near = next(s for s in c.servers if s is not c.leader("far"))
    request = b"GET /v1/tables/far/items/k?wait=2s HTTP/1.1\r\nHost: localhost\r\n\r\n"
    for sock in (crowd := [dial(c.stack, near.port) for _ in range(300)]):
        sock.sendall(request)
    for sock in crowd:
        with contextlib.suppress(ConnectionResetError):  # late ones are refused
            sock.recv(99)
        assert len(os.listdir(f"/proc/{near.process.pid}/fd")) < DESCRIPTORS - 8
