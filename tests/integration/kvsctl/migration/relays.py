# SPDX-License-Identifier: MIT
"""A relay between kvsctl and a server, which lets a test act before a request arrives."""
import contextlib
import re
import socket
import threading

from world import check, shortly


class Delay:
    """As the `act` of a relay, it cuts the client off, and holds its request back until `deliver`."""

    def __call__(self, _):
        return self

    def hold(self, client, server, request, responses):
        self.server, self.request, self.responses = server, request, responses
        client.shutdown(socket.SHUT_RDWR)

    def deliver(self):
        with contextlib.suppress(OSError):
            self.server.sendall(self.request)
        self.responses.join()


@contextlib.contextmanager
def relay(port, pattern, number, act, is_needed=True, rewrite=lambda data: data):
    """Yields a port that leads to `port`. `act` gets the matching request with that number (0: each) before the server does.
    `rewrite` may change the bytes of requests and responses.
    At the end, it waits until the server has executed all requests that were not held back."""
    listener, seen, busy = socket.create_server(("127.0.0.1", 0)), [], []

    def carry(source, sink, responses):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 20):
                if responses and re.search(pattern, data):
                    seen.append(data)
                    if number in (0, len(seen)) and act(data) is act:
                        busy.remove(responses)
                        act.hold(source, sink, data, responses)
                        return
                with contextlib.suppress(OSError):
                    sink.sendall(rewrite(data))
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_WR)

    def serve():
        with contextlib.suppress(OSError):
            while True:
                near, far = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                responses = None
                for source, sink in ((far, near), (near, far)):
                    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    responses = threading.Thread(target=carry, args=(source, sink, responses), daemon=True)
                    busy.append(responses)
                    responses.start()
    threading.Thread(target=serve, daemon=True).start()
    yield listener.getsockname()[1]
    listener.shutdown(socket.SHUT_RDWR)
    shortly("the connections are closed", lambda: not any(thread.is_alive() for thread in busy))
    check(len(seen) >= max(number, is_needed), f"only {len(seen)} requests have matched {pattern}")
