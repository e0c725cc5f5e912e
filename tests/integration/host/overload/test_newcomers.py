# SPDX-License-Identifier: MIT
"""A connected client does not wait for the handshakes of a crowd."""
import os
import signal
import socket
import ssl
import struct
from contextlib import suppress

import pytest
from greetings import EXCHANGES, connect, context_for, is_served
from harness import WAIT_S

COUNT = 300
SO_TIMESTAMPNS = 35


def first_message(context):
    outgoing = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), outgoing, False, "localhost").do_handshake()
    return outgoing.read()


def arrival(sock):
    """When the system has got the reply. That gives their order, however late we look."""
    data, notes, *_ = socket.socket.recvmsg(sock, 1, 64, socket.MSG_PEEK)
    assert data
    return struct.unpack("ll", notes[0][2])


@pytest.mark.parametrize("kind", EXCHANGES)
def test_a_request_overtakes_a_crowd(start, pki, tmp_path, kind):
    (s,) = start(1, *pki.settings()).servers
    client = connect(s, "resp", context_for("resp", tmp_path))
    client.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    context, address = context_for(kind, tmp_path), ("127.0.0.1", s.ports[kind])
    crowd = [socket.create_connection(address, WAIT_S) for _ in range(COUNT)]
    assert is_served(client, "resp")
    assert is_served(connect(s, kind, context), kind)  # so all have been accepted

    s.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, s.process.pid, os.WSTOPPED)
    for sock in crowd:
        sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
        sock.sendall(first_message(context))
    client.sendall(b"PING\r\n")
    s.process.send_signal(signal.SIGCONT)

    replied = arrival(client)
    assert sum(arrival(sock) < replied for sock in crowd) < COUNT / 3
    for sock in crowd:
        sock.close()
