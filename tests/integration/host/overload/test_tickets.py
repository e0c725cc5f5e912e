# SPDX-License-Identifier: MIT
"""TLS sessions are resumed, but not beyond a certificate or the trust in it."""
import signal
import socket
import ssl
from pathlib import Path
from typing import Any

import pytest
from greetings import EXCHANGES, connect, context_for, is_served
from harness import until

VERSIONS = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3


class Visitor:
    def __init__(self, server, kind, version, folder):
        self.server, self.kind, self.session = server, kind, None
        self.context = context_for(kind, folder)
        self.context.maximum_version = version
        self.context.load_cert_chain(folder / "client.pem", folder / "client.key")

    def visit(self):
        try:
            with connect(self.server, self.kind, self.context, self.session) as sock:
                if not is_served(sock, self.kind):
                    return "refused"
                self.session = sock.session
                return "resumed" if sock.session_reused else "new"
        except OSError:
            return "refused"


def visits(visitors):
    return [v.visit() for v in visitors]


@pytest.fixture
def visitors(start, pki, tmp_path):
    def of_new_server(**files):
        (s,) = start(1, *pki.settings(**files)).servers
        return [Visitor(s, k, v, tmp_path) for k in EXCHANGES for v in VERSIONS]

    return of_new_server


def test_a_client_presents_its_certificate_each_time(visitors):
    crowd = visitors(client_ca="ca.pem")
    assert visits(crowd) + visits(crowd) == ["new"] * 12


def test_a_ticket_ends_with_a_reload(visitors, pki):
    crowd = visitors()
    assert visits(crowd) == ["new"] * 6
    until("all resume", lambda: visits(crowd) == ["resumed"] * 6)
    pki("mv stranger.key server.key; mv stranger.pem server.pem")
    crowd[0].server.process.send_signal(signal.SIGHUP)
    until("none trusts it", lambda: visits(crowd) == ["refused"] * 6)


def shorten(pki, name, seconds):
    """Issues the certificate again."""
    pki(
        ": >index; echo 01 >serial; printf '%s\\n' [ca] default_ca=it [any] [it] "
        "database=index serial=serial new_certs_dir=. default_md=sha256 policy=any "
        ">ca.cnf; pki_dir=.; pki_openssl ca -batch -notext -preserveDN -config ca.cnf "
        f"-cert ca.pem -keyfile ca.key -extfile names -in {name}.csr -out {name}.pem "
        f"-enddate $(date -u -d '{seconds} seconds' +%y%m%d%H%M%SZ)"
    )


def test_a_ticket_ends_with_the_certificate(visitors, pki):
    for seconds in 3, 12, 48:  # a busy machine needs longer
        shorten(pki, "server", seconds)
        crowd = visitors()
        if (seen := visits(crowd) + visits(crowd))[6:] == ["resumed"] * 6:
            break
    assert seen == ["new"] * 6 + ["resumed"] * 6
    until("all are refused", lambda: visits(crowd) == ["refused"] * 6)


def test_a_client_that_only_sends_has_nothing_unread(
    start: Any, pki: Any, tmp_path: Path
) -> None:
    """Otherwise its close would be a reset, which discards its requests."""
    (s,) = start(1, *pki.settings()).servers
    for kind in "rest", "resp":
        context = context_for(kind, tmp_path)
        with connect(s, kind, context) as quiet, connect(s, kind, context) as later:
            assert is_served(later, kind)
            quiet.setblocking(False)
            with pytest.raises(BlockingIOError):
                socket.socket.recv(quiet, 1, socket.MSG_PEEK)


def test_the_master_key_lasts_a_day(visitors: Any, tmp_path: Path) -> None:
    def set_clock(seconds: int) -> None:
        with clock.open("r+") as file:
            file.write(f"--000000{seconds:+012d}")

    crowd, clock = visitors(), tmp_path / "clock"
    server = crowd[0].server
    server.stop()
    clock.touch()
    set_clock(-23 * 3600 - 1800)
    server.shim(KVS_SHIM=str(clock))
    server.start()
    until("it listens", lambda: "refused" not in visits(crowd))
    set_clock(0)
    until("all resume", lambda: visits(crowd) == ["resumed"] * 6)
    set_clock(1801)  # the tickets themselves are still valid
    assert visits(crowd) + visits(crowd) == ["new"] * 6 + ["resumed"] * 6
