# SPDX-License-Identifier: MIT
"""The smallest exchange with each transport, over TLS."""
import socket
import ssl

from harness import WAIT_S

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
EXCHANGES = {
    "resp": (b"PING\r\n", b"+PONG"),
    "rest": (b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n", b" 200 "),
    "grpc": (PREFACE, b"\4\0\0\0\0\0"),  # the head of SETTINGS
}


def context_for(kind, folder):
    context = ssl.create_default_context(cafile=folder / "ca.pem")
    context.set_alpn_protocols(["h2"] if kind == "grpc" else [])
    return context


def connect(server, kind, context, session=None):
    sock = socket.create_connection(("127.0.0.1", server.ports[kind]), WAIT_S)
    return context.wrap_socket(sock, server_hostname="localhost", session=session)


def is_served(sock, kind):
    sock.sendall(EXCHANGES[kind][0])
    return EXCHANGES[kind][1] in sock.recv(4096)
