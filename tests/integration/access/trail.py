# SPDX-License-Identifier: MIT
"""The audit trail has each request once, on the server that the client has called, and no silent gaps.

    trail.py SOURCE_DIR BUILD_DIR"""
import base64
import contextlib
import json
import os
import socket
import subprocess
import sys
from typing import Any

from world import TOKENS, Server, certify, pair, path, same, tls, with_tokens, word
import ports
from harness import shortly
from wire import check, expect

Line = dict[str, Any]
RAFT_PORT = ports.reserve()
ADMIN, WRITER, VIEWER = (TOKENS[name] for name in ("admin", "writer", "viewer"))


def audit(name: str, **options: str) -> tuple[str, ...]:
    return tuple(f"plugins.access.audit.{option}={value}" for option, value in {"file": path(name), "keys": "true", **options}.items())


def lines_of(name: str) -> list[Line]:
    with open(path(name), encoding="utf-8") as f:
        return [json.loads(line) for line in f if line.endswith("\n")]


def news(server: Server, name: str) -> list[tuple[Any, ...]]:
    """The lines since the last call. A refused request marks their end."""
    mark = server.http("GET", "/v1/tables/mark", token=WRITER).header("KVS-Request-Id")
    shortly("the trail has the mark", lambda: any(line.get("request") == mark for line in lines_of(name)))
    lines = lines_of(name)
    os.truncate(path(name), 0)
    check(all({"time", "from", "transport", "status"} <= line.keys() for line in lines), f"a member is missing in {lines}")
    check(not any(secret in json.dumps(lines) for secret in (*TOKENS.values(), "a-value", "kvs_wrong")), f"a secret is in {lines}")
    return [(line.get("who"), line["action"], line.get("key") or line.get("name") or line.get("table"), line["result"]) for line in lines[:-1]]


def hidden(server: Server) -> None:
    """What `changes` has to record although the request does not show it."""
    writer = server.redis(WRITER)
    writer.pipeline([("EVAL", "return redis.call('set', 'k', 'a-value')", 0), *[("EVAL", "return redis.call('flush' .. 'db')", 0)] * 2])
    expect(server.ask("POST", "/v1/tables/redis-0/procedures/redis/run", "FLUSHDB", (("Authorization", f"Bearer {WRITER}"),)), 200)
    server.http("POST", "/v1/peer/tables.drop", headers=(("Authorization", "Peer kvs_wrong"),))
    shortly("wrong tokens are slowed down", lambda: server.http("GET", "/v1/tables/orders", token="kvs_wrong").status == 429)
    lines = news(server, "a")
    same(lines[:5], [("writer", "AUTH", None, "allowed"), *[("writer", "FLUSHDB", "redis-0", "allowed")] * 2, ("writer", "procedures.run", "redis", "allowed"),
                     (None, "cluster.call", None, "refused")], "flushes, and a wrong secret")
    same(set(lines[5:]), {(None, "tables.get", "orders", "refused")}, "unknown callers, also with 429")
    with socket.create_connection(("127.0.0.1", RAFT_PORT)) as member:
        member.sendall(b"KVR1")  # as a member without a secret begins
        member.recv(1)
    same(news(server, "a"), [(None, "cluster.call", None, "refused")], "a member without the secret")

    for chain in ("192.0.2.1", "192.0.2.1, 192.0.2.2:4711 ,10.1.2.3", "192.0.2.1,[2001:db8::1]:80", "192.0.2.1, unknown", "10.0.0.1"):
        server.http("GET", "/v1/tables/payroll", token=WRITER, headers=(("X-Forwarded-For", chain),))
    shortly("the trail has the lines", lambda: len(lines_of("a")) == 5)
    same([line["from"].rsplit(":", 1)[0] for line in lines_of("a")], ["192.0.2.1", "192.0.2.2", "[2001:db8::1]", "127.0.0.1", "127.0.0.1"], "addresses behind proxies")


def misplaced() -> None:
    """For the URL rediss://TOKEN@host, redis-cli sends the token as the password. Other clients send it as the user name."""
    pages = ports.reserve()
    server = Server(*tls(), *with_tokens(), *audit("names"), f"plugins.transport.rest.listen=[127.0.0.1:0, 127.0.0.1:{pages}/dashboard]")
    same([word(server.redis(), *words, WRITER, "") for words in (("AUTH",), ("HELLO", 3, "AUTH"))], ["WRONGPASS"] * 2, "a token as the name")
    made = expect(server.http("POST", "/v1/tokens", {"name": "made", "role": "viewer"}, ADMIN), 201).json()["token"]
    same(word(server.redis(), "AUTH", made, ""), "WRONGPASS", "a token that the server has made, as the name")
    login = {"name": f"Bearer {WRITER}", "password": "p"}
    server.http("POST", "/v1/login", login)
    server.http("GET", "/v1/tables", headers=(("Authorization", "Basic " + base64.b64encode(f"{WRITER}:".encode()).decode()),))
    server.address = ("127.0.0.1", pages)
    expect(server.http("POST", "/session", login, headers=(("KVS-Dashboard", "1"),)), 401)
    shortly("the log has the dashboard's line", lambda: "login_refused" in server.log())
    check(WRITER not in server.log(), "the log has a token")
    server.stop()
    same([line["action"] for line in lines_of("names") if line.get("name") == "***"], ["AUTH", "AUTH", "AUTH", "host.login", "dashboard.login"], "hidden names")
    same([line["action"] for line in lines_of("names") if WRITER in json.dumps(line) or made in json.dumps(line)], [], "lines with a valid token")


def disguised() -> None:
    """A caller cannot choose names that keep its changes out of the trail."""
    server, name, table = Server(*tls(), *with_tokens(), *audit("disguised")), "kvsp_" + "x" * 58, "kvs_" + "a" * 40
    server.create("orders")
    token = expect(server.http("POST", "/v1/tokens", {"name": name, "role": "admin"}, ADMIN), 201).json()["token"]
    shortly("the table is renamed", lambda: server.http("POST", "/v1/tables/orders/rename", {"name": table}, token).status == 200)
    server.stop()
    names = {line["action"]: line.get("name") for line in lines_of("disguised")}
    same([names["tokens.create"], names["tables.rename"], f"who={name} " in server.log()], [name, table, True], "the names, and the caller in the log")


def exchanged() -> None:
    """The trail tells where the data of a replaced table has gone."""
    server = Server(*tls(), *with_tokens(), *audit("exchanged"))
    server.create("orders")
    server.create("new")
    shortly("the tables are renamed", lambda: server.http("POST", "/v1/tables/new/rename", {"name": "orders", "keep_as": "old"}, ADMIN).status == 200)
    restore = server.http("POST", "/v1/tables/orders/restores", {"table": {"partitions": 1}, "existing": "replace"}, ADMIN).json()["id"]
    server.http("POST", f"/v1/tables/orders/restores/{restore}", {"keep_as": "older"}, ADMIN)
    server.stop()
    same([line.get("keep_as") for line in lines_of("exchanged") if line["action"] == "restores.finish"], ["older"], "of a restore")
    line = [line for line in lines_of("exchanged") if line["action"] == "tables.rename"][-1]
    same([line["table"], line["name"], line.get("keep_as")], ["new", "orders", "old"], "the three names")


def failed_restores() -> None:
    server = Server(*tls(), *with_tokens(), *audit("restores"))
    server.create("orders")
    expect(server.http("POST", "/v1/restore?table=first", {}, WRITER), 403)
    expect(server.http("POST", "/v1/restore?table=second", {}, ADMIN), 400)
    server.stop()
    same([line.get("table") for line in lines_of("restores") if line["action"] == "tables.restore"], ["first", "second"], "the tables of failed restores")


def without_secret() -> None:
    """A client cannot pass for a server, nor name its own address."""
    certify("client", "extendedKeyUsage=clientAuth")
    server = Server(*tls(client_ca=path("ca.pem")), *audit("open"), certificate="client")
    claims = (("KVS-Audited", "yes"), ("X-Forwarded-For", "192.0.2.1"))
    expect(server.http("POST", "/v1/tables", {"name": "orders", "partitions": 1}, certificate="client", headers=claims), 201)
    expect(server.http("DELETE", "/v1/tables/orders"), 403)
    expect(server.ask("POST", "/v1/peer/tables.drop", b"\1\1\1\5table\6orders\0", (("Content-Type", "application/vnd.kvs.peer"),)), 204)
    server.grpc("orders")
    with contextlib.suppress(OSError):
        word(server.redis(), "PING")
    shortly("both handshakes are refused", lambda: len(lines_of("open")) == 5)
    server.stop()
    same([(line["action"], line["result"], line["from"][:9]) for line in lines_of("open")],
         [("tables.create", "allowed", "127.0.0.1"), ("tables.drop", "refused", "127.0.0.1"), ("tables.drop", "allowed", "127.0.0.1"),
          *[("connect", "refused", "127.0.0.1")] * 2], "the trail")


def levels() -> None:
    raft = f"plugins.consensus.raft.listen=127.0.0.1:{RAFT_PORT}"
    a, b = pair(*tls(), *with_tokens(), first=(*audit("a"), "node.access.trusted_proxies=[127.0.0.1, 10.0.0.0/9]", raft), second=audit("b", record="reads"))
    news(a, "a")
    news(b, "b")
    for server, name in ((b, "b"), (a, "a")):
        server.http("PUT", "/v1/tables/orders/items/1", "a-value", WRITER)
        server.grpc("orders", VIEWER)
        server.grpc("payroll", WRITER)
        server.http("GET", "/v1/tables/orders/items/-?real_key=2", token="kvs_wrong", headers=(("KVS-Route", "relayed"), ("KVS-Audited", "0" * 64)))
        server.http("POST", "/v1/tokens", {"name": f"of-{name}", "role": "viewer"}, ADMIN)
        server.http("POST", "/v1/tables/orders/backup?partition=0", token=VIEWER)
        stranger, viewer, writer = server.redis(), server.redis(VIEWER), server.redis(WRITER)
        same([word(stranger, "GET", "3"), word(stranger, "AUTH", "kvs_wrong"), word(viewer, "SET", "4", "a-value")], ["NOAUTH", "WRONGPASS", "NOPERM"], "refusals")
        writer.pipeline([("SET", "5", "a-value"), ("GET", "6"), ("MULTI",), ("DEL", "7"), ("EXEC",), ("FLUSHDB",), ("SCRIPT", "FLUSH"), ("FLUSHALL",)])
        everything = [("writer", "items.put", "1", "allowed"), ("viewer", "items.get", "k", "allowed"), ("writer", "items.get", "k", "refused"),
                      (None, "items.get", "2", "refused"), ("admin", "tokens.create", f"of-{name}", "allowed"), ("viewer", "backup.begin", "orders", "allowed"),
                      ("viewer", "AUTH", None, "allowed"), ("writer", "AUTH", None, "allowed"), (None, "GET", "3", "refused"), (None, "AUTH", None, "refused"),
                      ("viewer", "SET", "4", "refused"), ("writer", "SET", "5", "allowed"), ("writer", "GET", "6", "allowed"), ("writer", "DEL", "7", "allowed"),
                      ("writer", "FLUSHDB", "redis-0", "allowed"), ("writer", "SCRIPT FLUSH", "redis-0", "allowed"), ("writer", "FLUSHALL", None, "allowed")]
        changes = [line for line in everything if line[3] == "refused" or line[1] not in ("items.put", "items.get", "SET", "GET", "DEL")]
        same([line for line in news(server, name) if line[1] not in ("MULTI", "EXEC")], everything if server is b else changes, f"the trail of {name}")
        same(news(a, "a"), [], "what was forwarded or relayed")

    hidden(a)
    os.rename(path("a"), path("a.1"))
    path("a", '{"half":')
    a.reload()
    shortly("half a line is ended", lambda: os.path.getsize(path("a")) > 8)
    os.truncate(path("a"), 0)
    a.http("DELETE", "/v1/tokens/of-a", token=ADMIN)
    b.stop()
    a.stop()
    same([line["name"] for line in lines_of("a")], ["of-a"], "the new file after a shutdown")


def reloaded_while_refusing() -> None:
    def record(level: str) -> None:
        with open(f"{sys.argv[1]}/etc/standalone.yaml", encoding="utf-8") as f:
            path("levels/levels.yaml", f.read().replace("\nplugins:\n", f"\nplugins:\n  access: {{audit: {{record: {level}}}}}\n"))

    os.mkdir(path("levels"))
    record("changes")
    server = Server(*tls(), *audit("levels", file="/dev/full", when_full="refuse", buffer_size="64KiB"), config="levels")
    web = server.connect()
    check(any(web.ask("DELETE", "/v1/tables/none").status == 503 for _ in range(2000)), "the trail fills")
    shortly("the status says so", lambda: "trail_refusing" in str(web.ask("GET", "/v1/cluster").json()["reasons"]))
    record("writes")
    server.reload()
    shortly("it leaves the balancer", lambda: not server.ready())
    record("changes")
    server.reload()
    shortly("it returns", server.ready)
    server.stop()


def stuck(when_full: str) -> None:
    """The trail is a pipe that is not read for a while. That holds back nothing which only a second trail records."""
    os.mkfifo(path(when_full))
    reader = os.open(path(when_full), os.O_RDONLY | os.O_NONBLOCK)
    server = Server(*tls(), *audit(when_full, record="writes", when_full=when_full, buffer_size="64KiB"),
                    f"plugins.access.audit/reads.file={path(f'{when_full}-reads')}", "plugins.access.audit/reads.record=reads")
    server.create("orders", "redis-0")
    web, redis = server.connect(), server.redis()
    keys = [f"{i}-{'k' * 900}" for i in range(200)]
    statuses = [web.ask("PUT", f"/v1/tables/orders/items/{key}", "v").status for key in keys]
    same(set(statuses), {201, 503} if when_full == "refuse" else {201}, "the statuses of writes")
    expect(web.ask("GET", "/v1/tables/orders/items/k"), 200)
    same([word(redis, *words) for words in (("GET", "k"), ("SET", "k", "v"), ("FLUSHALL",))], ["ok", *["ERR" if when_full == "refuse" else "ok"] * 2], "Redis")
    if when_full == "refuse":
        shortly("the status says so", lambda: "trail_refusing" in str(web.ask("GET", "/v1/cluster").json()["reasons"]))
    expect(web.ask("GET", "/readyz"), 503 if when_full == "refuse" else 200)
    written = {key for key, status in zip(keys, statuses, strict=True) if status == 201}
    text = bytearray()

    def is_complete() -> bool:
        try:
            text.extend(os.read(reader, 1 << 20))
        except BlockingIOError:
            pass
        lines = [json.loads(line) for line in text.split(b"\n")[:-1]]
        missing = written - {line.get("key") for line in lines}
        return not missing if when_full == "refuse" else sum(line.get("lost", 0) for line in lines) == len(missing) + 2 > 2

    shortly("each write is in the trail, or counted as lost", is_complete)
    shortly("writes are accepted again", lambda: word(redis, "SET", "k", "v") == "ok")
    shortly("it is ready", lambda: web.ask("GET", "/readyz").status == 200)
    server.stop()


def wrong_file() -> None:
    run = subprocess.run([os.path.join(sys.argv[2], "bin", "kvsd"), "-c", os.path.join(sys.argv[1], "etc", "standalone.yaml"), "--set", f"node.data_dir={path('data')}",
                          "--set", "plugins.transport.rest.listen=127.0.0.1:0", "--set", f"plugins.access.audit/second.file={path('no/such')}"],
                         capture_output=True, text=True, check=False)
    check(run.returncode == 1 and "plugins.access.audit/second.file: cannot open" in run.stderr, f"a file that cannot be opened: {run}")


levels()
without_secret()
stuck("refuse")
stuck("drop")
reloaded_while_refusing()
wrong_file()
misplaced()
disguised()
exchanged()
failed_restores()
print("trail: as expected")
