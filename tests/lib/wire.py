# SPDX-License-Identifier: MIT
"""For integration tests that need every byte: starts kvsd, and sends HTTP over a plain socket.

    server = wire.Server(sys.argv)             starts kvsd on port 0, with a temporary directory
    answer = server.ask("GET", "/healthz")     sends a request on a new connection
    wire.expect(answer, 200)                   checks the status and the headers of every response

    c = server.connect()                       opens a connection for raw bytes
    c.send(b"GET /healthz HTTP/1.1\\r\\nHost: localhost\\r\\n\\r\\n")
    c.answer()                                 returns None if the server closed the connection

At the end of the script, the server is killed and its directory removed. Nothing here depends on elapsed time;
WAIT_S only ends a test that hangs."""
import atexit
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time
import traceback

WAIT_S = 60
BODILESS = (204, 304)
JSON = (("Content-Type", "application/json"),)


def fail(text, answer=None):
    script = os.path.basename(sys.argv[0])
    lines = [str(f.lineno) for f in traceback.extract_stack() if f.filename.endswith(script)]
    print(f"{script}:{' <- '.join(reversed(lines))}: {text}", file=sys.stderr)
    if answer is not None:
        print(f"  {answer.asked} -> {answer.status}", file=sys.stderr)
        for name, value in answer.headers:
            print(f"  < {name}: {value}", file=sys.stderr)
        print(f"  | {answer.body[:600]!r}", file=sys.stderr)
    for server in Server.running:
        server.show_log()
    sys.exit(1)


def check(condition, text, answer=None):
    if not condition:
        fail(text, answer)


def until(condition, text, seconds=None):
    """Waits for a condition that must become true at some time."""
    seconds = WAIT_S if seconds is None else seconds
    end = time.monotonic() + seconds
    while not condition():
        check(time.monotonic() < end, f"timeout after {seconds} s: {text}")
        time.sleep(0.02)


class Answer:
    def __init__(self, asked, status, headers, body):
        self.asked, self.status, self.headers, self.body = asked, status, headers, body

    def all(self, name):
        return [v for n, v in self.headers if n.lower() == name.lower()]

    def header(self, name):
        values = self.all(name)
        return values[0] if values else None

    def json(self):
        try:
            return json.loads(self.body)
        except ValueError:
            fail("the body is not JSON", self)


class Connection:
    """A socket, with the bytes that were received but not used yet."""

    def __init__(self, sock):
        self.sock, self.rest, self.asked = sock, b"", "(nothing)"

    def send(self, data):
        self.asked = repr(data[:80])
        self.sock.sendall(data)

    def ask(self, method, target, body=None, headers=()):
        self.send(request(method, target, body, headers))
        self.asked = f"{method} {target}"
        return self.answer(head=method == "HEAD")

    def half_close(self):
        self.sock.shutdown(socket.SHUT_WR)

    def close(self):
        self.sock.close()

    def vanish(self):
        """Closes the connection with a reset."""
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
        self.sock.close()

    def more(self):
        """Receives more bytes, and returns their number; 0 at the end of the stream."""
        try:
            data = self.sock.recv(65536)
        except (ConnectionResetError, BrokenPipeError):
            return 0
        except socket.timeout:
            fail(f"no response to {self.asked} within {WAIT_S} s; received {self.rest[:200]!r}")
        self.rest += data
        return len(data)

    def take(self, n):
        parts, missing = [], n
        while len(self.rest) < missing:
            parts.append(self.rest)
            missing, self.rest = missing - len(self.rest), b""
            check(self.more(), f"{self.asked}: the response ends after {n - missing} of {n} bytes")
        parts.append(self.rest[:missing])
        self.rest = self.rest[missing:]
        return b"".join(parts)

    def chunks(self):
        parts = []
        while True:
            while b"\r\n" not in self.rest:
                check(self.more(), f"{self.asked}: the size of a chunk is missing")
            size, self.rest = self.rest.split(b"\r\n", 1)
            data = self.take(int(size, 16) + 2)
            if size == b"0":
                return b"".join(parts)
            parts.append(data[:-2])

    def answer(self, head=False):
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

    def ends(self):
        """Whether the server closes the connection without sending more."""
        return not self.rest and self.more() == 0 and not self.rest


def request(method, target, body=None, headers=()):
    """The bytes of a valid request. The body is bytes or text."""
    lines = [f"{method} {target} HTTP/1.1", "Host: localhost"]
    lines += [f"{n}: {v}" for n, v in headers]
    if isinstance(body, str):
        body = body.encode()
    if body is not None:
        lines.append(f"Content-Length: {len(body)}")
    return "\r\n".join(lines).encode("latin-1") + b"\r\n\r\n" + (body or b"")


def expect(answer, status, code=None, headers=(), closing=None):
    """Checks the status and the headers of every response, and all members of a problem."""
    check(answer is not None, f"no response, expected {status}")
    check(answer.status == status, f"expected {status}", answer)
    for name in ("KVS-Request-Id", *headers):
        check(len(answer.all(name)) == 1, f"the header {name} occurs {len(answer.all(name))} times", answer)
    if code is not None:
        problem(answer, code)
    if closing is not None:
        check((answer.header("Connection") == "close") == closing, "Connection: close?", answer)
    return answer


def problem(answer, code):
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


class Server:
    running = []
    wrapper = ()  # a command that runs kvsd from the next start on

    def __init__(self, argv, *sets, config=None, context=None, env=None):
        self.source, self.build = argv[1], argv[2]
        self.work = tempfile.mkdtemp(prefix="kvs-wire-")
        atexit.register(shutil.rmtree, self.work, ignore_errors=True)
        self.config = config or os.path.join(self.source, "etc", "standalone.yaml")
        self.context, self.process, self.sets = context, None, sets
        self.env = {**os.environ, **(env or {})}
        self.start()

    def start(self, *more):
        data = os.path.join(self.work, "data")
        endpoints = os.path.join(data, "endpoints.json")
        if os.path.exists(endpoints):
            os.unlink(endpoints)
        sets = (f"node.data_dir={data}", "plugins.transport.rest.listen=127.0.0.1:0",
                *self.sets, *more)
        command = [*self.wrapper, os.path.join(self.build, "bin", "kvsd"), "-c", self.config]
        for one in sets:
            command += ["--set", one]
        with open(os.path.join(self.work, "log"), "ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=self.env)
        Server.running.append(self)
        atexit.register(self.kill)
        seconds = 10 * WAIT_S if self.wrapper else WAIT_S  # valgrind slows the recovery down
        until(lambda: self.ended() or os.path.exists(endpoints), "kvsd writes endpoints.json", seconds)
        check(not self.ended(), "kvsd stopped during its start")
        with open(endpoints, encoding="ascii") as f:
            url = json.load(f)["endpoints"]["rest"][0]
        host, port = url.split("://")[1].rsplit(":", 1)
        self.address = (host, int(port))
        if self.context is None:
            until(self.ready, "kvsd is ready", seconds)

    def ready(self):
        try:
            answer = self.ask("GET", "/readyz")
        except OSError:
            return False
        return answer is not None and answer.status == 200

    def ended(self):
        return self.process.poll() is not None

    def connect(self, context=None, recv_buffer=None):
        sock = socket.socket()
        sock.settimeout(WAIT_S)
        if recv_buffer:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, recv_buffer)
        sock.connect(self.address)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        context = context or self.context
        if context is not None:
            sock = context.wrap_socket(sock, server_hostname="localhost")
        return Connection(sock)

    def ask(self, method, target, body=None, headers=()):
        c = self.connect()
        answer = c.ask(method, target, body, headers)
        c.close()
        return answer

    def log(self):
        with open(os.path.join(self.work, "log"), encoding="utf-8", errors="replace") as f:
            return f.read()

    def show_log(self):
        for line in self.log().splitlines()[-10:]:
            print(f"  kvsd: {line}", file=sys.stderr)

    def signal(self, number):
        self.process.send_signal(number)

    def exits(self, status=0):
        until(self.ended, "kvsd stops")
        check(self.process.returncode == status, f"kvsd exited with status {self.process.returncode}")
        Server.running.remove(self)

    def stop(self):
        self.signal(signal.SIGTERM)
        self.exits(0)

    def kill(self):
        if not self.ended():
            self.process.kill()
            self.process.wait()


def tls_context(authority, certificate=None, key=None):
    """A client that trusts one authority and may have its own certificate."""
    context = ssl.create_default_context(cafile=authority)
    if certificate is not None:
        context.load_cert_chain(certificate, key)
    return context
