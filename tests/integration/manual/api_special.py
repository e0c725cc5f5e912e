# SPDX-License-Identifier: MIT
"""Runs the examples of the HTTP API that succeed only after a failure, or with an identity provider."""
import json
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from api_examples import SETTINGS, SETUP, Json, Response, Shell
from harness import Single
from harness.process import Process
from harness.waiting import shortly

Version = tuple[Path, Path]
WRITE = 'curl -X PUT "$URL/v1/tables/notes/items/fox" -d red'


def stop(server: Process) -> None:
    server.signal(signal.SIGTERM)
    shortly("the server has stopped", lambda: not server.runs())


def succeeding(shell: Shell, example: str) -> Response:
    """The cluster needs some time to notice the failure."""
    attempts: list[Response] = []

    def attempt() -> bool:
        attempts.append(shell.run(example))
        return attempts[-1].status < 300

    shortly(f"this example succeeds: {example}", attempt)
    return attempts[-1]


def without_metadata(example: str, version: Version, has_old_copy: bool) -> Response:
    server = Single(version, *SETTINGS)
    metadata, copy = Path(server.data, "consensus"), Path(server.work, "copy")
    stop(server)
    shutil.copytree(metadata, copy)
    server.start()
    Shell(server).settled("setup", SETUP)
    Shell(server).settled("write", WRITE)
    stop(server)
    shutil.rmtree(metadata)
    if has_old_copy:
        shutil.copytree(copy, metadata)
    server.launch([*SETTINGS, f"plugins.transport.rest.listen=127.0.0.1:{server.address[1]}"])  # it will not be ready
    shortly("it listens", lambda: subprocess.run(["curl", "-so", "/dev/null", server.url], check=False).returncode == 0)
    return succeeding(Shell(server), example)


def without_leader(example: str, version: Version) -> Response:
    """kvs-3 has the last write, and is down. kvs-2 lacks that write."""
    first = Single(version, *SETTINGS)
    shell = Shell(first)
    others = {name: Process(version, "storage", f"{first.work}/{name}", f"{first.work}/{name}.log")
              for name in ("kvs-2", "kvs-3")}

    def get(path: str) -> Json:
        return dict(json.loads(shell.run(f'curl "$URL{path}"').body))

    def start(name: str) -> None:
        others[name].launch([f"node.id={name}", "plugins.transport.rest.listen=127.0.0.1:0",
                             "plugins.transport.grpc.listen=127.0.0.1:0",
                             f"plugins.service.storage.metadata=[127.0.0.1:{first.address[1]}]"])
        shortly(f"{name} is active", lambda: get(f"/v1/nodes/{name}").get("state") == "active")

    def in_sync(*names: str) -> None:
        shortly(f"{names} are in sync", lambda: sorted(get("/v1/tables/notes/partitions")["partitions"][0]["isr"]) == list(names))

    try:
        start("kvs-2")
        start("kvs-3")
        table = {"name": "notes", "partitions": 1, "replication_factor": 2, "min_in_sync_replicas": 1}
        shell.settled("table", f"""curl "$URL/v1/tables" --json '{json.dumps(table)}'""")
        shell.settled("move", """curl "$URL/v1/tables/notes/partitions/0/reassign" --json '{"replicas": ["kvs-3", "kvs-2"]}'""")
        in_sync("kvs-2", "kvs-3")
        stop(others["kvs-2"])
        in_sync("kvs-3")
        shell.settled("write", WRITE)
        stop(others["kvs-3"])
        start("kvs-2")
        return succeeding(shell, example)
    finally:
        for server in others.values():
            server.kill()


def signing_in(commands: dict[str, str], version: Version) -> dict[str, Response]:
    sys.path.append(str(version[0] / "tests/integration/access"))
    import company
    import world

    provider = company.Provider()
    provider.claims = {"groups": ["shop"]}
    server = Single(version, *SETTINGS, *world.with_tokens(), "node.access.grants=[writer * oidc group shop]",
                    f"plugins.access.oidc={json.dumps(provider.settings(client_id='kvs'))}")
    return {name: succeeding(Shell(server), commands[name]) for name in ("host.login_url", "host.login")}


def run_special(commands: dict[str, str], version: Version) -> dict[str, Response]:
    try:
        return {"cluster.rebuild": without_metadata(commands["cluster.rebuild"], version, has_old_copy=False),
                "cluster.recover": without_metadata(commands["cluster.recover"], version, has_old_copy=True),
                "partitions.elect_unclean": without_leader(commands["partitions.elect_unclean"], version),
                **signing_in(commands, version)}
    finally:
        for running in Single.running:
            running.kill()
