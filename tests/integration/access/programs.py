# SPDX-License-Identifier: MIT
"""Programs that keep their connection while the server does, and use their newest credential."""
import http.client
import json
import select
import socket
import socketserver
import ssl
import subprocess
import threading
from contextlib import suppress
from dataclasses import dataclass

import grpc
import resp
from company import BUILD, SOURCE
from wire import WAIT_S
from world import Server, context, path, word

LIBRARIES = ("c", "cxx", "python", "asyncio", "javascript", "java")


@dataclass
class Credential:
    name: str
    token: str | None = None  # also in the file NAME.token
    password: tuple[str, str] | None = None
    certificate: str | None = None

    def headers(self) -> dict[str, str]:
        return {"authorization": f"Bearer {self.token}"} if self.token else {}


class Program:
    def __init__(self, server: Server, credential: Credential) -> None:
        self.server, self.credential = server, credential
        self.name = f"{type(self).__name__} with {credential.name}"

    def works(self) -> bool:
        raise NotImplementedError

    def close(self) -> None:
        pass


class Http(Program):
    kept: http.client.HTTPSConnection | None = None

    def works(self) -> bool:
        for _ in range(2):
            if self.kept is None or self.kept.sock is None:
                secure = context(self.credential.certificate)
                self.kept = http.client.HTTPSConnection(
                    *self.server.address, timeout=WAIT_S, context=secure
                )
            try:
                self.kept.request(
                    "GET", "/v1/tables/t/items/k", None, self.credential.headers()
                )
                response = self.kept.getresponse()
                return bool(response.read()) and response.status == 200
            except OSError:
                self.kept = None
        return False


class Redis(Program):
    kept: resp.Client | None = None
    shown: object = None

    def works(self) -> bool:
        words = self.credential.password or (self.credential.token,)
        for _ in range(2):
            with suppress(OSError):
                if self.kept is None:
                    self.kept = self.server.redis(
                        certificate=self.credential.certificate
                    )
                    self.shown = (None,)
                if self.shown != words and word(self.kept, "AUTH", *words) == "ok":
                    self.shown = words
                result = word(self.kept, "GET", "k")
                if result != "closed":
                    return bool(result == "ok")
            self.kept = None
        return False


class Grpc(Program):
    """A sidecar adds TLS, because a channel of this library cannot change its certificate."""

    def __init__(self, server: Server, credential: Credential) -> None:
        super().__init__(server, credential)
        self.sidecar = socketserver.ThreadingTCPServer(("127.0.0.1", 0), self.relay)
        self.sidecar.daemon_threads = True
        threading.Thread(target=self.sidecar.serve_forever, daemon=True).start()
        options = [
            ("grpc.enable_http_proxy", 0),
            ("grpc.max_reconnect_backoff_ms", 200),
        ]
        self.channel = grpc.insecure_channel(
            f"127.0.0.1:{self.sidecar.server_address[1]}", options
        )

    def relay(self, near: socket.socket, *_: object) -> None:
        secure = context(self.credential.certificate)
        secure.set_alpn_protocols(["h2"])
        with suppress(OSError), secure.wrap_socket(
            socket.socket(), server_hostname="localhost"
        ) as far:
            far.connect(("127.0.0.1", self.server.port_of("grpc")))
            far.setblocking(False)
            while True:
                for one in select.select([near, far], [], [])[0]:
                    with suppress(ssl.SSLWantReadError):
                        if not (piece := one.recv(1 << 16)):
                            return
                        (far if one is near else near).sendall(piece)

    def works(self) -> bool:
        get = self.channel.unary_unary("/kvs.v1.Items/Get")
        for _ in range(2):
            try:
                return bool(
                    get(
                        b"\x0a\x01t\x12\x01k",
                        WAIT_S,
                        [*self.credential.headers().items()],
                    )
                )
            except grpc.RpcError as error:
                print(self.name, error.code(), error.details())
                if error.code() != grpc.StatusCode.UNAVAILABLE:
                    break
        return False

    def close(self) -> None:
        self.channel.close()


class Library(Program):
    """A client library, through its adapter in tests/clients."""

    def __init__(self, server: Server, credential: Credential, language: str) -> None:
        super().__init__(server, credential)
        self.name = f"{language} with {credential.name}"
        script = 'source_dir=$0 build_dir=$1; . "$0/tests/clients/adapters.sh"'
        script += '; adapter_of "$2" && exec "${adapter[@]}"; echo "$why" >&2'
        self.adapter = subprocess.Popen(
            ["bash", "-c", script, SOURCE, BUILD, language],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.options = {
            "endpoints": [f"https://127.0.0.1:{server.address[1]}"],
            "timeout": WAIT_S * 1000,
            "ca_file": path("ca.pem"),
        }
        if credential.certificate:
            self.options["cert_file"] = path(f"{credential.certificate}.pem")
            self.options["key_file"] = path(f"{credential.certificate}.key")
        else:
            self.options["token_file"] = path(f"{credential.name}.token")

    def works(self) -> bool:
        assert self.adapter.stdout is not None
        question, self.options = {**self.options, "calls": [["get", "k"]]}, {}
        print(json.dumps(question), file=self.adapter.stdin, flush=True)
        return "error" not in json.loads(self.adapter.stdout.readline())[0]

    def close(self) -> None:
        self.adapter.kill()
        self.adapter.wait()
