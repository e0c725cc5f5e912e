# SPDX-License-Identifier: MIT
"""Callers with JWTs, certificates and passwords get the responses of a token with the same rights; see callers.sh."""
import concurrent.futures
import itertools
import json
import os
import signal
import subprocess
import sys
import time

from world import MINE, TOKENS, Server, certify, context, pair, path, same, tls, with_tokens, word
import ports
import wire
from parties import BASE, Browser, Directory, Issuer
from harness import Single, shortly
from wire import check, expect

ITEM = "/v1/tables/orders/items/k"
KVSD = os.path.join(sys.argv[2], "bin", "kvsd")
GRANTS = ["admin * oidc/company group admins", f"writer {MINE} oidc/company group writers", f"writer {MINE} oidc/pods user system:serviceaccount:shop:*",
          f"writer {MINE} certificate user spiffe://example.org/*", "viewer * certificate user cn:Nightly Report", f"writer {MINE} ldap group cn=shop (eu),{BASE}"]
pages = ports.reserve()
BOARD = f"https://127.0.0.1:{pages}"
issuer, directory = Issuer(f"{BOARD}/session/callback"), Directory()


def grant(*lines: str) -> None:
    for kind in ("standalone", "storage"):
        os.makedirs(path(f"{kind}/conf.d"), exist_ok=True)
        with open(os.path.join(sys.argv[1], "etc", f"{kind}.yaml"), encoding="utf-8") as f:
            path(f"{kind}/{kind}.yaml", f.read())
        path(f"{kind}/conf.d/grants.yaml", json.dumps({"node": {"access": {"grants": lines}}}))


def plugins(ldap_url: str) -> str:
    ca = path("ca.pem")
    return "plugins.access=" + json.dumps({
        "oidc/company": {"issuer": issuer.url, "audience": "kvs", "ca_file": ca, "client_id": "dashboard", "client_secret_file": path("client", "a secret+\n")},
        "oidc/pods": {"issuer": f"{issuer.url}/cluster", "audience": "kvs", "ca_file": ca, "refresh": "1s", "jwks_url": f"{issuer.url}/cluster/keys",
                      "token_file": path("pod", "of-this-pod\n")},
        "certificate": {},
        "ldap": {"url": ldap_url, "ca_file": ca, "base": BASE, "bind_dn": f"cn=kvs,{BASE}", "bind_password_file": path("search", "kvs-secret\n")}})


def admitted(token: str) -> str:
    for server in (a, b):
        shortly("the keys are fetched", lambda s=server: s.http("GET", ITEM, token=token).status != 503)
        expect(server.http("GET", ITEM, token=token), 200)
    return token


def login(server: Server, name: str, password: str | None = None) -> wire.Answer:
    return server.http("POST", "/v1/login", {"name": name, "password": f"{name}-secret" if password is None else password})


def rights(token: str | None = None, certificate: str | None = None) -> list[object]:
    found: list[object] = []
    for server in (a, b):
        found += [server.http(verb, target, "v" if verb == "PUT" else None, token, certificate).status for verb, target in (
            ("GET", ITEM), ("PUT", ITEM), ("GET", "/v1/tables/payroll/items/k"), ("GET", "/v1/tables/orders"), ("GET", "/v1/tables/payroll"), ("GET", "/v1/tokens"))]
        client = server.redis(token, certificate)
        found += [server.grpc("orders", token, certificate), word(client, "GET", "k"), word(client, "SET", "k", "v"), word(client, "PUBLISH", "news", "v")]
    return found


def twins() -> None:
    certify("shop", "subjectAltName=URI:spiffe://example.org/shop")
    certify("report", subject="/CN=Nightly Report")
    writer, viewer = rights(TOKENS["writer"]), rights(TOKENS["viewer"])
    same(rights(admitted(issuer.token())), writer, "a JWT")
    same(rights(admitted(issuer.pod_token("ec-old"))), writer, "the token of a pod")
    same(rights(certificate="shop"), writer, "a SPIFFE certificate")
    same(rights(certificate="report"), viewer, "a common name")
    same([b.http("GET", ITEM, certificate="shop", headers=(("Origin", origin),)).status for origin in ("https://other.example", "null")], [403, 403], "other sites")
    same(rights(TOKENS["viewer"], "shop"), viewer, "a token beside a certificate")
    same(rights(expect(login(b, "ANN ", "ann-secret"), 200).json()["token"]), writer, "a pass")
    admitted(issuer.token("ec-main"))
    admitted(issuer.token(header={"alg": "PS256"}, groups="writers"))
    who = b.http("GET", "/v1/whoami", token=login(a, "Ann", "ann-secret").json()["token"]).json()
    same((who["name"], who["role"], who["tables"], who["grant"]), ("ldap:ann", "writer", MINE, GRANTS[-1]), "whoami")
    same([b.redis(*how)("ACL", "WHOAMI") for how in ((TOKENS["viewer"],), (None, "report"))], [b"viewer", b"certificate:cn:Nightly Report"], "ACL WHOAMI")
    same(b.http("GET", "/v1/whoami", token=TOKENS["viewer"]).json(), {"name": "viewer", "role": "viewer", "tables": "*"}, "whoami with a token")


def command_line() -> None:
    def run(*words: str, text: str = "") -> subprocess.CompletedProcess[str]:
        return b.kvsctl(*words, status=None, input=text, env=env, text=True)

    env = {"KVS_CA_FILE": path("ca.pem"), "HOME": path("")}
    same(run("login", "ann", text="wrong\n").stderr.count("wrong name or password"), 1, "kvsctl login with a wrong password")
    file = path("token", run("login", "ann", text="ann-secret\n").stdout)
    env["KVS_TOKEN"] = TOKENS["viewer"]
    check("KVS_TOKEN is not used" in run("whoami").stderr, "KVS_TOKEN is sent to a server that may be of another cluster")
    env["KVS_ENDPOINTS"] = f"https://127.0.0.1:{a.address[1]},https://127.0.0.1:{b.address[1]}"
    same(json.loads(run("whoami").stdout)["name"], "viewer", "KVS_TOKEN for one of KVS_ENDPOINTS")
    same(json.loads(run("whoami", "--token-file", file).stdout)["grant"], GRANTS[-1], "kvsctl whoami")

    # The holder of a lock needs the new token to release it.
    former = expect(b.http("POST", "/v1/tokens", {"name": "former", "role": "writer"}, TOKENS["admin"]), 201).json()["token"]
    shortly("the token is valid", lambda: all(server.http("GET", ITEM, token=former).status == 200 for server in (a, b)))
    with subprocess.Popen([*b.kvsctl_words("lock", "orders", "nightly", "--token-file", path("token", former)), "--", "/bin/sh", "-c", "echo held; read line"],
                          env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None
        same(holder.stdout.readline(), b"held\n", "the lock")
        path("token", issuer.token())
        time.sleep(1.1)  # after this, it must read the file before its next request
        expect(b.http("DELETE", "/v1/tokens/former", token=TOKENS["admin"]), 204)
        shortly("the token is refused", lambda: all(server.http("GET", ITEM, token=former).status != 200 for server in (a, b)))
        holder.communicate(b"\n")
    same((holder.returncode, b.http("GET", "/v1/tables/orders/items/nightly", token=TOKENS["admin"]).status), (0, 404), "the released lock")


def strangers() -> None:
    now, good, valid_pass = int(time.time()), issuer.token().split("."), login(a, "ann").json()["token"]
    for why, token in {
        "no signature": issuer.token(header={"alg": "none"}), "the public key as a secret": issuer.token(header={"alg": "HS256"}),
        "another audience": issuer.token(aud=["other"]), "no audience": issuer.token(aud=None), "another issuer": issuer.token(iss=f"{issuer.url}/"),
        "expired": issuer.token(exp=now - 1), "no expiry": issuer.token(exp=None), "too early": issuer.token(nbf=now + 3600), "no name": issuer.token(sub=None),
        "a line break in the name": issuer.token(sub="a\nb"), "other claims": ".".join([good[0], issuer.token(groups=["admins"]).split(".")[1], good[2]]),
        "a foreign key": issuer.token("ec-foreign", {"kid": "ec-main"}), "the key of another issuer": issuer.token("ec-old"),
        "the wrong type of key": issuer.token("ec-main", {"alg": "RS256"}), "crit": issuer.token(header={"crit": ["exp"]}), "jku": issuer.token(header={"jku": issuer.url}),
        "a fourth part": ".".join([*good, "e30"]), "a changed pass": valid_pass[:8] + "AB"[valid_pass[8] == "A"] + valid_pass[9:], "half a pass": valid_pass[:40],
    }.items():
        check(b.http("GET", ITEM, token=token).status in (401, 429), f"a token with {why} is not refused")
    check(word(b.redis(), "AUTH", issuer.token(padding="x" * 13000)) != "ok", "a token of more than 16 KiB is accepted")
    ungranted = issuer.token(groups=["others"])
    check("oidc/company:shop" in expect(b.http("GET", "/v1/whoami", token=ungranted), 403).json()["detail"], "the refusal does not name its caller")
    client = b.redis()
    same([word(client, "AUTH", ungranted), word(client, "CLIENT", "LIST")], ["NOPERM", "NOAUTH"], "Redis without a grant")

    certify("other", ca=None)
    certify("foreign", "subjectAltName=URI:spiffe://example.org/shop", ca="other")
    certify("mail", "subjectAltName=URI:spiffe://example.org/shop", "extendedKeyUsage=emailProtection")
    certify("two", "subjectAltName=URI:spiffe://example.org/a,URI:spiffe://example.org/b")
    certify("imitation", "subjectAltName=URI:cn:Nightly Report")
    for name in ("foreign", "mail", "two", "imitation", None):
        check(b.http("GET", ITEM, certificate=name).status in (401, 403, 429) and b.grpc("orders", certificate=name) != 0 and
              word(b.redis(certificate=name), "PING") in ("NOAUTH", "NOPERM"), f"the certificate {name} is admitted")

    same([login(b, *pair).status for pair in (("ann", "wrong"), ("ann", ""), ("a*", "ann-secret"), ("nobody",), ("eve",))], [401, 400, 401, 401, 403], "sign-ins")
    same([word(client, "AUTH", *pair) for pair in (("ann", "wrong"), ("ann", ""), ("eve", "eve-secret"))], ["WRONGPASS", "WRONGPASS", "NOPERM"], "AUTH")


def lockouts() -> None:
    """One visitor's failures lock out nobody else. Server a trusts this machine as a proxy, and b does not, until it is a TCP proxy there."""
    def forwarded(server: Server, client: str, name: str, password: str) -> int:
        return int(server.http("POST", "/v1/login", {"name": name, "password": password}, headers=(("X-Forwarded-For", client),)).status)

    shortly("guessing is slowed down", lambda: login(b, "guessed", "wrong").status == 429)
    expect(login(b, "ann"), 200)
    for server in (a, b):
        shortly("guessing through a proxy is slowed down", lambda s=server: forwarded(s, "192.0.2.1", "ann", "wrong") == 429)
        same(forwarded(server, "192.0.2.2", "ann", "ann-secret"), 200, "another client of the proxy")
    client, spellings = a.redis(), (" " * n + "Guessed" for n in itertools.count())
    same({word(client, "AUTH", f"user-{n}", "wrong") for n in range(60)}, {"WRONGPASS"}, "many names")
    same(word(client, "AUTH", "ann", "ann-secret"), "ok", "another name behind a proxy that does not name its clients")
    shortly("the spellings of a name share its count", lambda: "too many" in client("AUTH", next(spellings), "wrong"))
    same(forwarded(a, "192.0.2.1", "bob", "bob-secret"), 200, "another name from the same client")
    same({word(client, "AUTH", "b.o.b", "wrong") for _ in range(12)} | {word(client, "AUTH", "bob", "bob-secret")}, {"WRONGPASS", "ok"}, "a similar name")
    path("storage/conf.d/proxy.yaml", "node: {access: {tcp_proxies: [127.0.0.1]}}")
    b.reload()
    clients = (f"192.0.{n // 256}.{n % 256}" for n in itertools.count())
    shortly("a client of a TCP proxy cannot choose its address", lambda: forwarded(b, next(clients), "hidden", "wrong") == 429)
    directory.change("-c", f"dn: uid=ann,{BASE}\nchangetype: modify\nadd: userPassword\nuserPassword: kvs_short\n")
    same(word(client, "AUTH", "ann", "kvs_short"), "ok", "a password that begins like a token")
    code = {"with": "oidc/company", "code": "made-up", "redirect_uri": f"{BOARD}/session/callback", "verifier": "v" * 43, "nonce": "n"}
    same({b.http("POST", "/v1/login", code).status for _ in range(15)}, {401}, "made-up codes")


def dashboards() -> None:
    """The cluster leaves the counting to a dashboard, whether that is in its process or on a server of its own."""
    def sign_in(url: str, name: str, password: str, client: str) -> int:
        return Browser().open(f"{url}/session", json.dumps({"name": name, "password": password}), {"KVS-Dashboard": "1", "X-Forwarded-For": client})[0]

    port = ports.reserve()
    alone = Single(sys.argv[1:3], *tls()[:2], *with_tokens(), f"plugins.transport.rest.tls.peer_ca={path('ca.pem')}", f"plugins.access.audit.file={path('board')}",
                   f"plugins.transport.rest.listen=[127.0.0.1:0, 127.0.0.1:{port}/dashboard]", f"plugins.service.dashboard.cluster=[https://127.0.0.1:{a.address[1]}]",
                   f"plugins.service.dashboard.token_file={path('admin', TOKENS['admin'])}", context=context(), config="dashboard")
    url, guest = f"https://127.0.0.1:{port}", Browser()
    for board in (BOARD, url):
        same({sign_in(board, "jörg m", "wrong", f"192.0.2.{10 + n % 3}") for n in range(15)}, {401}, "wrong passwords of three visitors")
        same(sign_in(board, "jörg m", "jörg m-secret", "192.0.2.9"), 200, "a fourth one")
    same([guest.open(f"{url}{target}", body, {"KVS-Dashboard": "1"})[0] for target, body in (
        ("/v1/tables", None), ("/session", json.dumps({"name": "ann", "password": "ann-secret"})), ("/users", None), ("/mockdata", "{}"), ("/mockdata/1/stop", "{}"))],
        [401, 200, 403, 403, 403], "a guest")
    alone.stop()
    subprocess.run([KVSD, "user", "new", "own", "--role", "viewer", "--file", os.path.join(a.work, "data", "users")], input=b"own-password\n", check=True, capture_output=True)
    for name, password in (("own", "own-password"), ("ann", "ann-secret")):
        user, headers = Browser(), {"KVS-Dashboard": "1", "Content-Type": "application/json"}
        same([user.open(f"{BOARD}{target}", json.dumps({"name": name, "password": password}), headers)[0] for target in ("/session", "/v1/login")],
             [200, 403], "a sign-in through a session, which nobody would count")
    other = next(n["id"] for n in a.http("GET", "/v1/nodes", token=TOKENS["admin"]).json()["nodes"] if n["id"] != "standalone-1")
    user.open(f"{BOARD}/session", json.dumps({"name": "own", "password": "own-password"}), headers)
    shortly("an own user sees the other server", lambda: user.open(f"{BOARD}/v1/nodes/{other}/plugins")[0] == 200)
    user.open(f"{BOARD}/v1/whoami")

    def actions() -> set[str]:
        with open(path("reads"), encoding="utf-8") as f:
            lines = [json.loads(line) for line in f if line.endswith("\n")]
        return {line["action"] for line in lines if line.get("who") == "own" and line["from"].startswith("127.0.0.1:")}

    shortly("the trail has both requests, with the browser's address", lambda: actions() >= {"host.plugins", "host.whoami"})
    check("user=j%C3%B6rg%20m " in alone.log(), "a name is not one word of the log")
    with open(path("board"), encoding="utf-8") as f:
        same([(line.get("who"), line["action"], line["result"]) for line in map(json.loads, f)][-6:],
             [("ldap:jörg m", "dashboard.login", "allowed"), (None, "dashboard.request", "refused"), ("ldap:ann", "dashboard.login", "allowed"),
              *(("ldap:ann", action, "refused") for action in ("users.list", "runs.start", "runs.stop"))], "the dashboard's trail")


def runs() -> None:
    """A guest learns nothing about other tables from what the dashboard's own users have run."""
    operator, guest, headers = Browser(), Browser(), {"KVS-Dashboard": "1", "Content-Type": "application/json"}
    subprocess.run([KVSD, "user", "new", "filler", "--role", "operator", "--file", os.path.join(a.work, "data", "users")], input=b"filler-secret\n", check=True, capture_output=True)
    for browser, name in ((operator, "filler"), (guest, "ann")):
        same(browser.open(f"{BOARD}/session", json.dumps({"name": name, "password": f"{name}-secret"}), headers)[0], 200, name)
    same(operator.open(f"{BOARD}/mockdata", json.dumps({"table": "payroll", "count": 1}), headers)[0], 202, "mock data")
    shortly("the run has ended", lambda: json.loads(operator.open(f"{BOARD}/mockdata/1")[2])["state"] != "running")
    same([json.loads(guest.open(f"{BOARD}/mockdata")[2]), guest.open(f"{BOARD}/mockdata/1")[0]], [{"mockdata": []}, 404], "the runs that a guest sees")


def expiry(seconds: int = 2) -> None:
    end = time.time() + seconds
    token, fresh, ending, renewed = issuer.token(exp=end), issuer.token(), b.redis(), b.redis()
    replies = [word(ending, "AUTH", token), *(word(renewed, *words) for words in (("HELLO", 3, "AUTH", "default", token), ("SUBSCRIBE", "news"), ("AUTH", fresh)))]
    if time.time() >= end:  # the machine was too slow
        expiry(2 * seconds)
        return
    same(replies, ["ok"] * 4, "before the expiry")
    check(b.http("GET", "/v1/tables/orders/items/never?wait=50s", token=token).status in (401, 429), "a wait outlasts its token")
    same([word(ending, "GET", "k"), word(ending, "GET", "k")], ["NOAUTH", "closed"], "Redis after the expiry")
    b.redis(TOKENS["admin"])("PUBLISH", "news", "later")
    same(renewed.read(), [b"message", b"news", b"later"], "a subscriber with a new token")


def browsers() -> None:
    browser, thief = Browser(), Browser()
    same(json.loads(browser.open(f"{BOARD}/session/ways")[2]), {"browser": ["oidc/company"]}, "the ways")
    back = browser.sign_in(f"{BOARD}/session/start?with=oidc/company", "alice")
    thief.open(f"{BOARD}/session/start?with=oidc/company")
    cookies = dict(browser.cookies)
    same([thief.open(back)[0], browser.open(back)[:2]], [401, (303, f"{BOARD}/")], "the way back")
    same(json.loads(browser.open(f"{BOARD}/session")[2])["name"], "oidc/company:alice", "the session")
    same(browser.open(f"{BOARD}/v1/tokens")[0], 200, "an administrator's request")
    same(browser.open(f"{BOARD}/users", json.dumps({"name": "kept", "role": "admin", "password": "outlives-the-grant"}), {"KVS-Dashboard": "1"})[0], 403, "a new user")
    other = next(n["id"] for n in a.http("GET", "/v1/nodes", token=TOKENS["admin"]).json()["nodes"] if n["id"] != "standalone-1")
    shortly("a guest sees the other server", lambda: browser.open(f"{BOARD}/v1/nodes/{other}/requests")[0] == 200)
    thief.cookies = cookies
    same([thief.open(back)[0], thief.open(f"{BOARD}/session")[0]], [401, 401], "a code that was used")

    same([browser.open(f"{BOARD}/session", json.dumps({"name": "ann", "password": password}), {"KVS-Dashboard": "1"})[0] for password in ("wrong", "ann-secret")],
         [401, 200], "a password of the directory")
    same([browser.open(f"{BOARD}{target}")[0] for target in (ITEM, "/v1/tables/payroll/items/k", "/users")], [200, 403, 403], "its rights")


def rotation() -> None:
    old = issuer.pod_token("ec-old")
    waiting = b.redis()
    issuer.publish("ec-old", "ec-new")
    new = issuer.pod_token("ec-new", iat=int(time.time()))
    same(word(waiting, "AUTH", new), "ok", "AUTH with a key that is not known yet")
    admitted(new)
    admitted(old)
    issuer.publish("ec-new")
    shortly("the tokens of a withdrawn key end", lambda: b.http("GET", ITEM, token=old).status in (401, 429))


def reloads() -> None:
    token, valid_pass = issuer.token(), login(b, "ann").json()["token"]
    client = b.redis(token)
    grant(*GRANTS[2:-1])
    b.reload()
    same([word(client, "GET", "k"), word(client, "PING"), b.http("GET", ITEM, token=valid_pass).status], ["NOPERM", "NOPERM", 403], "after their grants are gone")
    grant("viewer * ldap group cn=contractors,*", "viewer * oidc/company group long-*", *GRANTS)
    b.reload()
    check(b.http("PUT", ITEM, "v", valid_pass).status in (401, 429), "a pass outlasts a new grant for a group that it may lack")
    expect(b.http("PUT", ITEM, "v", issuer.token(groups=["long-" + "x" * 300, "writers"])), 403)
    grant(*GRANTS)
    b.reload()


def renewals() -> str:
    with open(path("trail"), encoding="utf-8") as f:
        return "".join(line for line in f if '"who":"ldap:bob"' in line and '"status":200' in line)


def outages() -> None:
    """The server restarts while the issuer is down. Its passes are short now."""
    token = issuer.token(sub="unseen")
    issuer.process.kill()
    b.stop()
    b.start("node.access.pass_time=4s", f"plugins.access.audit.file={path('trail')}")
    shortly("it is ready", b.ready)
    expect(b.http("GET", ITEM, token=token), 200)

    bob = b.redis()
    shortly("bob signs in", lambda: bob.pipeline([("HELLO", 2, "AUTH", "bob", "bob-secret"), ("SET", "k", "v")])[1] == "OK")
    shortly("his pass is renewed", lambda: "host.login" in renewals())
    directory.change("-c", f"dn: uid=bob,{BASE}\nchangetype: delete\n")
    shortly("a user who was deleted is refused", lambda: word(bob, "GET", "k") == "NOAUTH")

    directory.process.send_signal(signal.SIGSTOP)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        hanging = [pool.submit(login, server, "ann") for server in (a, b)]
        expect(b.http("GET", ITEM, token=token), 200)
        same([one.result().status for one in hanging], [503, 503], "sign-ins while the directory hangs")
    directory.process.kill()
    form = json.dumps({"name": "ann", "password": "ann-secret"})
    same({Browser().open(f"{BOARD}/session", form, {"KVS-Dashboard": "1", "X-Forwarded-For": "192.0.2.99"})[0] for _ in range(13)}, {503}, "an outage is no failure")
    b.stop()
    a.stop()


def wrong_settings() -> None:
    for sets, text in ((["plugins.access.certificate={}"], "needs node.access.tokens_file"),
                       ([*with_tokens(), "node.access.grants=[admin * ldap user ann]"], "there is no 'ldap' under plugins.access"),
                       ([*with_tokens(), "plugins.access.certificate={}", "node.access.grants=[admin * certificate ann]"], "expected ROLE TABLES"),
                       (["node.access.trusted_proxies=[10.0.0.0/33]"], "is not an IP address"),
                       ([*with_tokens(), "plugins.access.oidc={issuer: 'http://localhost', audience: kvs}"], "begins with https://"),
                       ([*tls(client_ca=path("ca.pem"), client_certificate="optional")[:4], "plugins.transport.rest.listen=0.0.0.0:0"], "other machines can reach")):
        run = subprocess.run([KVSD, "--check", os.path.join(sys.argv[1], "etc", "standalone.yaml"), *(w for one in sets for w in ("--set", one))],
                             capture_output=True, text=True, check=False)
        check(run.returncode == 2 and text in run.stderr, f"{sets}: {run.stderr}")


wrong_settings()
grant(*GRANTS)
a, b = pair(*tls(client_ca=path("ca.pem"), client_certificate="optional"), *with_tokens(),
            first=(plugins(f"ldap://127.0.0.1:{directory.plain_port}"), f"plugins.transport.rest.listen=[127.0.0.1:0, 127.0.0.1:{pages}/dashboard]",
                   f"plugins.service.dashboard.url={BOARD}", "node.access.trusted_proxies=127.0.0.0/8",
                   f"plugins.access.audit={{file: {path('reads')}, record: reads}}"),
            second=(plugins(f"ldaps://127.0.0.1:{directory.port}"),))
for step in (twins, command_line, browsers, expiry, rotation, reloads, strangers, lockouts, dashboards, runs, outages):
    step()
print("callers: as expected")
