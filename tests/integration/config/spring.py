# SPDX-License-Identifier: MIT
"""The config server as a replacement for a Spring Cloud Config server: unchanged repositories and clients must
work. Each case has its own branch.

    spring.py SOURCE_DIR BUILD_DIR"""
import atexit
import base64
import json
import os
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
from harness import Single
from wire import check, expect

V2 = "application/vnd.spring-cloud.config-server.v2+json"
GIT = {**{k: v for k, v in os.environ.items() if not k.startswith("GIT_")},
       "GIT_CONFIG_GLOBAL": "/dev/null", "GIT_CONFIG_NOSYSTEM": "1"}


class Repository:
    """Collects branches with files, and imports them all at once."""

    def __init__(self, path):
        self.path, self.stream, self.marks = path, b"", 0
        subprocess.run(["git", "init", "-q", "-b", "main", path], env=GIT, check=True)

    def branch(self, name, files):
        self.marks += 1
        self.stream += f"commit refs/heads/{name}\ncommitter t <t@t> {self.marks} +0000\ndata 0\n".encode()
        for path, text in files.items():
            data = text if isinstance(text, bytes) else text.encode()
            self.stream += f'M 644 inline "{path}"\ndata {len(data)}\n'.encode() + data + b"\n"

    def done(self):
        subprocess.run(["git", "-C", self.path, "fast-import", "--quiet"], input=self.stream, env=GIT, check=True)


def sources(answer):
    """Checks a response and returns its sources as [(file, {key: value}), ..]."""
    o = expect(answer, 200).json()
    check(list(o) == ["name", "profiles", "label", "version", "state", "propertySources"], "members", answer)
    check(len(o["version"]) == 40 and o["state"] == "", "version or state", answer)
    return [(s["name"].split("/repo/")[-1], s["source"]) for s in o["propertySources"]]


# ---- a branch for each case: files, request (LABEL is replaced by the branch), expected sources -------

EVERY = {f"{name}{profile}{end}": f"{'x=' if end == '.properties' else 'x: '}'{name}{profile}{end}'"
         for name in ("application", "shop") for profile in ("", "-a", "-b") for end in (".properties", ".yml", ".yaml")}
SHOP = {"shop.yml": "a: 1\n", "application.yml": "a: 2\n"}
INCLUDES = {
    "application.yml": "spring.profiles: {include: 'db, log', group: {x: [eu, pre-y], pre-y: x}}\na: 0\n---\n"
                       "spring.config.activate.on-profile: db\nb: 1",
    "shop-x.yml": "a: 1", "shop-eu.yml": "a: 2", "shop-pre-y.yml": "a: 3", "shop-db.yml": "a: 4", "shop-default.yml": "a: 5",
}
IMPORTS = {
    "sub/one.yml": "a: 2\n---\na: 3\nspring.config.import: two.properties\n---\nspring.config.activate.on-profile: y\na: 4",
    "sub/two.properties": "a=5\nspring.config.import=one.yml,two.properties",
}
DOCUMENTS = """a: base
---
spring.config.activate.on-profile: x
a: x
---
# nothing
---
spring:
  profiles: '!x'
a: not x
"""
SOURCES = [
    (SHOP, "/shop/default/LABEL", [("shop.yml", {"a": 1}), ("application.yml", {"a": 2})]),
    (SHOP, "/other/prod/LABEL", [("application.yml", {"a": 2})]),
    (SHOP, "/application/prod/LABEL", [("application.yml", {"a": 2})]),
    ({"notes.txt": "x"}, "/shop/default/LABEL", []),
    (EVERY, "/shop/a,b/LABEL", [(f"{name}{profile}{end}", None) for profile in ("-b", "-a", "")
                                for name in ("shop", "application") for end in (".properties", ".yml", ".yaml")]),
    (EVERY, "/shop/a%2Cb/LABEL", [(f"{name}{profile}{end}", None) for profile in ("-b", "-a", "")
                                  for name in ("shop", "application") for end in (".properties", ".yml", ".yaml")]),
    ({**SHOP, "shop-default.yml": "a: 3"}, "/shop/default/LABEL",
     [("shop-default.yml", {"a": 3}), ("shop.yml", {"a": 1}), ("application.yml", {"a": 2})]),
    ({"a.yml": "x: 1", "b.yml": "x: 2", "application.yml": "x: 3"}, "/a,b/default/LABEL",
     [("b.yml", {"x": 2}), ("a.yml", {"x": 1}), ("application.yml", {"x": 3})]),
    ({"Shop.yml": "a: 1", "shop.json": "{}", "x/shop.yml": "a: 2"}, "/shop/default/LABEL", []),
    ({"x/shop.yml": "a: 2"}, "/x(_)shop/default/LABEL", [("x/shop.yml", {"a": 2})]),
    ({"shop.yml": DOCUMENTS}, "/shop/x/LABEL",
     [("shop.yml (document #1)", {"spring.config.activate.on-profile": "x", "a": "x"}),
      ("shop.yml (document #0)", {"a": "base"})]),
    ({"shop.yml": DOCUMENTS}, "/shop/default/LABEL",
     [("shop.yml (document #2)", {"spring.profiles": "!x", "a": "not x"}), ("shop.yml (document #0)", {"a": "base"})]),
    ({"shop.properties": "a=1\n#---\nspring.config.activate.on-profile=default\na=2\n"}, "/shop/default/LABEL",
     [("shop.properties (document #1)", {"spring.config.activate.on-profile": "default", "a": "2"}),
      ("shop.properties (document #0)", {"a": "1"})]),
    ({"shop.yml": "", "shop.properties": "# nothing\n", "application.yml": "---\n---\na: 1\n"}, "/shop/default/LABEL",
     [("application.yml", {"a": 1})]),
    (INCLUDES, "/shop/x/LABEL", [(f, None) for f in ("shop-db.yml", "shop-pre-y.yml", "shop-eu.yml", "shop-x.yml",
                                                     "application.yml (document #1)", "application.yml (document #0)")]),
    (INCLUDES, "/shop/default/LABEL", [("shop-default.yml", None), ("application.yml (document #0)", None)]),
    ({**IMPORTS, "shop.yml": "a: 1\nspring.config.import: [sub/one.yml, 'optional:file:./none.yml', "
      "'optional:configserver:http://x']"}, "/shop/x/LABEL",
     [(f, None) for f in ("sub/two.properties", "sub/one.yml (document #1)", "sub/one.yml (document #0)", "shop.yml")]),
    ({"shop.yml": "spring.config.import: a/db.yml;c/, vault:a;b, ./", "a/db.yml": "spring.config.import: ../b/./log.yml",
      **{name: "a: 1" for name in ("a/db-x.yml", "a/db-y.yml", "a/db-z.yml", "b/log.yml", "b/log-x.yml", "c/shop.yml")}},
     "/shop/x,y/LABEL",
     [(f, None) for f in ("a/db-y.yml", "a/db-x.yml", "c/shop.yml", "b/log-x.yml", "b/log.yml", "a/db.yml", "shop.yml")]),
    ({"shop.yml": "p: ${PORT:8080}\nq: ${x:-y}\nr: \\${z}\n"}, "/shop/default/LABEL",
     [("shop.yml", {"p": "${PORT:8080}", "q": "${x:-y}", "r": "\\${z}"})]),
    ({"shop.yml": "a: '{cipher}00'\nb: 1\nc: {d: '{cipher}x'}"}, "/shop/default/LABEL",
     [("shop.yml", {"invalid.a": "<n/a>", "b": 1, "invalid.c.d": "<n/a>"})]),
    ({"shop.properties": "a={cipher}00"}, "/shop/default/LABEL", [("shop.properties", {"invalid.a": "<n/a>"})]),
    ({"shop.yml": "a: [1", "application.yml": "a: 1"}, "/other/default/LABEL", [("application.yml", {"a": 1})]),
]

MERGED = {
    "application.yml": "name: all\nlist: [1, 2, 3]\ndeep: {x: 1, y: 2}\nport: 8080\n",
    "shop.yml": "list: [4]\nurl: http://${name}:${port}/${path:a/${b:c}}\ndeep.z: \"a\\nb\\n\"\nname: shop\nnone: ~\n"
                "same: ${port}\nlost: ${missing}\nspring.profiles: x\n",
    "shop-x.properties": "deep.x=7\n",
    "round.yml": "a: ${b}\nb: ${a}\n",
    "only-x.yml": "- a\n- b: [1]\n",
    "nginx.conf": "host ${name}:${port} \\${x} $${port} $host ${nobody}\n",
    "nginx-x.conf": "x", "sites/a/b.txt": "b of ${name}", "key.bin": b"\0\xff${name}", "README": "r",
}
MERGED_YAML = """name: shop
deep:
  x: '7'
  y: 2
  z: |
    a
    b
port: 8080
url: http://shop:8080/a/c
none: ''
same: '8080'
lost: ${missing}
list:
- 4
"""
MERGED_JSON = {"name": "shop", "deep": {"x": "7", "y": 2, "z": "a\nb\n"}, "port": 8080, "url": "http://shop:8080/a/c",
               "none": "", "same": "8080", "lost": "${missing}", "list": [4]}
MERGED_PROPERTIES = ("name: shop\ndeep.x: 7\ndeep.y: 2\nport: 8080\nurl: http://shop:8080/a/c\ndeep.z: a\nb\n\nnone: \n"
                     "same: 8080\nlost: ${missing}\nlist[0]: 4")
TEXTS = [
    ("/merged/shop-x.yml", "text/plain", MERGED_YAML),
    ("/merged/shop-x.yaml", "text/plain", MERGED_YAML),
    ("/merged/shop-x.properties", "text/plain", MERGED_PROPERTIES),
    ("/merged/only-x.yml", "text/plain", None),
    ("/c3/none-x.json", "application/json", "{}"),
    ("/c3/none-x.yml", "text/plain", "{}\n"),
    ("/c3/none-x.properties", "text/plain", ""),
    ("/c7/a,b-x.json", "application/json", '{"x":2}'),
    ("/c13/list-x.yml", "text/plain", "a: 1\n"),
    ("/shop/default/merged/nginx.conf", "text/plain;charset=UTF-8", "host all:8080 ${x} $8080 $host ${nobody}\n"),
    ("/shop/default/merged/nginx.conf?resolvePlaceholders=false", "text/plain;charset=UTF-8",
     MERGED["nginx.conf"]),
    ("/shop/x/merged/nginx.conf", "text/plain;charset=UTF-8", "x"),
    ("/shop/a,x/merged/nginx.conf", "text/plain;charset=UTF-8", "x"),
    ("/shop/x/merged/sites/a/b.txt", "text/plain;charset=UTF-8", "b of shop"),
    ("/shop/x/merged/sites(_)a/b.txt", "text/plain;charset=UTF-8", "b of shop"),
    ("/shop/x/merged/README", "text/plain;charset=UTF-8", "r"),
    ("/shop/default/plain.txt?useDefaultLabel", "text/plain;charset=UTF-8", "plain"),
    ("/shop/default/sub/plain.txt?useDefaultLabel=true", "text/plain;charset=UTF-8", "below"),
]

STATUSES = [
    (404, "GET", "/shop/default/nowhere"), (404, "GET", "/shop/default/main/nowhere.txt"), (404, "GET", "/shop"),
    (404, "GET", "/shop.yml"), (404, "GET", "/v1/prod"), (404, "GET", "/shop/default/main/.git/config"),
    (405, "POST", "/shop/default"), (405, "PUT", "/shop/default/main"), (405, "DELETE", "/shop-default.yml"),
    (400, "GET", "/shop/-x"), (400, "GET", "/shop/x-"), (400, "GET", "/shop/a%20b"), (400, "GET", "/shop/a,!b"),
    (400, "GET", "/a..b/x"), (400, "GET", "/a%23b/x"), (400, "GET", "/shop/x/main/..%2Fsecret"),
    (400, "GET", "/merged/round-x.yml"), (400, "GET", "/shop/x/c0,c1"), (500, "GET", "/shop/default/broken"), (500, "GET", "/broken/shop-x.json"),
    (500, "GET", "/lost/default/broken"), (500, "GET", "/many/x/broken"),
    (200, "GET", "/shop/default?unheard=of"),
]


def check_answers(server):
    for i, (_, target, wanted) in enumerate(SOURCES):
        got = sources(server.ask("GET", target.replace("LABEL", f"c{i}")))
        check([f for f, _ in got] == [f for f, _ in wanted], f"{target}, c{i}: {got} instead of {wanted}")
        for (_, values), (file, expected) in zip(got, wanted):
            check(expected is None or values == expected, f"{target}, c{i}, {file}: {values} instead of {expected}")
    for target, kind, text in TEXTS:
        answer = expect(server.ask("GET", target), 200, headers=["ETag"])
        check(answer.header("Content-Type") == kind, f"the type is not {kind}", answer)
        check(text is None or answer.body.decode() == text, f"expected {text!r}", answer)
        expect(server.ask("GET", target, headers=[("If-None-Match", answer.header("ETag"))]), 304)
    answer = expect(server.ask("GET", "/merged/shop-x.json"), 200)
    got = json.loads(answer.body)
    check(got == MERGED_JSON, f"expected {MERGED_JSON}", answer)
    answer = server.ask("GET", "/shop/x/merged/key.bin", headers=[("Accept", "application/octet-stream")])
    check(answer.body == MERGED["key.bin"], "the bytes differ", answer)
    for status, method, target in STATUSES:
        expect(server.ask(method, target), status)
    check(server.ask("HEAD", "/shop/default").status == 200, "HEAD")


def check_labels(server):
    """The label main also finds the branch master if there is no branch main. The response still contains main."""
    o = expect(server.ask("GET", "/shop/default"), 200).json()
    check((o["label"], o["profiles"], o["name"]) == ("main", ["default"], "shop"), f"{o}")
    commit = o["version"]
    for label in ("main", "master", commit, commit[:8]):
        o = expect(server.ask("GET", f"/shop/default/{label}"), 200).json()
        check((o["label"], o["version"]) == (label, commit), f"{label}: {o}")
    o = expect(server.ask("GET", "/shop/default/team(_)blue"), 200).json()
    check(o["label"] == "team/blue", f"{o}")


def check_accept(server):
    for accept, status in ((None, 200), ("*/*", 200), ("application/json", 200), ("text/html, */*;q=0.8", 200),
                           ("text/html", 406), ("application/xml, text/plain", 406)):
        expect(server.ask("GET", "/shop/default", headers=[("Accept", accept)] if accept else []), status)
    for accept in (V2, f"application/xml, {V2};q=1"):
        answer = expect(server.ask("GET", "/shop/default/places", headers=[("Accept", accept)]), 200)
        check(answer.header("Content-Type") == V2, "another type", answer)
        check(answer.json()["propertySources"][0]["source"] == {
            "a": {"value": 1, "origin": "1:4"}, "b.c": {"value": "x", "origin": "3:6"},
            "l[0]": {"value": True, "origin": "5:5"}}, "places", answer)


def check_monitor(server):
    push = {"ref": "refs/heads/main", "commits": [{"added": ["a/shop-eu-x.yml"], "modified": [], "message": "path"}]}
    for body, kind, names in (('{"path": "shop-prod.yml"}', "application/json", ["shop-prod", "shop"]),
                              ('{"path": ["a.yml", "b.yml", "a.yml"]}', "application/json", ["a", "b"]),
                              ("path=a-b.yml&x=1&path=c%2Ed", "application/x-www-form-urlencoded", ["a-b", "a", "c"]),
                              (json.dumps(push), "application/json", ["shop-eu-x", "shop-eu", "shop"]),
                              ('{"path": "application.yml"}', "application/json", ["*"]), ("{}", "application/json", ["*"])):
        answer = expect(server.ask("POST", "/monitor", body, [("Content-Type", kind)]), 200)
        check(answer.json() == names, f"expected {names}", answer)
    expect(server.ask("POST", "/monitor", '{"path": ', [("Content-Type", "application/json")]), 400)
    expect(server.ask("POST", "/monitor", "{}", [("X-Hub-Signature-256", "sha256=" + 64 * "0")]), 403)


def check_own_route(server):
    """The routes for kvs clients return the same files, with nested JSON values."""
    o = expect(server.ask("GET", "/v1/config/shop/x/merged?origins=true"), 200).json()
    check(o["config"]["deep"] == {"x": "7", "y": 2, "z": "a\nb\n"}, f"{o}")
    check((o["config"]["same"], o["config"]["none"]) == (8080, None), f"{o}")
    check(o["sources"] == ["application.yml", "shop.yml", "shop-x.properties"], f"{o}")
    check(o["origins"]["deep.x"] == "shop-x.properties:1:8", f"{o}")


# ---- options ------------------------------------------------------------------------------------------

FOLDERS = {
    "application.yml": "a: 0", "shop.yml": "a: 1", "shared/shop.yml": "a: 2", "shop/shop.yml": "a: 3",
    "sites/n/shop.yml": "a: 4", "sites/s/shop.yml": "a: 5", "sites/shop.yml": "a: 9", "by/x/shop-x.yml": "a: 6",
    "by/y/shop.yml": "a: 9", "of/main/shop.yml": "a: 7", "other/shop.yml": "a: 9", "secret/secret.yml": "a: 1",
    "sites/n/motd": "north ${a}", "shop/only.txt": "only", "secret/key.txt": "hush", "secret.yml": "a: 1",
}


def check_options(server, token, admin):
    def ask(target, who=token, **more):
        code = base64.b64encode(f"user:{who}".encode()).decode()
        return server.ask(more.pop("method", "GET"), target, more.get("body"),
                          [("Authorization", f"Basic {code}"), ("Content-Type", more.get("kind", "text/plain"))])

    got = [(name.removeprefix("repository/"), values) for name, values in sources(ask("/shop/x"))]
    check(got == [("overrides", {"a.b": "1", "c": "${d}"}), ("by/x/shop-x.yml", {"a": 6}), ("of/main/shop.yml", {"a": 7}),
                  ("sites/s/shop.yml", {"a": 5}), ("sites/n/shop.yml", {"a": 4}), ("shop/shop.yml", {"a": 3}),
                  ("shared/shop.yml", {"a": 2}), ("shop.yml", {"a": 1}), ("application.yml", {"a": 0})], f"{got}")
    check(ask("/shop/x/main/motd").body == b"north 6", "a plain file in a search path")
    check(ask("/shop/x/main/only.txt").body == b"only", "a plain file of an application")
    for target in ("/secret/x", "/shop,secret/x", "/secret-x.yml"):
        expect(ask(target), 403, "forbidden")
    for target in ("/shop/x/main/secret.yml", "/shop/x/main/secret/secret.yml", "/shop/x/main/secret/key.txt"):
        expect(ask(target, who=admin), 200)
        expect(ask(target), 403)
    answer = expect(server.ask("GET", "/shop/x"), 401, headers=["WWW-Authenticate"])
    check(answer.header("WWW-Authenticate").startswith("Basic realm="), "how to log in", answer)
    expect(ask("/shop/x", who="wrong"), 401)
    expect(server.ask("GET", "/v1/config/shop/x", headers=[
        ("Authorization", "Basic " + base64.b64encode(f"u:{token}".encode()).decode())]), 401)
    check(server.ask("GET", "/actuator/health").json() == {"status": "UP"}, "health")
    check(ask("/encrypt/status").json() == {"status": "OK"}, "status of the key")
    for secret in ("s3cret", "", "ü" * 100, "a b+c=d"):
        sealed = expect(ask("/encrypt", method="POST", body=secret), 200).body
        check(ask("/decrypt", who=admin, method="POST", body=sealed).body == secret.encode(), f"{secret}: {sealed}")
    sealed = ask("/encrypt/shop/x", method="POST", body="a%2Bb+c=", kind="application/x-www-form-urlencoded").body
    check(ask("/decrypt/shop/x", who=admin, method="POST", body=b"{cipher}{key:k}" + sealed).body == b"a+b c", "a form")
    check(expect(ask("/decrypt", who=admin, method="POST", body="00"), 400).json()["status"] == "INVALID", "no secret")
    expect(ask("/decrypt", method="POST", body=sealed), 403)


def with_options(work, repo):
    def token(name, role, *more):
        return subprocess.run([os.path.join(sys.argv[2], "bin", "kvsd"), "token", "new", "--name", name, "--role", role,
                               "--file", f"{work}/tokens", *more], check=True, capture_output=True).stdout.decode().strip()

    shop, admin = token("shop", "viewer", "--tables", "shop"), token("root", "admin")
    for kind in ("text", "rsa"):
        with open(f"{work}/{kind}", "wb") as f:
            f.write(b"bread and butter\n" if kind == "text" else subprocess.run(
                ["openssl", "genrsa", "2048"], check=True, capture_output=True).stdout)
        server = start(repo, "search_paths=shared,{application},sites/*,by/{profile},of/{label}",
                       "overrides={a: {b: 1}, c: '\\${d}'}", f"encrypt_key_file={work}/{kind}",
                       more=[f"node.access.tokens_file={work}/tokens"])
        check_options(server, shop, admin)
        server.stop()


def check_two_stars(work):
    """** reads folders at any depth, and a token gets nothing of other applications from them."""
    repo = Repository(f"{work}/stars")
    repo.branch("main", {f"{folder}/shop.yml": f"a: {folder}" for folder in ("a", "a/b", "a/b/c", "a/.d", "x/conf", "x/y/z/conf", "x/y")}
                | {"a/b/c/secret.yml": "a: 1"})
    repo.done()
    token = subprocess.run([os.path.join(sys.argv[2], "bin", "kvsd"), "token", "new", "--name", "shop", "--role", "viewer", "--tables",
                            "shop", "--file", f"{work}/stars.tokens"], check=True, capture_output=True).stdout.decode().strip()
    server = start(repo.path, "search_paths=['a/**', 'x/**/conf']", more=[f"node.access.tokens_file={work}/stars.tokens"])
    login = [("Authorization", "Bearer " + token)]
    got = [values["a"] for _, values in sources(server.ask("GET", "/shop/x", headers=login))]
    check(got == ["x/y/z/conf", "x/conf", "a/b/c", "a/b"], f"{got}")
    expect(server.ask("GET", "/shop/x/main/a/b/c/shop.yml", headers=login), 200)
    expect(server.ask("GET", "/shop/x/main/a/b/c/secret.yml", headers=login), 403)
    server.stop()


def check_compare(work):
    """kvsctl reports where two servers return different values to their clients."""
    servers = []
    for name, files in (("here", {"application.yml": "a: 1.50\nbig: 12345678901234567890", "shop.yml": "b: [1, x]",
                                  "shop-eu.yml": "c: 1", "a-b.yml": "d: 1", "a-b-eu.yml": "d: 2"}),
                        ("there", {"application.yml": "a: 1.5\nbig: 12345678901234567890", "shop.yml": "b: [1]",
                                   "shop-eu.yml": "c: 1\nd: yes", "a-b.yml": "d: 1", "a-b-eu.yml": "d: 2"})):
        repo = Repository(f"{work}/{name}")
        repo.branch("main", files)
        repo.done()
        servers.append(start(repo.path))
    urls = [f"http://{s.address[0]}:{s.address[1]}" for s in servers]
    o = expect(servers[0].ask("GET", "/v1/config/applications"), 200).json()
    check(o["applications"] == [{"name": n, "profiles": ["default", "eu"] if n != "application" else ["default"]}
                                for n in ("application", "a-b", "shop")], f"{o}")

    def compare(url, *more):
        r = subprocess.run([os.path.join(sys.argv[2], "bin", "kvsctl"), "config", "compare", url, "--endpoint", urls[0],
                            *more], env={**GIT, "HOME": work}, capture_output=True, text=True)
        return r.returncode, r.stdout + r.stderr

    got = compare(urls[0], "-o", "table")
    check(got == (0, "all 5 responses match\n"), f"{got}")
    code, text = compare(urls[1].replace("//", "//user:secret@") + "/", "-o", "json")
    wanted = [{"application": "shop", "profile": p, "key": "b[1]", "here": "x"} for p in ("default", "eu")]
    wanted.append({"application": "shop", "profile": "eu", "key": "d", "there": True})
    check((code, [json.loads(line) for line in text.splitlines()]) == (8, wanted), f"{code} {text}")
    code, text = compare(urls[1] + "/nowhere", "-o", "table")
    check(code == 8 and "answers 404" in text, f"{code} {text}")
    for server in servers:
        server.stop()


def start(repo, *options, more=()):
    sets = [f"plugins.service.config.{o}" for o in (f"repository={repo}", "interval=1h", *options)]
    return Single(sys.argv[1:3], *sets, *more, config="config", env=GIT)


def main():
    work = tempfile.mkdtemp(prefix="kvs_spring_")
    atexit.register(shutil.rmtree, work, ignore_errors=True)
    repo = Repository(f"{work}/repo")
    for i, (files, _, _) in enumerate(SOURCES):
        repo.branch(f"c{i}", files)
    repo.branch("master", {**SHOP, "plain.txt": "plain", "sub/plain.txt": "below"})
    repo.branch("team/blue", SHOP)
    repo.branch("merged", MERGED)
    repo.branch("broken", {"shop.yml": "a: [1", "lost.yml": "spring.config.import: none.yml",
                           "many.yml": f"spring.profiles.include: {list(range(40))}"})
    repo.branch("places", {"shop.yml": "a: 1\nb:\n  c: 'x'\nl:\n  - yes\n"})
    repo.done()
    server = start(repo.path)
    check_answers(server)
    check_labels(server)
    check_accept(server)
    check_own_route(server)
    check_monitor(server)
    server.stop()
    os.makedirs(f"{work}/conf-x") # no source may look as if it were only for the profile x
    folders = Repository(f"{work}/conf-x/repo")
    folders.branch("main", FOLDERS)
    folders.done()
    with_options(work, folders.path)
    check_two_stars(work)
    check_compare(work)
    print(f"{len(SOURCES) + len(TEXTS) + len(STATUSES)} requests passed")


main()
