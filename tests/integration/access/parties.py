# SPDX-License-Identifier: MIT
"""An OpenID Connect issuer, an LDAP directory and a browser."""
import atexit
import contextlib
import http.client
import json
import os
import re
import select
import shutil
import socket
import socketserver
import ssl
import subprocess
import threading
import time
import urllib.parse
from typing import Any

from world import context, path
import ports
from harness import shortly
from wire import WAIT_S, check

BASE = "dc=example,dc=org"
SLAPD = shutil.which("slapd") or "/usr/sbin/slapd"


def launch(words: list[str], port: int) -> subprocess.Popen[bytes]:
    with open(path(f"{port}.log"), "wb") as log:
        process = subprocess.Popen(words, stdout=log, stderr=log)
    atexit.register(process.kill)

    def listens() -> bool:
        with open(path(f"{port}.log"), encoding="utf-8") as f, socket.socket() as s:
            check(process.poll() is None, f"{words[0]} has ended: {f.read()}")
            return s.connect_ex(("127.0.0.1", port)) == 0

    shortly(f"{words[0]} listens", listens)
    return process


class Browser:
    """It has one set of cookies, because all sites are on one host."""

    def __init__(self) -> None:
        self.cookies: dict[str, str] = {}

    def open(self, url: str, body: str | None = None, headers: dict[str, str] | None = None) -> tuple[int, str, str]:
        """Returns the status, where it redirects to, and the body."""
        parts = urllib.parse.urlsplit(url)
        check(parts.hostname == "127.0.0.1", f"the browser is sent to {url}")
        c = http.client.HTTPSConnection("127.0.0.1", parts.port, timeout=WAIT_S, context=context())
        c.request("GET" if body is None else "POST", f"{parts.path}?{parts.query}".rstrip("?"), body,
                  {"Cookie": "; ".join(map("=".join, self.cookies.items())), "Content-Type": "application/x-www-form-urlencoded", **(headers or {})})
        response = c.getresponse()
        for line in response.headers.get_all("Set-Cookie", []):
            name, _, value = line.split(";")[0].partition("=")
            self.cookies[name] = value
        result = response.status, urllib.parse.urljoin(url, response.headers.get("Location", "")), response.read().decode()
        c.close()
        return result

    def sign_in(self, url: str, user: str) -> str:
        """Follows redirects and fills in forms, until the issuer sends it back. Returns that address."""
        form = None
        while "/session/callback" not in url.split("?")[0]:
            status, url, page = self.open(url, form)
            check(status in (200, 303), f"{url}: {status} {page[:300]}")
            prompt = re.search(r'name="prompt" value="(\w+)"', page)
            form = f"prompt={prompt[1]}&login={user}&password=any" if prompt else None
        return url


class Issuer:
    def __init__(self, redirect: str) -> None:
        port = ports.reserve()
        self.url = f"https://127.0.0.1:{port}"
        self.process = launch(["node", os.path.join(os.path.dirname(__file__), "issuer.mjs"), path(""), str(port), redirect], port)

    def token(self, key: str = "rsa-main", header: dict[str, Any] | None = None, **claims: Any) -> str:
        """A valid token of the writer `shop`, unless the arguments say otherwise. None removes a claim."""
        now = int(time.time())
        claims = {"iss": self.url, "aud": "kvs", "sub": "shop", "groups": ["others", "writers"], "iat": now - 3600, "exp": now + 3600, **claims}
        body = {"key": key, "header": {"alg": "RS256" if key.startswith("rsa") else "ES256", "kid": key, **(header or {})},
                "claims": {name: value for name, value in claims.items() if value is not None}}
        return Browser().open(f"{self.url}/forge", json.dumps(body))[2]

    def pod_token(self, key: str, **claims: Any) -> str:
        return self.token(key, iss=f"{self.url}/cluster", aud=["kvs"], sub="system:serviceaccount:shop:web", groups=None, padding="x" * 2000, **claims)

    def publish(self, *keys: str) -> None:
        Browser().open(f"{self.url}/cluster/keys", json.dumps(keys))


class Directory:
    """Ann, Bob and Jörg M are in the group `shop (eu)`, and Eve is in none. Each password is the name with "-secret"."""

    def __init__(self, *more: str) -> None:
        self.port, self.plain_port = ports.reserve(), ports.reserve()
        os.mkdir(data := path(f"directory-{self.port}"))
        settings = [*(f"include /etc/ldap/schema/{name}.schema" for name in ("core", "cosine", "nis")), "modulepath /usr/lib/ldap", "moduleload back_mdb",
                    "allow bind_anon_dn", f"TLSCertificateFile {path('server.pem')}", f"TLSCertificateKeyFile {path('server.key')}", "security tls=1", *more,
                    "database mdb", f"suffix {BASE}", f"rootdn cn=kvs,{BASE}", "rootpw kvs-secret", f"directory {data}", "dbnosync"]
        path("slapd.conf", "\n".join(settings) + "\n")
        self.start()
        self.change("-a", f"dn: {BASE}\nobjectClass: domain\n",
                    *(f"dn: uid={name},{BASE}\nobjectClass: account\nobjectClass: simpleSecurityObject\nuserPassword: {name}-secret\n" for name in ("ann", "bob", "eve", "jörg m")),
                    f"dn: cn=shop (eu),{BASE}\nobjectClass: groupOfNames\nmember: uid=ann,{BASE}\nmember: uid=bob,{BASE}\nmember: uid=jörg m,{BASE}\n")

    @staticmethod
    def is_installed() -> bool:
        return bool(shutil.which(SLAPD) and shutil.which("ldapmodify"))

    def start(self) -> None:
        urls = f"ldap://127.0.0.1:{self.plain_port} ldaps://127.0.0.1:{self.port}"
        self.process = launch([SLAPD, "-d", "stats", "-f", path("slapd.conf"), "-h", urls], self.port)

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()

    def failures(self) -> int:
        """How many wrong passwords it has seen since its start."""
        with open(path(f"{self.port}.log"), "rb") as log:
            return log.read().count(b"err=49")

    def settings(self, **more: Any) -> dict[str, Any]:
        return {"url": f"ldaps://127.0.0.1:{self.port}", "ca_file": path("ca.pem"), "base": BASE,
                "bind_dn": f"cn=kvs,{BASE}", "bind_password_file": path("search", "kvs-secret"), **more}

    def set_password(self, name: str, password: str) -> None:
        self.change("-c", f"dn: uid={name},{BASE}\nreplace: userPassword\nuserPassword: {password}\n")

    def change(self, option: str, *entries: str) -> None:
        run = subprocess.run(["ldapmodify", option, "-x", "-H", f"ldaps://127.0.0.1:{self.port}", "-D", f"cn=kvs,{BASE}", "-w", "kvs-secret"],
                             input="\n".join(entries), encoding="utf-8", env={**os.environ, "LDAPTLS_CACERT": path("ca.pem")}, capture_output=True, check=False)
        check(run.returncode == 0, f"ldapmodify: {run.stderr}")


def slow_to_bind(directory: Directory, seconds: float) -> str:
    """The URL of a relay that delays the password of bind_dn."""
    def relay(client: socket.socket, *_: object) -> None:
        with (contextlib.suppress(OSError), secure.wrap_socket(client, server_side=True) as near,
              context().wrap_socket(socket.socket(), server_hostname="localhost") as far):
            far.connect(("127.0.0.1", directory.port))
            while piece := (one := select.select([near, far], [], [])[0][0]).recv(1 << 16):
                time.sleep(seconds if b"kvs-secret" in piece else 0)
                (far if one is near else near).sendall(piece)

    secure = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    secure.load_cert_chain(path("server.pem"), path("server.key"))
    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), relay)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"ldaps://127.0.0.1:{server.server_address[1]}"
