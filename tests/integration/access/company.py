# SPDX-License-Identifier: MIT
"""An imitated issuer with the strictest habits of real ones, and servers that use it."""
import base64
import http.server
import json
import os
import ssl
import subprocess
import sys
import threading
import time
import urllib.parse
from pathlib import Path
from typing import Any

import ports
from harness import shortly
from wire import Answer
from world import TOKENS, Server, path

SOURCE, BUILD = Path(sys.argv[1]), Path(sys.argv[2])
ADMIN = TOKENS["admin"]
Json = dict[str, Any]


def openssl(*words: str, given: bytes = b"") -> bytes:
    return subprocess.run(
        ["openssl", *words], input=given, cwd=path(""), check=True, capture_output=True
    ).stdout


def encode(part: bytes | Json) -> str:
    raw = part if isinstance(part, bytes) else json.dumps(part).encode()
    return base64.urlsafe_b64encode(raw).decode().rstrip("=")


class Provider:
    """It needs a User-Agent, and the name of a client only once. Browsers get `claims`."""

    def __init__(self) -> None:
        self.port = ports.reserve()
        self.url = f"https://127.0.0.1:{self.port}"
        self.keys: list[Json] = []
        self.claims: Json = {}
        self.add_key()
        self.start()

    def add_key(self) -> None:
        name = os.urandom(4).hex()
        openssl("genrsa", "-out", f"{name}.rsa", "2048")
        modulus = (
            openssl("rsa", "-in", f"{name}.rsa", "-noout", "-modulus")
            .decode()
            .split("=")[1]
        )
        self.keys.append(
            {
                "kty": "RSA",
                "kid": name,
                "e": "AQAB",
                "n": encode(bytes.fromhex(modulus)),
            }
        )

    def token(self, *groups: str, **claims: Any) -> str:
        """Signed with the newest key. None removes a claim."""
        now, key = int(time.time()), self.keys[-1]["kid"]
        usual = {
            "iss": self.url,
            "aud": "kvs",
            "sub": "ann",
            "iat": now,
            "exp": now + 3600,
        }
        claims = {**usual, "groups": groups or None, **claims}
        text = encode({"alg": "RS256", "kid": key}) + "."
        text += encode(
            {name: value for name, value in claims.items() if value is not None}
        )
        return (
            text
            + "."
            + encode(
                openssl("dgst", "-sha256", "-sign", f"{key}.rsa", given=text.encode())
            )
        )

    def answer(self, request: http.server.BaseHTTPRequestHandler) -> tuple[int, Json]:
        target, _, query = request.path.partition("?")
        body = request.rfile.read(int(request.headers["Content-Length"] or 0)).decode()
        form = dict(urllib.parse.parse_qsl(body or query))
        if target == "/authorize":
            return 303, {
                "to": f"{form['redirect_uri']}?code={form['nonce']}&state={form['state']}"
            }
        if not request.headers.get("User-Agent", "").startswith("kvs/"):
            return 403, {}
        if target == "/token" and ("client_id" in form) == (
            "Authorization" in request.headers
        ):
            return 401, {"error": "invalid_request"}
        if target == "/token":
            return 200, {"id_token": self.token(nonce=form["code"], **self.claims)}
        if target == "/keys":
            return 200, {"keys": self.keys}
        return 200, {
            "issuer": self.url,
            "jwks_uri": f"{self.url}/keys",
            "authorization_endpoint": f"{self.url}/authorize",
            "token_endpoint": f"{self.url}/token",
        }

    def start(self) -> None:
        answer = self.answer

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                status, body = answer(self)
                text = json.dumps(body).encode()
                self.send_response_only(status)
                self.send_header("Location", body.get("to", "/"))
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

            do_POST = do_GET

        secure = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        secure.load_cert_chain(path("server.pem"), path("server.key"))
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", self.port), Handler)
        self.server.socket = secure.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(
            target=self.server.serve_forever, args=(0.05,), daemon=True
        ).start()

    def stop(self) -> None:
        self.server.shutdown()
        self.server.server_close()

    def settings(self, **more: Any) -> Json:
        return {
            "issuer": self.url,
            "audience": "kvs",
            "ca_file": path("ca.pem"),
            **more,
        }


def configure(plugins: Json, *grants: str) -> None:
    """Writes the settings that servers read at their next start or reload."""
    settings = {"node": {"access": {"grants": grants}}, "plugins": {"access": plugins}}
    for kind in ("standalone", "storage"):
        os.makedirs(path(f"{kind}/conf.d"), exist_ok=True)
        path(f"{kind}/{kind}.yaml", (SOURCE / "etc" / f"{kind}.yaml").read_text())
        path(f"{kind}/conf.d/access.yaml", json.dumps(settings))


def settled(
    server: Server, verb: str, target: str, body: Any = None, **how: Any
) -> Answer:
    """Tries again after a 429 or 503, as clients do."""
    answers: list[Answer] = []

    def is_final() -> bool:
        answers.append(server.http(verb, target, body, **how))
        return answers[-1].status not in (429, 503)

    shortly(f"{target} is served", is_final)
    return answers[-1]


def whoami(
    server: Server, token: str | None = None, certificate: str | None = None
) -> Json:
    return dict(
        settled(
            server, "GET", "/v1/whoami", token=token, certificate=certificate
        ).json()
    )


def login(server: Server, name: str, password: str | None = None) -> Answer:
    return settled(
        server,
        "POST",
        "/v1/login",
        {"name": name, "password": password or f"{name}-secret"},
    )


def finding(server: Server, code: str) -> str:
    """What the status suggests under this code, or nothing."""
    found = settled(server, "GET", "/v1/cluster", token=ADMIN).json()["suggestions"]
    return "".join(json.dumps(one) for one in found if one["code"] == code)


def lines_of(*files: Path) -> list[Json]:
    return [
        json.loads(line) for file in files for line in file.read_text().split("\n")[:-1]
    ]


def await_line(server: Server, **parts: str) -> None:
    """Waits for a line of the trail whose members contain these texts."""
    trail = Path(server.work, "data", "audit.jsonl")

    def fits(line: Json) -> bool:
        return all(text in line.get(name, "") for name, text in parts.items())

    shortly(
        f"the trail has {parts}",
        lambda: trail.exists() and any(map(fits, lines_of(trail))),
    )


def kvsd(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [BUILD / "bin/kvsd", *words], capture_output=True, text=True, check=False
    )
