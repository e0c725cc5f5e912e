# SPDX-License-Identifier: MIT
"""A directory or an issuer stops in the middle of a message, or offers only old TLS."""
import contextlib
import os
import random
import select
import socket
import threading
from pathlib import Path

import pytest
from company import Provider, configure, finding, login
from parties import Directory
from harness import shortly
from world import Server, tls, with_tokens

if not Directory.is_installed():
    pytest.skip("slapd and ldap-utils are not installed", allow_module_level=True)

GRANT = "viewer * ldap user *"


class Stall:
    """A relay. Of the response to a client's n-th turn it passes on only a part."""

    def __init__(self, port: int, turn: int) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.port, self.turn, self.is_given_up = port, turn, False
        self.rng = random.Random(os.environ.get("KVS_SEED", "1"))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while near := self.listener.accept()[0]:
            threading.Thread(target=self.carry, args=(near,), daemon=True).start()

    def carry(self, near: socket.socket) -> None:
        far = last = socket.create_connection(("127.0.0.1", self.port))
        turn, is_cut = 0, False
        with near, far, contextlib.suppress(OSError):
            while not is_cut:
                one = select.select([far, near], [], [])[0][0]
                if not (data := one.recv(1 << 16)):
                    return
                turn, last = turn + (one is near and last is far), one
                is_cut = one is far and turn == self.turn
                end = self.rng.randrange(1, len(data)) if is_cut else None
                (far if one is near else near).sendall(data[:end])
            while near.recv(1 << 16):
                pass
        self.is_given_up |= is_cut


def test_the_next_directory_takes_over() -> None:
    directory = Directory()
    stalls = [Stall(directory.port, 1), Stall(directory.port, 3)]
    urls = [f"ldaps://{stall.address}" for stall in stalls]
    stalls.append(Stall(directory.plain_port, 2))
    urls += [f"ldap://{stalls[-1].address}", directory.settings()["url"]]
    issuer = Provider()
    stalls.append(Stall(int(issuer.url.rsplit(":", 1)[1]), 1))
    oidc = issuer.settings(issuer=f"https://{stalls[-1].address}")
    configure({"ldap": directory.settings(url=" ".join(urls)), "oidc": oidc}, GRANT)
    server = Server(*tls(), *with_tokens())
    assert login(server, "ann").status == 200
    shortly("the calls end", lambda: stalls[0].is_given_up and stalls[-1].is_given_up)
    server.stop()


def test_old_tls_needs_a_setting_or_an_upgraded_server() -> None:
    def restart(version: str) -> None:
        configure({"ldap": directory.settings(min_version=version)}, GRANT)
        server.stop()
        server.start()

    def assert_refusal() -> None:
        body = {"name": "ann", "password": "ann-secret"}
        shortly("a hint", lambda: "TLS 1.2" in finding(server, "directory_unreachable"))
        assert server.http("POST", "/v1/login", body).status == 503

    directory = Directory("TLSCipherSuite NORMAL:-VERS-ALL:+VERS-TLS1.0")
    configure({"ldap": directory.settings()}, GRANT)
    server = Server(*tls(), *with_tokens())
    assert_refusal()
    restart("1.0")
    assert login(server, "ann").status == 200
    Path(server.work, "data/format").write_text("kvs 8\n")
    restart("auto")
    assert_refusal()
    server.stop()
