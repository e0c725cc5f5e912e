# SPDX-License-Identifier: MIT
"""What the tests of access share: a CA, tokens, and a server that speaks HTTP, gRPC and the Redis protocol over TLS."""
import atexit
import hashlib
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
from typing import Any

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
import resp
import wire
from harness import Single, shortly
from wire import check

TRANSPORTS = ("rest", "grpc", "resp")
MINE = "orders,redis-*"
TOKENS = {name: "kvs_" + os.urandom(21).hex() for name in ("admin", "writer", "viewer")}
work = tempfile.mkdtemp(prefix="kvs-access-")
atexit.register(shutil.rmtree, work, ignore_errors=True)


def path(name: str, text: str | None = None) -> str:
    """A name in the temporary directory. With a text, the file is replaced."""
    full = os.path.join(work, name)
    if text is not None:
        with open(full + "~", "w", encoding="utf-8") as f:
            f.write(text)
        os.rename(full + "~", full)
    return full


def same(got: object, expected: object, what: str) -> None:
    check(got == expected, f"{what}: expected {expected}, got {got}")


def certify(name: str, *extensions: str, subject: str = "", ca: str | None = "ca") -> None:
    signer = ["-CA", f"{ca}.pem", "-CAkey", f"{ca}.key", "-addext", "basicConstraints=CA:FALSE"] if ca else ["-addext", "keyUsage=critical,keyCertSign"]
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
                    "-subj", subject or f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.pem", *signer,
                    *(word for one in extensions for word in ("-addext", one))], cwd=work, check=True, capture_output=True)


def context(certificate: str | None = None) -> ssl.SSLContext:
    files = (path(f"{certificate}.pem"), path(f"{certificate}.key")) if certificate else ()
    result: ssl.SSLContext = wire.tls_context(path("ca.pem"), *files)
    return result


def tls(**more: str) -> list[str]:
    options = {"certificate": path("server.pem"), "key": path("server.key"), **more}
    return [f"plugins.transport.{t}.tls.{name}={value}" for t in TRANSPORTS for name, value in options.items()]


def with_tokens() -> list[str]:
    lines = (f"{name} {name} {hashlib.sha256(token.encode()).hexdigest()} 2026-01-01 {MINE if name == 'writer' else '*'}\n" for name, token in TOKENS.items())
    return [f"node.access.tokens_file={path('tokens', ''.join(lines))}", f"node.access.cluster_secret_file={path('secret', 'a-secret-of-this-cluster')}"]


class Server(Single):
    def __init__(self, *sets: str, certificate: str | None = None, config: str = "standalone") -> None:
        own = path(f"{config}/{config}.yaml")  # for a test that changes its settings
        super().__init__(sys.argv[1:3], "node.threads=2", "plugins.transport.grpc.listen=127.0.0.1:0", "plugins.transport.resp.listen=127.0.0.1:0",
                         "plugins.procedure.redis={commands: {timeout: 1m}}", f"plugins.transport.rest.tls.peer_ca={path('ca.pem')}",
                         f"plugins.transport.grpc.tls.peer_ca={path('ca.pem')}", *sets, context=context(certificate),
                         config=own if os.path.exists(own) else config)
        shortly("kvsd is ready", self.ready)

    def http(self, verb: str, target: str, body: Any = None, token: str | None = None, certificate: str | None = None,
             headers: tuple[tuple[str, str], ...] = ()) -> wire.Answer:
        c = self.connect(context(certificate))
        headers += (("Authorization", f"Bearer {token}"),) if token else ()
        answer: wire.Answer = c.ask(verb, target, None if body is None else json.dumps(body), headers + (() if body is None else wire.JSON))
        c.close()
        return answer

    def grpc(self, table: str, token: str | None = None, certificate: str | None = None) -> int | None:
        """The status of Items.Get for the key k; None if the connection is refused."""
        message = b"\x0a%c%s\x12\x01k" % (len(table), table.encode())
        words = ["curl", "-sS", "--noproxy", "*", "--http2", "--cacert", path("ca.pem"), "-D", "-", "-o", os.devnull, "--data-binary", "@-",
                 "-H", "content-type: application/grpc", "-H", "te: trailers", f"https://127.0.0.1:{self.port_of('grpc')}/kvs.v1.Items/Get"]
        words += ["-H", f"authorization: Bearer {token}"] if token else []
        words += ["--cert", path(f"{certificate}.pem"), "--key", path(f"{certificate}.key")] if certificate else []
        run = subprocess.run(words, input=len(message).to_bytes(5, "big") + message, capture_output=True, check=False)
        found = re.search(rb"grpc-status: (\d+)", run.stdout)
        return int(found[1]) if found else None

    def redis(self, token: str | None = None, certificate: str | None = None) -> resp.Client:
        client = resp.Client(("127.0.0.1", self.port_of("resp")), wire.WAIT_S, context(certificate))
        if token is not None:
            reply = client("HELLO", 3, "AUTH", "default", token)
            check(not isinstance(reply, resp.Error), f"HELLO: {reply}")
        return client

    def create(self, *tables: str, certificate: str | None = None) -> None:
        """Creates tables. Those that are not for Redis get the item k."""
        for name in tables:
            wire.expect(self.http("POST", "/v1/tables", {"name": name, "partitions": 1, "replication_factor": 1}, TOKENS["admin"], certificate), 201)
            if not name.startswith("redis-"):
                wire.expect(self.http("PUT", f"/v1/tables/{name}/items/k", "v", TOKENS["admin"], certificate), 201)

    def reload(self) -> None:
        for _ in range(2):  # the first to end may be the server's own, with older files
            before = self.log().count("event=reloaded file=")
            self.signal(signal.SIGHUP)
            shortly("the reload ends", lambda: self.log().count("event=reloaded file=") > before)


def pair(*sets: str, first: tuple[str, ...] = (), second: tuple[str, ...] = ()) -> tuple[Server, Server]:
    """A server with the tables, and one that only stores: it forwards requests for items, and relays those for tables."""
    a = Server(*sets, *first)
    a.create("orders", "payroll", "redis-0", "redis-channels")
    return a, Server(*sets, *second, f"plugins.service.storage.metadata=[https://127.0.0.1:{a.address[1]}]", config="storage")


def word(client: resp.Client, *words: object) -> str:
    """The code of an error reply, "closed", or "ok"."""
    try:
        reply = client(*words)
    except OSError:
        return "closed"
    return reply.split()[0] if isinstance(reply, resp.Error) else "ok"


certify("ca", ca=None)
certify("server", "subjectAltName=DNS:localhost,IP:127.0.0.1", "extendedKeyUsage=serverAuth")
