# SPDX-License-Identifier: MIT
"""Access rights: calls every method of every kind of server with every kind of caller.

    rights.py SOURCE_DIR BUILD_DIR

NEEDS contains the required role of each method. The test fails for a new method until it is added there."""
import atexit
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
import wire
from harness import Single, shortly
from wire import check

ROLES = ["none", "viewer", "writer", "operator", "admin", "peer"]
NEEDS = {
    "none": """GET /v1/login, POST /v1/login, GET /v1/login/url,
        GET /healthz, GET /readyz, GET /version, GET /openapi.json, GET /actuator/health""",
    "viewer": """
        GET /metrics, GET /v1/plugins, GET /v1/history, GET /v1/encryption,
        GET /v1/metadata, GET /v1/tables, GET /v1/tables/{table},
        GET /v1/tables/{table}/partitions, GET /v1/nodes, GET /v1/nodes/{id}, GET /v1/cluster, GET /v1/events,
        GET /v1/cluster/archives, GET /v1/cluster/can-stop, POST /v1/cluster/can-stop, GET /v1/whoami,
        GET /v1/outages, GET /v1/configuration, GET /v1/nodes/{id}/snapshot, GET /v1/jobs, GET /v1/jobs/{id}, GET /v1/quorum,
        GET /v1/tables/{table}/items/{key}, GET /v1/tables/{table}/items, POST /v1/tables/{table}/batch/read,
        GET /v1/tables/{table}/indexes/{index}/items, GET /v1/tables/{table}/backup, GET /v1/tables/{table}/changes,
        POST /v1/tables/{table}/backup/pause, POST /v1/transactions/read, GET /v1/tables/{table}/live,
        POST /v1/tables/{table}/backup, DELETE /v1/tables/{table}/backup, POST /v1/tables/{table}/procedures/{procedure}/read,
        GET /v1/tables/{table}/keys/layouts, POST /v1/tables/{table}/keys/describe, POST /v1/tables/{table}/keys/check,
        GET /v1/config, GET /v1/config/applications, GET /v1/config/{application}/{profile},
        GET /v1/config/{application}/{profile}/{label}, GET /v1/config/{application}/{profile}/{label}/files/{path},
        GET /v1/config/{application}/{profile}/{label}/history/{path},
        GET /v1/config/{application}/{profile}/{label}/changes, POST /v1/config/seal,
        GET /{file}, GET /{name}/{profiles}, GET /{name}/{profiles}/{label}, GET /{name}/{profiles}/{label}/{path},
        GET /encrypt/status, POST /encrypt, POST /encrypt/{name}/{profiles}""",
    "writer": """
        PUT /v1/tables/{table}/items/{key}, DELETE /v1/tables/{table}/items/{key}, POST /v1/tables/{table}/batch,
        PATCH /v1/tables/{table}/items/{key}, POST /v1/transactions,
        POST /v1/tables/{table}/procedures/{procedure}/run, POST /v1/tables/{table}/keys/load""",
    "operator": """
        GET /v1/requests, POST /v1/tables, PATCH /v1/tables/{table}, DELETE /v1/tables/{table}, POST /v1/tables/{table}/rename,
        POST /v1/nodes/{id}/drain, POST /v1/nodes/{id}/undrain, POST /v1/nodes/{id}/snapshot,
        POST /v1/tables/{table}/partitions/{partition}/reassign, POST /v1/tables/{table}/elect-preferred,
        POST /v1/jobs/{id}/cancel, POST /v1/restore, PUT /v1/tables/{table}/procedures/{procedure},
        GET /v1/tables/{table}/partitions/{partition}/log, GET /v1/tables/{table}/partitions/{partition}/kept,
        POST /v1/tables/{table}/keys/repair,
        POST /v1/tables/{table}/backup/traces,
        POST /v1/tables/{table}/restores, GET /v1/tables/{table}/restores/{restore},
        POST /v1/tables/{table}/restores/{restore}, DELETE /v1/tables/{table}/restores/{restore},
        PUT /v1/restore-claims/{owner}, GET /v1/restore-claims/{owner}, DELETE /v1/restore-claims/{owner},
        POST /v1/restore-plans, POST /v1/tables/{table}/archive,
        POST /v1/cluster/balance, POST /v1/config/refresh, POST /v1/config/validate, POST /monitor""",
    "admin": """
        DELETE /v1/nodes/{id}, PATCH /v1/configuration, POST /v1/quorum/members, DELETE /v1/quorum/members/{id},
        POST /v1/tables/{table}/partitions/{partition}/elect-unclean, POST /v1/cluster/recover, POST /v1/quorum/transfer,
        POST /v1/cluster/rebuild, POST /v1/quorum/snapshot, GET /v1/tokens, POST /v1/tokens, PATCH /v1/tokens/{name},
        DELETE /v1/cluster/archives, DELETE /v1/tokens/{name}, POST /decrypt, POST /decrypt/{name}/{profiles},
        POST /v1/encryption/rewrite, POST /v1/tables/{table}/partitions/{partition}/release""",
}
NEEDS = {m.strip(): role for role, methods in NEEDS.items() for m in methods.split(",")}
# Tokens for some tables have the same rights otherwise. These methods check the name in their body or parameter
# themselves.
OF_A_TABLE = ("POST /v1/tables", "POST /v1/restore", "POST /v1/restore-plans", "POST /v1/transactions",
              *(verb + " /v1/restore-claims/{owner}" for verb in ("PUT", "GET", "DELETE")))
SECRET = "the-servers-of-this-test-know-each-other"
KEY, VAULT_TOKEN = os.urandom(32).hex(), "opens-the-vault"
SAMPLES = {"table": "mine-1", "restore": "99", "owner": "me", "key": "k", "index": "i", "partition": "0", "id": "1", "application": "mine-1",
           "name": "mine-1", "profile": "p", "profiles": "p", "label": "main", "path": "hello.txt", "file": "mine-1-p.yml",
           "cursor": "c", "node": "n", "nodes": "n", "procedure": "p", "from": "1", "to": "2",
           "with": "oidc", "redirect_uri": "r", "nonce": "n", "state": "s", "challenge": "c"}


class Caller:
    def __init__(self, name, role, authorization=None, tables=None):
        self.name, self.role, self.tables = name, ROLES.index(role), tables
        self.headers = [] if authorization is None else [("Authorization", authorization)]


def make_callers(build, tokens):
    callers = [Caller("anonymous", "none"), Caller("wrong", "none", "Bearer kvs_wrong"),
               Caller("secret", "none", "Peer " + SECRET)]  # only valid for calls between servers
    for tables in (None, "mine-*"):
        for role in ROLES[1:5]:
            name = role + ("-of-some" if tables else "")
            token = subprocess.run([build + "/bin/kvsd", "token", "new", "--name", name, "--role", role, "--file", tokens,
                                    "--tables", tables or "*"], check=True, capture_output=True, text=True).stdout
            callers.append(Caller(name, role, "Bearer " + token.strip(), tables))
    return callers


def target(method, document, other):
    """A valid request of the method. With `other`, it is for another table or application than mine-1."""
    verb, path = method.split(" ")
    query = [p for p in document["parameters"] if p.get("required") and p["in"] == "query"]

    def value(name):
        sample = SAMPLES[name]
        return sample.replace("mine-1", "hidden") if other else sample

    path = re.sub(r"\{(\w+)\}", lambda m: value(m[1]), path)
    return verb, path + "".join(("&" if i else "?") + p["name"] + "=" + value(p["name"]) for i, p in enumerate(query))


def expected(method, caller, other, owned):
    """The status of the expected refusal, or None."""
    needs = ROLES.index(NEEDS[method])
    if needs == 0:
        return None
    if caller.role == 0:
        return 401
    if caller.role < needs:
        return 403
    if caller.tables is None or (owned and not other):
        return None
    if owned or method == "POST /v1/cluster/can-stop":
        return 403
    return None if needs == 1 or method in OF_A_TABLE else 403


def look(kind, server, document, callers):
    wrong, count = [], 0
    for path, verbs in document["paths"].items():
        for verb in [v for v in verbs if v in ("get", "put", "post", "delete", "patch")]:
            method = f"{verb.upper()} {path}"
            check(method in NEEDS, f"{method} of {kind}: add the method to NEEDS")
            owned = re.search(r"\{(table|application|file)\}", path) is not None or path.startswith("/{name}")
            for caller in callers:
                for other in ([False, True] if owned else [False]):
                    verb_, to = target(method, {"parameters": [], **verbs[verb]}, other)
                    harmless = caller.tables is None and verb_ != "GET" and "{name}" not in path
                    to += ("&" if "?" in to else "?") + "no_such_parameter=1" if harmless else ""
                    answer = server.ask(verb_, to, "" if verb_ != "GET" else None, caller.headers)
                    want, got = expected(method, caller, other, owned), answer.status
                    got = 401 if got == 429 and caller.name == "wrong" else got  # guesses are delayed
                    count += 1
                    if (want or 200) != got and (want is not None or got in (401, 403, 429)):
                        wrong.append(f"{kind}: {caller.name}: {verb_} {to}: {got} instead of {want or 'an answer'}")
                    if caller.tables and b"hidden" in answer.body.replace(to.encode(), b"") and not other:
                        wrong.append(f"{kind}: {caller.name}: {verb_} {to} reveals another table: {answer.body[:200]}")
                    if any(secret.encode() in answer.body for secret in (SECRET, KEY, VAULT_TOKEN)):
                        wrong.append(f"{kind}: {caller.name}: {verb_} {to} reveals a secret")
    return wrong, count


def elsewhere(kind, server, paths, callers):
    """Resources of other kinds of servers: only authenticated callers may learn where they are."""
    wrong = []
    for path, refers in paths.items():
        for caller in callers:
            status = server.ask("GET", re.sub(r"\{\w+\}", "1", path), None, caller.headers).status
            allowed = (401, 429) if caller.role == 0 else (421,)
            if kind != "config" and status not in (allowed if refers else (404,)):
                wrong.append(f"{kind}: {caller.name}: GET {path}, which is elsewhere: {status}")
    return wrong


def own_part(server, document):
    """The document without the paths that this server leaves to others. OPTIONS needs no token for its own."""
    return {"paths": {path: verbs for path, verbs in document["paths"].items()
                      if server.ask("OPTIONS", re.sub(r"\{\w+\}", "1", path)).status == 204}}


def peers(kind, server, callers):
    """Calls between servers need the secret of the cluster; tokens are refused."""
    wrong = []
    for method in ("metadata.get", "items.get", "items.batch", "tables.drop", "host.ready", "quorum.snapshot"):
        for caller in callers:
            answer = server.ask("POST", "/v1/peer/" + method, b"\1\0\0\0",
                                [("Content-Type", "application/vnd.kvs.peer"), *caller.headers])
            if (answer.status == 401) == (caller.name == "secret"):
                wrong.append(f"{kind}: {caller.name}: peer call {method}: {answer.status}")
    return wrong


def main():
    work = tempfile.mkdtemp(prefix="kvs-rights-")
    atexit.register(shutil.rmtree, work, ignore_errors=True)
    tokens, secret, files = work + "/tokens", work + "/secret", work + "/files"
    with open(secret, "w", encoding="ascii") as f:
        f.write(SECRET)
    os.mkdir(files)
    for name in ("application.yml", "mine-1.yml", "hidden.yml", "hello.txt"):
        with open(f"{files}/{name}", "w", encoding="ascii") as f:
            f.write("a: 1\n")
    callers = make_callers(sys.argv[2], tokens)
    admin = next(c for c in callers if c.name == "admin")
    access = (f"node.access.tokens_file={tokens}", f"node.access.cluster_secret_file={secret}")
    vault = f"node.encryption.key_command=[/bin/sh, -c, 'echo {KEY}', --token={VAULT_TOKEN}]"
    servers = {"standalone": Single(sys.argv[1:3], *access, vault)}
    servers["config"] = Single(sys.argv[1:3], *access, f"plugins.service.config.repository={files}",
                               "plugins.service.config.backend=directory", config="config")
    servers["metadata"] = Single(sys.argv[1:3], *access, "plugins.consensus.raft.members=[]",
                                 "plugins.consensus.raft.listen=127.0.0.1:0", config="metadata")
    at = "http://%s:%d" % servers["metadata"].address
    servers["storage"] = Single(sys.argv[1:3], *access, f"plugins.service.storage.metadata=['{at}']",
                                config="storage")
    for kind in ("standalone", "metadata"):
        wire.expect(servers[kind].ask("POST", "/v1/tables", json.dumps({"name": "hidden", "partitions": 1}),
                                      [("Content-Type", "application/json"), *admin.headers]), 201)
    shortly("a storage server",
            lambda: servers["metadata"].ask("GET", "/v1/restore", None, [("KVS-Route", "direct"), *admin.headers]).status == 421)
    viewer = next(c for c in callers if c.name == "viewer")  # may back up, but `at` writes to the log
    wire.expect(servers["standalone"].ask("POST", "/v1/tables/hidden/backup?partition=0&at=9", "", viewer.headers),
                403, "forbidden")
    total, wrong = 0, []
    documents = {kind: server.ask("GET", "/openapi.json").json() for kind, server in servers.items()}
    for kind, server in servers.items():
        check(kind == "config" or documents[kind]["paths"] == documents["standalone"]["paths"],
              f"{kind} does not describe the whole API")
        check(kind == "config" or documents[kind]["components"] == documents["standalone"]["components"],
              f"{kind} lacks schemas")
        own = own_part(server, documents[kind])
        others = {p: p in documents[kind]["paths"] for d in documents.values() for p in d["paths"] if p not in own["paths"]}
        more, count = look(kind, server, own, callers)
        wrong += more + elsewhere(kind, server, others, callers) + peers(kind, server, callers)
        total += count
    for line in wrong:
        print(line)
    check(not wrong, f"{len(wrong)} of {total} responses are wrong")
    for server in servers.values():
        server.stop()
    print(f"{total} requests had the expected rights")


main()
