# SPDX-License-Identifier: MIT
"""The example of each method of the HTTP API, and how the examples are run to get their responses."""
import json
import secrets
import subprocess
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import ports
from harness import Single
from harness.process import Process
from harness.waiting import shortly

Json = dict[str, Any]

# The long session keeps a busy machine from fencing the server, which would change the responses.
SETTINGS = ["node.id=kvs-1", "node.log.level=error", "plugins.procedure.transfer={}",
            "plugins.service.metadata.session_timeout=1m"]
SETUP = """curl "$URL/v1/tables" --json '{"name": "notes", "indexes": [{"name": "color", "path": "/color"}]}'"""
# A restore that nobody finishes: its job runs until it is canceled.
LASTING_JOB = """curl "$URL/v1/tables/carts/restores" --json '{"table": {"partitions": 1}}'"""
PATH_VALUES = {"procedure": "transfer", "table": "notes", "key": "fox", "index": "color", "partition": "0",
               "name": "shop", "id": "kvs-1", "restore": "7", "owner": "r4f9c"}
IDS = {"jobs.get": "$JOB", "jobs.cancel": "$JOB", "nodes.remove": "kvs-2", "quorum.remove": "kvs-2"}

# What an example needs beyond its path: a query, and options of curl.
EXAMPLES = {
    "items.put": ("?ttl=1h", """--json '{"color": "red"}'"""),
    "items.patch": ("", """-H 'Content-Type: application/merge-patch+json' -d '{"seen": true}'"""),
    "items.list": ("?prefix=f&limit=10", ""),
    "items.query": ("?eq=red", ""),
    "items.batch": ("", """--json '[{"op": "put", "key": "owl", "value": "grey"}, {"op": "get", "key": "owl"}]'"""),
    "items.read": ("", """--json '[{"op": "get", "key": "owl"}, {"op": "get", "key": "fox"}]'"""),
    "transactions.commit": ("", """--json '[{"table": "notes", "op": "check", "key": "owl", "if_present": true}, """
                                """{"table": "notes", "op": "put", "key": "owl", "value": "grey"}]'"""),
    "transactions.read": ("", """--json '[{"table": "notes", "op": "get", "key": "owl"}]'"""),
    "items.changes": ("?after=start", ""),
    "items.live": ("?prefix=fox", ""),
    "procedures.run": ("?partition_key=bank", "-d 'alice bob 0'"),
    "procedures.read": ("?partition_key=bank", "-d 'alice bob'"),
    "keys.load": ("", "--data-binary @step"),
    "keys.check": ("?partition=0", ""),
    "keys.repair": ("?partition=0&key=fox", ""),
    "tables.create": ("", """--json '{"name": "baskets", "ttl": "24h"}'"""),
    "tables.alter": ("", """--json '{"ttl": "7d"}'"""),
    "tables.rename": ("", """--json '{"name": "notes-2", "keep_as": "notes"}'"""),
    "tables.restore": ("?table=notes-2", "--data-binary @notes.backup"),
    "restores.begin": ("?dry_run=true", """--json '{"table": {"partitions": 4}, "existing": "replace"}'"""),
    "restores.finish": ("", """--json '{"keep_as": "notes_replaced"}'"""),
    "backup.begin": ("", "--fail -o notes.backup"),
    "backup.pause": ("?partition=0", ""),
    "backup.page": ("?partition=0&cursor=$CURSOR", ""),
    "backup.stop": ("?partition=1&cursor=$CURSOR", ""),
    "backup.traces": ("?partition=0&restore=7", "-d '9f2c41d07be3a65800000000695672a0 '"),
    "configuration.set": ("", """--json '{"default_partitions": 16}'"""),
    "tokens.create": ("", """--json '{"name": "shop", "role": "writer"}'"""),
    "tokens.change": ("", """--json '{"rate": 5000}'"""),
    "partitions.kept": ("?node=kvs-2", ""),
    "partitions.log": ("?node=kvs-2", ""),
    "partitions.reassign": ("", """--json '{"replicas": ["kvs-1"]}'"""),
    "restores.claim": ("", """--json '{"tables": [{"name": "carts"}]}'"""),
    "restores.plan": ("", """--json '{"tables": [{"name": "carts", "replication_factor": 1, "sizes": [[10, 900]]}]}'"""),
    "cluster.rebuild": ("", "--json '{}'"),
    "cluster.can_stop": ("?nodes=kvs-1", ""),
    "cluster.announce_stop": ("?nodes=kvs-1", ""),
    "cluster.recover": ("", """--json '{"accept_data_loss": true}'"""),
    "partitions.release": ("", """--json '{"partition_epoch": 7}'"""),
    "partitions.elect_unclean": ("", """--json '{"accept_data_loss": true}'"""),
    "quorum.add": ("", """--json '{"id": "kvs-2", "address": "kvs-2:9310"}'"""),
    "quorum.transfer": ("", """--json '{"id": "kvs-2"}'"""),
    "host.login": ("", """--json '{"with": "oidc", "code": "N", "nonce": "N", "verifier": "V", "redirect_uri": "https://kvs.example.org/back"}'"""),
    "host.login_url": ("?with=oidc&redirect_uri=https://kvs.example.org/back&nonce=N&state=S&challenge=C", ""),
    "host.history": ("?figures=process_resident&from=$(date -d '3 minutes ago' +%s000)&to=$(date +%s000)", ""),
}
# These examples of internal methods need lost data, or a restore or a backup in progress. They only have to be understood.
NEED_MORE = ("partitions.release", "partitions.log", "partitions.kept", "backup.page", "backup.stop", "backup.traces",
             "restores.get", "restores.finish", "restores.cancel", "restores.renew")
# The body of keys.load is binary. api_special.py runs the others.
NOT_RUN = ("keys.load", "cluster.rebuild", "cluster.recover", "partitions.elect_unclean", "host.login", "host.login_url")
# These run on a cluster of two servers.
PAIRED = ("quorum.add", "quorum.transfer", "nodes.remove", "quorum.remove")
# These run on a server that has tokens, an encryption key and an archive.
SECURED = ("tokens.create", "tokens.list", "tokens.change", "tokens.delete", "host.whoami", "cluster.archives",
           "host.encryption", "host.rewrite", "tables.archive")
# The other examples run between these, in the order of /openapi.json.
RUN_FIRST = ["events.list", "items.put", "items.get", "items.patch", "items.list", "items.query", "items.changes", "items.live",
             "backup.begin", "items.batch", "items.read", "transactions.commit", "transactions.read",
             "tables.get", "tables.list",
             "metadata.get", "cluster.get", "cluster.can_stop", "nodes.list", "nodes.get",
             "jobs.get", "jobs.list", "jobs.cancel"]
RUN_LAST = ["items.delete", "tables.restore", "tables.rename", "partitions.reassign", "cluster.balance", "tables.drop",
            "nodes.drain", "nodes.undrain", "cluster.announce_stop"]
# A response that shows work in the background is requested again until that work has reached a known state.
SETTLED: dict[str, Callable[[Any], bool]] = {
    "cluster.can_stop": lambda body: body["can_stop"],
    "cluster.announce_stop": lambda body: body["can_stop"],
    "cluster.archives": lambda body: any("bytes" in archive and "verified_at" in table
                                         for archive in body["archives"] for table in archive["tables"]),
    "nodes.list": lambda body: bool(body["nodes"][0].get("history")),
    "nodes.snapshot_get": lambda body: body["done"],
    "tables.partitions": lambda body: body["partitions"][0]["replica_status"][0]["state"] == "online",
    "host.history": lambda body: bool(body["figures"]),
    "host.requests": lambda body: bool(body["slow"]),
}


@dataclass
class Response:
    status: int
    headers: dict[str, str]
    body: str


def command(method: Json) -> str:
    name = method["operationId"]
    query, options = EXAMPLES.get(name, ("", ""))
    path = method["path"].format(**PATH_VALUES | ({"id": IDS[name]} if name in IDS else {}))
    verb = "" if method["verb"] == "GET" else f"-X {method['verb']} "
    return f'curl {verb}"$URL{path}{query}" {options}'.strip()


class Shell:
    """Runs examples against one server, with the variables that they use."""

    def __init__(self, server: Single, token: str = "") -> None:
        self.folder = Path(server.work)
        self.variables = {"URL": server.url, "CURSOR": "0"}
        self.options = f"-H 'Authorization: Bearer {token}'" if token else ""

    def run(self, example: str) -> Response:
        output = self.folder / (example.partition(" -o ")[2] or "body")
        output.write_bytes(b"")
        variables = " ".join(f"{name}={value}" for name, value in self.variables.items())
        script = f"{variables}; {example.partition(' -o ')[0]} {self.options} -sS --retry 9 -D head -o {output.name}"
        subprocess.run(["bash", "-c", script], cwd=self.folder, check=True)
        last_attempt = (self.folder / "head").read_text(encoding="utf-8").strip().split("\n\n")[-1]
        status_line, *lines = last_attempt.splitlines()
        headers = {name: value.strip() for name, _, value in (line.partition(":") for line in lines)}
        return Response(int(status_line.split()[1]), headers, output.read_text(encoding="utf-8"))

    def settled(self, name: str, example: str) -> Response:
        attempts: list[Response] = []

        def attempt() -> bool:
            attempts.append(response := self.run(example))
            return name not in SETTLED or response.status != 200 or SETTLED[name](json.loads(response.body))

        shortly(f"the response of {name} has settled", attempt)
        response = attempts[-1]
        if response.status >= 300 and not (name in NEED_MORE and response.status in (404, 409, 501)):
            raise SystemExit(f"this example fails: {example}: {response.body}")
        return response


def secured_shell(source: Path, build: Path, folder: str) -> Shell:
    token = subprocess.check_output([build / "bin/kvsd", "token", "new", "--role=admin", "--name=ops",
                                     f"--file={folder}/tokens"], text=True, stderr=subprocess.DEVNULL).strip()
    keys = Path(folder, "keys")
    keys.touch(0o600)
    keys.write_text(secrets.token_hex(32) + "\n", encoding="utf-8")
    server = Single((source, build), *SETTINGS, f"node.access.tokens_file={folder}/tokens",
                    f"node.encryption.key_file={keys}", f"plugins.service.backup.to={folder}/archive")
    return Shell(server, token)


def run_paired(commands: dict[str, str], source: Path, build: Path) -> dict[str, Response]:
    """Lets kvs-2 join a cluster, lead its quorum, and leave."""
    settings = [*SETTINGS, "plugins.consensus.raft.election_timeout=10s"]  # no election but those that are asked for
    first = Single((source, build), *settings, f"plugins.consensus.raft.listen=127.0.0.1:{ports.reserve()}")
    shell, address = Shell(first), f"127.0.0.1:{ports.reserve()}"
    second = Process((source, build), "join", first.work + "/second", first.work + "/second.log")
    second.launch([*settings, "node.id=kvs-2", "plugins.transport.rest.listen=127.0.0.1:0",
                   "plugins.transport.grpc.listen=127.0.0.1:0", f"plugins.consensus.raft.listen={address}"],
                  {"HOSTNAME": "kvs-2"})

    def get(path: str) -> Json:
        return dict(json.loads(shell.run(f'curl "$URL{path}"').body))

    def has_two_voters() -> bool:
        return [(m["role"], m["online"]) for m in get("/v1/quorum").get("members", [])] == [("voter", True)] * 2

    try:
        responses = {"quorum.add": shell.settled("quorum.add", commands["quorum.add"].replace("kvs-2:9310", address))}
        shortly("kvs-2 votes", has_two_voters)
        shortly("kvs-2 is active", lambda: get("/v1/nodes/kvs-2").get("state") == "active")
        responses["quorum.transfer"] = shell.settled("quorum.transfer", commands["quorum.transfer"])
        shell.settled("transfer back", commands["quorum.transfer"].replace("kvs-2", "kvs-1"))
        return responses | {name: shell.settled(name, commands[name]) for name in ("nodes.remove", "quorum.remove")}
    finally:
        second.kill()


def run_all(methods: list[Json], server: Single, source: Path, build: Path) -> dict[str, Response]:
    """Returns the successful responses, by the name of the method."""
    commands = {method["operationId"]: command(method) for method in methods}
    others = [name for name in commands if name not in (*RUN_FIRST, *RUN_LAST, *SECURED, *PAIRED, *NOT_RUN)]
    responses = run_paired(commands, source, build)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        plain, secured = Shell(server), secured_shell(source, build, folder)
        for shell in (plain, secured):
            shell.settled("setup", SETUP)
        for name in [*RUN_FIRST, *others, *RUN_LAST, *SECURED]:
            if name == "jobs.get":
                plain.variables["JOB"] = json.loads(plain.settled("job", LASTING_JOB).body)["job"]
            responses[name] = (secured if name in SECURED else plain).settled(name, commands[name])
        for running in Single.running:
            running.kill()
    return {name: response for name, response in responses.items() if response.status < 300}
