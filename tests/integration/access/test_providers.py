# SPDX-License-Identifier: MIT
"""The shapes that issuers, directories and certificates have at companies, and their refusals."""
import json
import socket
from collections.abc import Iterator

import ports
import pytest
from company import Provider, await_line, configure, finding, login, whoami
from parties import BASE, Browser, Directory, slow_to_bind
from harness import shortly
from world import Server, certify, path, tls, with_tokens, word

if not Directory.is_installed():
    pytest.skip("slapd and ldap-utils are not installed", allow_module_level=True)

TEAMS = [f"cn=team-{i},{'ou=department,' * 10}{BASE}" for i in range(20)]
PAGES, DOWN = ports.reserve(), ports.reserve()
BOARD = f"https://127.0.0.1:{PAGES}"
issuer, directory = Provider(), Directory()


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    silent = socket.create_server(("127.0.0.1", 0))
    urls = [
        f"ldaps://127.0.0.1:{port}"
        for port in (DOWN, silent.getsockname()[1], directory.port)
    ]
    plugins = {
        "oidc/okta": issuer.settings(
            client_id="kvs", client_secret_file=path("client", "secret")
        ),
        "oidc/public": issuer.settings(
            client_id="kvs", audience="public", refresh="1s"
        ),
        "oidc/keycloak": issuer.settings(
            audience="keycloak", groups_claim="resource_access.kvs.eu.roles"
        ),
        "oidc/cognito": issuer.settings(
            audience="cognito",
            clients_without_audience=["app"],
            groups_claim="cognito:groups",
        ),
        "ldap": directory.settings(
            url=" ".join(urls),
            group_filter="(|(member=%s)(memberUid=%u))",
            group_depth=3,
        ),
        "certificate": {},
    }
    configure(
        {**plugins, "audit": {}},
        "admin * oidc/okta user chief",
        *(f"+writer team-{i} oidc/okta group {team}" for i, team in enumerate(TEAMS)),
        *(f"viewer * {plugin} user *n*" for plugin in plugins),
    )
    one = Server(
        *tls(client_ca=path("ca.pem"), client_certificate="optional"),
        *with_tokens(),
        f"plugins.transport.rest.listen=[127.0.0.1:0, 127.0.0.1:{PAGES}/dashboard]",
        f"plugins.service.dashboard.url={BOARD}",
    )
    one.create("redis-0")
    for audience in "kvs", "public", "keycloak", "cognito":
        token = issuer.token(aud=audience)
        shortly("the plugin has its keys", lambda: "role" in whoami(one, token))
    yield one
    silent.close()
    one.stop()


def test_keycloak_nests_its_roles(server: Server) -> None:
    access = {"account": {"roles": ["other"]}, "kvs.eu": {"roles": ["shop"]}}
    token = issuer.token(aud=["keycloak", "account"], resource_access=access)
    assert whoami(server, token)["groups"] == ["shop"]


@pytest.mark.parametrize(
    "claims", [{"_claim_names": {"groups": "src1"}}, {"hasgroups": True}]
)
def test_entra_id_omits_groups(server: Server, claims: dict[str, object]) -> None:
    assert whoami(server, issuer.token())["role"] == "viewer"
    assert "left out the groups" in whoami(server, issuer.token(**claims))["detail"]
    assert whoami(server, issuer.token(sub="chief", **claims))["role"] == "admin"


def test_cognito_names_only_the_client(server: Server) -> None:
    token = issuer.token(aud=None, client_id="app", **{"cognito:groups": ["shop"]})
    assert whoami(server, token)["groups"] == ["shop"]
    for audience, client in ((None, "other"), (None, None), ("other", "app")):
        assert (
            whoami(server, issuer.token(aud=audience, client_id=client))["status"]
            == 401
        )


@pytest.mark.parametrize("plugin, role", [("okta", "writer"), ("public", "viewer")])
def test_a_user_in_many_groups_enters_the_dashboard(
    server: Server, plugin: str, role: str
) -> None:
    browser, issuer.claims = Browser(), {"groups": TEAMS}
    status, _, page = browser.open(
        browser.sign_in(f"{BOARD}/session/start?with=oidc/{plugin}", "ann")
    )
    assert status < 400, page
    assert json.loads(browser.open(f"{BOARD}/session")[2])["role"] == role
    assert browser.open(f"{BOARD}/v1/tables")[0] == 200


def test_a_certificate_with_only_dns_names(server: Server) -> None:
    certify(
        "web", "subjectAltName=IP:127.0.0.1,DNS:web.shop.svc,DNS:web", subject="/O=shop"
    )
    assert whoami(server, certificate="web")["name"] == "certificate:dns:web.shop.svc"
    for names in ("URI:dns:web.shop.svc", "IP:127.0.0.1"):
        certify("odd", f"subjectAltName={names}", subject="/O=shop")
        assert whoami(server, certificate="odd")["status"] == 401


def test_nested_groups_and_member_uid(server: Server) -> None:
    members = {
        "second": ["shop (eu)", "third"],
        "third": ["second"],
        "fourth": ["third"],
    }
    directory.change(
        "-ac",
        f"dn: cn=unix,{BASE}\nobjectClass: posixGroup\ngidNumber: 1\nmemberUid: ann\n",
        *(
            f"dn: cn={name},{BASE}\nobjectClass: groupOfNames\n"
            + "".join(f"member: cn={one},{BASE}\n" for one in inner)
            for name, inner in members.items()
        ),
    )
    groups = login(server, "ANN", "ann-secret").json()["groups"]
    assert sorted(groups) == [
        f"cn={name},{BASE}" for name in ("second", "shop (eu)", "third", "unix")
    ]
    directory.change(
        "-c",
        *(f"dn: cn={name},{BASE}\nchangetype: delete\n" for name in ("unix", *members)),
    )


def test_connections_of_one_user_share_a_cache(server: Server) -> None:
    first, second, other = (
        server.redis(issuer.token(sub=name, jti=i))
        for i, name in enumerate(("ann", "ann", "ben"))
    )
    redirect = ("CLIENT", "TRACKING", "ON", "REDIRECT", first("CLIENT", "ID"))
    assert (word(second, *redirect), word(other, *redirect)) == ("ok", "ERR")


def test_refusals_have_reasons(server: Server) -> None:
    assert "'guests'" in whoami(server, issuer.token("guests", sub="eve"))["detail"]
    for name in ("ann", "nobody"):
        assert login(server, name, "wrong").json()["detail"] == "wrong name or password"
    client = server.redis()
    client("AUTH", issuer.token(exp=1))
    shortly("a verdict", lambda: word(client, "AUTH", "bob", "bob-secret") == "NOPERM")
    whoami(server, issuer.token(iss="https://other.example"))
    for action, reason in (
        ("host.whoami", "guests"),
        ("host.whoami", "another issuer"),
        ("host.login", "refuses the password"),
        ("host.login", "no directory has this name"),
        ("AUTH", "has expired"),
        ("AUTH", "cn=shop (eu)"),
    ):
        await_line(server, action=action, reason=reason)
        shortly(f"the log says {reason}", lambda: reason in server.log())


def test_the_status_names_who_is_down(server: Server) -> None:
    shortly(
        "it names the directory",
        lambda: f":{DOWN}" in finding(server, "directory_unreachable"),
    )
    issuer.stop()
    shortly(
        "it names the issuer",
        lambda: issuer.url in finding(server, "issuer_unreachable"),
    )
    issuer.start()
    shortly("the issuer is back", lambda: not finding(server, "issuer_unreachable"))


def test_a_stale_bind_password_is_not_repeated(server: Server) -> None:
    assert login(server, "ann").status == 200
    before, body = directory.failures(), {"name": "ann", "password": "ann-secret"}
    path("search", "stale")
    assert {server.http("POST", "/v1/login", body).status for _ in range(12)} == {503}
    shortly("the status says so", lambda: finding(server, "directory_refuses"))
    assert directory.failures() - before < 5
    path("search", "kvs-secret")
    assert login(server, "ann").status == 200


def with_directory(*sets: str, **options: str) -> Server:
    plugins = json.dumps({"ldap": directory.settings(**options)})
    sets += f"plugins.access={plugins}", 'node.access.grants=["viewer * ldap user *"]'
    return Server(*tls(), *with_tokens(), *sets)


def test_a_slow_directory_serves_while_the_next_is_down() -> None:
    url = f"{slow_to_bind(directory, 1.7)} ldaps://127.0.0.1:{DOWN}"
    server = with_directory(url=url)
    assert login(server, "ann").status == 200
    server.stop()


def test_a_pool_tries_a_changed_password_once() -> None:
    server = with_directory("node.access.pass_time=4s")
    pool = [server.redis() for _ in range(12)]
    for client in pool:
        shortly(
            "it signs in", lambda: word(client, "AUTH", "eve", "eve-secret") == "ok"
        )
    before = directory.failures()
    directory.set_password("eve", "changed")
    shortly(
        "their passes end", lambda: all(word(client, "PING") != "ok" for client in pool)
    )
    assert directory.failures() - before <= 2
    assert login(server, "eve", "changed").status == 200
    directory.set_password("eve", "eve-secret")
    server.stop()
