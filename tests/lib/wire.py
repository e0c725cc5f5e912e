# SPDX-License-Identifier: MIT
"""For integration tests that need every byte: HTTP over a plain socket.

    server = harness.Single(sys.argv[1:3])     starts kvsd on port 0, with a temporary directory
    answer = server.ask("GET", "/healthz")     sends a request on a new connection
    wire.expect(answer, 200)                   checks the status and the headers of every response

    c = server.connect()                       opens a connection for raw bytes
    c.send(b"GET /healthz HTTP/1.1\\r\\nHost: localhost\\r\\n\\r\\n")
    c.answer()                                 returns None if the server closed the connection

Nothing here depends on elapsed time; WAIT_S only ends a test that hangs."""
from __future__ import annotations

import json
import os
import socket
import ssl
import sys
import traceback
from collections.abc import Callable, Iterable
from typing import Any, NoReturn, Union

WAIT_S = 60
BODILESS = (204, 304)
JSON = (("Content-Type", "application/json"),)
Body = Union[bytes, str, None]
Headers = Iterable[tuple[str, object]]
on_failure: list[Callable[[], None]] = []  # each prints what may explain it


def fail(text: object, answer: Answer | None = None) -> NoReturn:
    script = os.path.basename(sys.argv[0])
    lines = [str(f.lineno) for f in traceback.extract_stack() if f.filename.endswith(script)]
    print(f"{script}:{' <- '.join(reversed(lines))}: {text}", file=sys.stderr)
    if answer is not None:
        print(f"  {answer.asked} -> {answer.status}", file=sys.stderr)
        for name, value in answer.headers:
            print(f"  < {name}: {value}", file=sys.stderr)
        print(f"  | {answer.body[:600]!r}", file=sys.stderr)
    for explain in on_failure:
        explain()
    sys.exit(1)


def check(condition: object, text: object, answer: Answer | None = None) -> None:
    if not condition:
        fail(text, answer)


class Answer:
    def __init__(self, asked: str, status: int, headers: list[tuple[str, ...]], body: bytes) -> None:
        self.asked, self.status, self.headers, self.body = asked, status, headers, body

    def all(self, name: str) -> list[str]:
        return [v for n, v in self.headers if n.lower() == name.lower()]

    def header(self, name: str) -> str | None:
        values = self.all(name)
        return values[0] if values else None

    def json(self) -> Any:
        try:
            return json.loads(self.body)
        except ValueError:
            fail("the body is not JSON", self)


class Connection:
    """A socket, with the bytes that were received but not used yet."""

    def __init__(self, sock: socket.socket) -> None:
        self.sock, self.rest, self.asked = sock, b"", "(nothing)"

    def send(self, data: bytes) -> None:
        self.asked = repr(data[:80])
        self.sock.sendall(data)

    def ask(self, method: str, target: str, body: Body = None, headers: Headers = ()) -> Answer | None:
        self.send(request(method, target, body, headers))
        self.asked = f"{method} {target}"
        return self.answer(head=method == "HEAD")

    def half_close(self) -> None:
        self.sock.shutdown(socket.SHUT_WR)

    def close(self) -> None:
        self.sock.close()

    def vanish(self) -> None:
        """Closes the connection with a reset."""
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
        self.sock.close()

    def more(self) -> int:
        """Receives more bytes, and returns their number; 0 at the end of the stream."""
        try:
            data = self.sock.recv(65536)
        except (ConnectionResetError, BrokenPipeError):
            return 0
        except socket.timeout:
            fail(f"no response to {self.asked} within {WAIT_S} s; received {self.rest[:200]!r}")
        self.rest += data
        return len(data)

    def take(self, n: int) -> bytes:
        parts, missing = [], n
        while len(self.rest) < missing:
            parts.append(self.rest)
            missing, self.rest = missing - len(self.rest), b""
            check(self.more(), f"{self.asked}: the response ends after {n - missing} of {n} bytes")
        parts.append(self.rest[:missing])
        self.rest = self.rest[missing:]
        return b"".join(parts)

    def chunks(self) -> bytes:
        parts: list[bytes] = []
        while True:
            while b"\r\n" not in self.rest:
                check(self.more(), f"{self.asked}: the size of a chunk is missing")
            size, self.rest = self.rest.split(b"\r\n", 1)
            data = self.take(int(size, 16) + 2)
            if size == b"0":
                return b"".join(parts)
            parts.append(data[:-2])

    def answer(self, head: bool = False) -> Answer | None:
        """The next response, or None if the server closed the connection before it."""
        while b"\r\n\r\n" not in self.rest:
            if not self.more():
                check(not self.rest, f"{self.asked}: incomplete response: {self.rest[:200]!r}")
                return None
        text, self.rest = self.rest.split(b"\r\n\r\n", 1)
        lines = text.decode("latin-1").split("\r\n")
        headers = [tuple(line.split(": ", 1)) for line in lines[1:]]
        answer = Answer(self.asked, int(lines[0].split(" ")[1]), headers, b"")
        if head or answer.status in BODILESS or answer.status < 200:
            return answer
        if answer.header("Transfer-Encoding") == "chunked":
            answer.body = self.chunks()
        else:
            answer.body = self.take(int(answer.header("Content-Length") or 0))
        return answer

    def ends(self) -> bool:
        """Whether the server closes the connection without sending more."""
        return not self.rest and self.more() == 0 and not self.rest


def request(method: str, target: str, body: Body = None, headers: Headers = ()) -> bytes:
    """The bytes of a valid request. The body is bytes or text."""
    lines = [f"{method} {target} HTTP/1.1", "Host: localhost"]
    lines += [f"{n}: {v}" for n, v in headers]
    if isinstance(body, str):
        body = body.encode()
    if body is not None:
        lines.append(f"Content-Length: {len(body)}")
    return "\r\n".join(lines).encode("latin-1") + b"\r\n\r\n" + (body or b"")


def expect(answer: Answer | None, status: int, code: str | None = None, headers: Iterable[str] = (),
           closing: bool | None = None) -> Answer:
    """Checks the status and the headers of every response, and all members of a problem."""
    if answer is None:
        fail(f"no response, expected {status}")
    check(answer.status == status, f"expected {status}", answer)
    for name in ("KVS-Request-Id", *headers):
        check(len(answer.all(name)) == 1, f"the header {name} occurs {len(answer.all(name))} times", answer)
    if code is not None:
        problem(answer, code)
    if closing is not None:
        check((answer.header("Connection") == "close") == closing, "Connection: close?", answer)
    return answer


def problem(answer: Answer, code: str) -> None:
    """Checks a problem document. Any code is accepted if it is "*"."""
    check(answer.header("Content-Type") == "application/problem+json", "no problem+json", answer)
    p = answer.json()
    for member in ("type", "title", "status", "detail", "instance", "code", "retryable"):
        check(p.get(member) is not None, f"the problem has no {member}", answer)
    check(code in ("*", p["code"]), f"expected the code {code}", answer)
    check(p["status"] == answer.status, "the problem has a different status", answer)
    check(p["instance"] == answer.header("KVS-Request-Id"), "the instance is not the request id", answer)
    if answer.status in (413, 429):
        check(isinstance(p.get("limit"), int) or answer.status == 429, "the problem has no limit", answer)


def tls_context(authority: str, certificate: str | None = None, key: str | None = None) -> ssl.SSLContext:
    """A client that trusts one authority and may have its own certificate."""
    context = ssl.create_default_context(cafile=authority)
    if certificate is not None:
        context.load_cert_chain(certificate, key)
    return context
