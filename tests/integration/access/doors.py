# SPDX-License-Identifier: MIT
"""Purposes of certificates, versions of TLS, reloads, and subscribers that change their token.

    doors.py SOURCE_DIR BUILD_DIR"""
import os
import ssl
import warnings

from world import TOKENS, Server, certify, context, path, same, tls, with_tokens, word
from harness import shortly
from wire import check, expect


def purposes(server: Server) -> None:
    certify("plain")
    certify("mail", "extendedKeyUsage=emailProtection")
    for name in ("client", "server", "plain", "mail", None):
        got = (server.http("GET", "/v1/tables/orders/items/k", certificate=name).status, server.grpc("orders", certificate=name))
        same(got, (403, None) if name in ("mail", None) else (200, 0), f"the certificate {name}")
        try:
            reply = word(server.redis(certificate=name), "PING")
        except OSError:
            reply = "closed"
        same(reply, "closed" if name in ("mail", None) else "ok", f"Redis with the certificate {name}")


def reloads(server: Server) -> None:
    """Certificates are freed when their last connection has ended."""
    def held() -> str:
        lines = server.ask("GET", "/metrics").body.decode().splitlines()
        return str(next(line for line in lines if 'tag="transport.tls"' in line))

    before, web, redis = held(), server.connect(), server.redis(certificate="client")
    for _ in range(3):
        server.reload()
    expect(web.ask("GET", "/healthz"), 200)
    same(redis("PING"), "PONG", "a connection from before the reloads")
    web.close()
    redis.close()
    shortly("the former certificates are freed", lambda: held() == before)


def speaks_old_tls(server: Server) -> bool:
    old = context("client")
    old.set_ciphers("ALL:@SECLEVEL=0")
    with warnings.catch_warnings(action="ignore"):
        old.minimum_version = old.maximum_version = ssl.TLSVersion.TLSv1_1
    try:
        server.connect(old).close()
    except OSError:
        return False
    return True


def versions(server: Server) -> None:
    check(not speaks_old_tls(server), "a new server accepts TLS 1.1")
    server.stop()
    with open(os.path.join(server.work, "data", "format"), "w", encoding="ascii") as f:
        f.write("kvs 6\n0.6.0\n")
    for sets, expected in (((), False), (("plugins.transport.rest.tls.min_version=auto",), False), (("plugins.transport.rest.tls.min_version=1.0",), True)):
        server.start(*sets)
        same(speaks_old_tls(server), expected, f"TLS 1.1 after an upgrade, with {sets}")
        server.stop()


def subscribers() -> None:
    """A subscription lasts as long as the latest token of its connection."""
    server = Server(*tls(), *with_tokens())
    admin = TOKENS["admin"]
    tokens = {name: server.http("POST", "/v1/tokens", {"name": name, "role": "operator"}, admin).json()["token"] for name in ("former", "new", "other")}
    shortly("the tokens are valid", lambda: server.http("GET", "/v1/tables", token=tokens["other"]).status == 200)
    clients = [server.redis(tokens["former"]) for _ in range(6)]  # some share a loop
    for client in clients:
        client("SUBSCRIBE", "news")
    for i, client in enumerate(clients[:4]):
        same(client("AUTH", tokens["new" if i < 2 else "other"]), "OK", "AUTH")
    publisher = server.redis(admin)
    for name, count in (("former", 4), ("other", 2), ("new", 0)):
        expect(server.http("DELETE", f"/v1/tokens/{name}", token=admin), 204)
        for client in clients[count:]:
            same(client.file.read(1), b"", f"a subscriber with the deleted token {name}")
        del clients[count:]
        publisher("PUBLISH", "news", name)
        for client in clients:
            same(client.read(), [b"message", b"news", name.encode()], "the next message")
    server.stop()


certify("client", "extendedKeyUsage=clientAuth")
mutual = Server(*tls(client_ca=path("ca.pem")), certificate="client")
mutual.create("orders", certificate="client")
purposes(mutual)
reloads(mutual)
versions(mutual)
subscribers()
print("doors: as expected")
