# SPDX-License-Identifier: MIT
"""A deleted token gets no items through a server that has lost the metadata service, but still reaches the leaders of partitions.

    cut_off.py SOURCE_DIR BUILD_DIR"""
import contextlib
import socket
import threading
import time

from world import TOKENS, Server, same, tls, with_tokens, word
from harness import shortly
from wire import expect

ADMIN, ITEM = TOKENS["admin"], "/v1/tables/orders/items/k"
PATIENCE_S = 15  # five times session_timeout
is_linked = threading.Event()


def pump(source: socket.socket, sink: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            is_linked.wait()
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)


def relay() -> None:
    while True:
        near, far = link.accept()[0], socket.create_connection(leader.address)
        for ends in (near, far), (far, near):
            threading.Thread(target=pump, args=ends, daemon=True).start()


def served(token: str) -> list[str]:
    """The ways in which the other server lets this token use the items of the leader."""
    with contextlib.closing(other.redis()) as client:
        ways = {"GET": other.http("GET", ITEM, token=token).status == 200, "PUT": other.http("PUT", ITEM, "v", token).status == 204,
                "gRPC": other.grpc("orders", token) == 0, "SET": word(client, "AUTH", token) == "ok" and word(client, "SET", "k", "v") == "ok"}
    return [way for way, works in ways.items() if works]


def left_after_deletion(is_cut: bool) -> list[str]:
    token = expect(leader.http("POST", "/v1/tokens", {"name": "shop", "role": "writer"}, ADMIN), 201).json()["token"]
    shortly("the token is valid", lambda: len(served(token)) == 4)
    if is_cut:
        is_linked.clear()
    expect(leader.http("DELETE", "/v1/tokens/shop", token=ADMIN), 204)
    shortly("the leader refuses it", lambda: leader.http("GET", ITEM, token=token).status != 200)
    end = time.monotonic() + PATIENCE_S
    while (left := served(token)) and time.monotonic() < end:
        time.sleep(0.5)
    is_linked.set()
    return left


leader = Server(*tls(), *with_tokens())
leader.create("orders", "redis-0", "redis-channels")
link = socket.create_server(("127.0.0.1", 0))
is_linked.set()
threading.Thread(target=relay, daemon=True).start()
other = Server(*tls(), *with_tokens(), f"plugins.service.storage.metadata=[https://127.0.0.1:{link.getsockname()[1]}]", config="storage")
same(left_after_deletion(is_cut=False), [], "what a deleted token can do")
same(left_after_deletion(is_cut=True), [], "what a deleted token can do through a server that is cut off from the metadata service")
other.stop()
leader.stop()
print("cut_off: as expected")
