# SPDX-License-Identifier: MIT
"""Each routine change, under open connections of each kind of program with each credential."""
import itertools
import os
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import ports
import pytest
from company import ADMIN, Provider, configure, kvsd, login, openssl, settled, whoami
from parties import BASE, Directory
from harness import shortly
from world import certify, pair, path, tls, with_tokens

pytest.importorskip("grpc")
if not Directory.is_installed():
    pytest.skip("slapd and ldap-utils are not installed", allow_module_level=True)
from programs import LIBRARIES, Credential, Grpc, Http, Library, Program, Redis

KINDS = ("file_token", "cluster_token", "jwt", "password", "certificate")
GRANTS = tuple(
    f"writer * {plugin} user *" for plugin in ("oidc", "ldap", "certificate")
)
End = Callable[[], object]
numbers = itertools.count()


class Company:
    """Programs call the server that forwards. A method for each of KINDS gives them a new
    credential, and returns what ends it."""

    def __init__(self, libraries: tuple[str, ...]) -> None:
        self.issuer, self.directory = Provider(), Directory()
        self.plugins = {
            "oidc": self.issuer.settings(refresh="1s"),
            "ldap": self.directory.settings(bind_dn=f"uid=bob,{BASE}"),
            "certificate": {},
            "audit": {},
        }
        path("search", "bob-secret")
        configure(self.plugins, *GRANTS)
        path("clients.pem", Path(path("ca.pem")).read_text())
        first, second = (
            tuple(
                f"plugins.transport.{name}.listen=127.0.0.1:{ports.reserve()}"
                for name in ("rest", "grpc")
            )
            for _ in range(2)
        )
        secure = tls(client_ca=path("clients.pem"), client_certificate="optional")
        self.servers = a, b = pair(*secure, *with_tokens(), first=first, second=second)
        a.create("t")
        self.credentials = {kind: Credential(kind) for kind in KINDS}
        self.ends: dict[str, End] = {kind: getattr(self, kind)() for kind in KINDS}
        self.programs: list[Program] = []
        for one in self.credentials.values():
            self.programs += [program(b, one) for program in (Http, Grpc, Redis)]
            self.programs += [
                Library(b, one, name) for name in libraries if one.token or name == "c"
            ]

    def reload(self) -> None:
        for server in self.servers:
            server.reload()

    def hand_out(self, kind: str, token: str) -> None:
        shortly(
            "it is accepted",
            lambda: all("role" in whoami(one, token) for one in self.servers),
        )
        self.credentials[kind].token = token
        path(f"{kind}.token", token)

    def file_token(self) -> End:
        words = f"token-{next(numbers)}", "--file", path("tokens")
        token = kvsd("token", "new", *words, "--role=writer").stdout.strip()
        self.reload()
        self.hand_out("file_token", token)
        return lambda: (kvsd("token", "delete", *words), self.reload())

    def cluster_token(self) -> End:
        a, spec = self.servers[0], {"name": f"token-{next(numbers)}", "role": "writer"}
        self.hand_out(
            "cluster_token",
            settled(a, "POST", "/v1/tokens", spec, token=ADMIN).json()["token"],
        )
        return lambda: settled(a, "DELETE", f"/v1/tokens/{spec['name']}", token=ADMIN)

    def jwt(self) -> End:
        self.issuer.add_key()
        key = self.issuer.keys[-1]
        self.hand_out("jwt", self.issuer.token())
        return lambda: self.issuer.keys.remove(key)

    def password(self) -> End:
        """A pass outlasts its password, so only the grant can end it early."""
        password = self.credentials["password"].password = (
            "ann",
            f"password-{next(numbers)}",
        )
        self.directory.set_password(*password)
        configure(self.plugins, *GRANTS)
        self.reload()
        self.hand_out("password", login(self.servers[1], *password).json()["token"])

        def end() -> None:
            if self.credentials["password"].password == password:
                configure(
                    self.plugins, *(line for line in GRANTS if "ldap" not in line)
                )
                self.reload()

        return end

    def certificate(self) -> End:
        """Each is from a CA of its own."""
        self.authority, trusted = f"ca-{next(numbers)}", Path(path("clients.pem"))
        certify(self.authority, ca=None)
        text = Path(path(f"{self.authority}.pem")).read_text()
        path(trusted.name, trusted.read_text() + text)
        self.reload()
        certify("client", ca=self.authority)
        self.credentials["certificate"].certificate = "client"
        return lambda: (
            path(trusted.name, trusted.read_text().replace(text, "")),
            self.reload(),
        )

    def failing(self) -> list[str]:
        return [program.name for program in self.programs if not program.works()]

    def await_all(self) -> None:
        for program in self.programs:
            shortly(f"{program.name} works", program.works)

    def renew(self, kind: str) -> End:
        end, self.ends[kind] = self.ends[kind], getattr(self, kind)()
        time.sleep(1.1)  # libraries read their token file at most once a second
        return end


@pytest.fixture(scope="module", params=[(), LIBRARIES], ids=["transports", "libraries"])
def founded(request: pytest.FixtureRequest) -> Iterator[Company]:
    one = Company(request.param)
    yield one
    for program in one.programs:
        program.close()
    for party in (*reversed(one.servers), one.issuer, one.directory):
        party.stop()


@pytest.fixture
def company(founded: Company) -> Company:
    founded.await_all()
    return founded


@pytest.mark.parametrize("kind", KINDS)
def test_renewal(company: Company, kind: str) -> None:
    former, end = company.credentials[kind].token, company.renew(kind)
    assert company.failing() == []
    end()
    if kind not in ("password", "certificate"):
        shortly(
            "the former one has ended",
            lambda: "role" not in whoami(company.servers[1], former),
        )
    assert all(
        name.endswith(kind) and kind == "certificate" for name in company.failing()
    )
    company.await_all()


@pytest.mark.parametrize("kind", KINDS)
def test_revocation(company: Company, kind: str) -> None:
    company.ends[kind]()
    holders = [
        program for program in company.programs if program.credential.name == kind
    ]
    for program in holders:
        shortly(f"{program.name} is refused", lambda: not program.works())
    assert [
        one.name for one in company.programs if one not in holders and not one.works()
    ] == []
    company.renew(kind)
    company.await_all()


def test_expiry_of_a_renewed_certificate(company: Company) -> None:
    end, ca = int(time.time()) + 6, company.authority
    settings = (
        "[ca]\ndefault_ca=c\n[c]\nnew_certs_dir=.\nrand_serial=yes\ndefault_md=sha256\n"
    )
    path(
        "ca.cnf",
        f"{settings}database={path('index', '')}\npolicy=p\n[p]\ncommonName=supplied\n",
    )
    certify("brief", ca=ca)
    openssl(*"req -new -key brief.key -subj /CN=brief -out brief.csr".split())
    words = f"ca -batch -config ca.cnf -cert {ca}.pem -keyfile {ca}.key -in brief.csr -out brief.pem"
    openssl(
        *words.split(), "-enddate", time.strftime("%y%m%d%H%M%SZ", time.gmtime(end))
    )
    server, brief = company.servers[1], Credential("brief", certificate="brief")
    programs = [program(server, brief) for program in (Http, Grpc, Redis)]
    if any(isinstance(program, Library) for program in company.programs):
        programs.append(Library(company.servers[0], brief, "c"))
    served = [program for program in programs if program.works()]
    assert served == programs or time.time() >= end - 1
    certify("brief", ca=ca)
    shortly("the first one has expired", lambda: time.time() > end + 1)
    for program in served:
        shortly(f"{program.name} presents the new one", program.works)
    for program in programs:
        program.close()


def server_certificate(company: Company) -> Iterator[None]:
    certify(
        "server",
        "subjectAltName=DNS:localhost,IP:127.0.0.1",
        "extendedKeyUsage=serverAuth",
    )
    yield company.reload()


def cluster_secret(company: Company) -> Iterator[None]:
    old, new = Path(path("secret")).read_text(), os.urandom(16).hex()
    for secrets in (f"{old}\n{new}", f"{new}\n{old}", new):
        if secrets == new:
            company.renew("password")  # as happens within pass_time
            yield
        path("secret", secrets)
        for server in company.servers:
            yield server.reload()


def bind_password(company: Company) -> Iterator[None]:
    password = os.urandom(8).hex()
    yield company.directory.set_password("bob", password)
    path("search", password)


def trail(company: Company) -> Iterator[None]:
    for server in company.servers:
        yield Path(server.work, "data/audit.jsonl").unlink()


def issuer(company: Company) -> Iterator[None]:
    yield company.issuer.stop()
    yield company.issuer.start()


def directory(company: Company) -> Iterator[None]:
    yield company.directory.stop()
    yield company.directory.start()


def servers(company: Company) -> Iterator[None]:
    company.issuer.stop()
    for server in company.servers:
        server.stop()
        server.start()
        shortly("kvsd is ready", server.ready)
        yield company.await_all()
    company.issuer.start()


@pytest.mark.parametrize(
    "steps",
    [
        server_certificate,
        cluster_secret,
        bind_password,
        trail,
        issuer,
        directory,
        servers,
    ],
)
def test_rotation_or_restart(
    company: Company, steps: Callable[[Company], Iterator[None]]
) -> None:
    for _ in steps(company):
        assert company.failing() == []
    for credential in company.credentials.values():
        assert Redis(company.servers[1], credential).works(), "a new connection"
