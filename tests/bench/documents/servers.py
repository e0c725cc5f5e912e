# SPDX-License-Identifier: MIT
"""Starts MongoDB and PostgreSQL, alone or with replicas, and reads the processor time of servers."""
from __future__ import annotations

import os
import signal
import socket
import subprocess
import time
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Callable

import psycopg
import pymongo

NOBODY = 65534
START_SECONDS = 120


@dataclass
class Servers:
    url: str
    pids: list[int]

    def seconds(self) -> float:
        """The processor time of the processes and of their living children."""
        total = 0.0
        for pid in self.pids:
            children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
            for each in [pid, *map(int, children)]:
                with suppress(OSError):
                    total += time.clock_gettime(~each << 3 | 2)
        return total


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as s:
        return int(s.getsockname()[1])


def wait_for(what: str, has_happened: Callable[[], bool]) -> None:
    deadline = time.monotonic() + START_SECONDS
    while not has_happened():
        if time.monotonic() > deadline:
            raise TimeoutError(what)
        time.sleep(0.1)


def spawn(stack: ExitStack, command: list[str], stop: int, **options: Any) -> int:
    quiet = subprocess.DEVNULL
    process = subprocess.Popen(command, stdout=quiet, stderr=quiet, **options)
    stack.callback(process.wait)
    stack.callback(process.send_signal, stop)
    return process.pid


def start_mongo(stack: ExitStack, programs: str, folder: str, count: int) -> Servers:
    """Several servers form a replica set, in which a write needs a majority."""
    hosts, pids = [], []
    for n in range(count):
        data, port = f"{folder}/mongo-{n}", free_port()
        os.mkdir(data)
        command = [programs + "/mongod", "--dbpath", data, "--nounixsocket"]
        command += ["--bind_ip=127.0.0.1", f"--port={port}"]
        if count > 1:  # by default, each would take half of the machine's memory
            command += ["--replSet=bench", "--wiredTigerCacheSizeGB=1"]
        pids.append(spawn(stack, command, signal.SIGKILL))
        hosts.append(f"127.0.0.1:{port}")
        with pymongo.MongoClient(hosts[n], directConnection=True) as client:
            client.admin.command("ping")
    url = f"mongodb://{','.join(hosts)}/?journal=true"
    if count == 1:
        return Servers(url, pids)
    members = [{"_id": n, "host": host} for n, host in enumerate(hosts)]
    with pymongo.MongoClient(hosts[0], directConnection=True) as client:
        client.admin.command("replSetInitiate", {"_id": "bench", "members": members})
    return Servers(url + "&replicaSet=bench&w=majority", pids)


def start_postgres(stack: ExitStack, programs: str, folder: str, count: int) -> Servers:
    """It holds all data in memory, and uses one process for a query. The further servers are
    standbys, and a commit waits until all have synced it."""
    settings = "shared_buffers=1GB jit=off max_parallel_workers_per_gather=0 random_page_cost=1.1"
    account: dict[str, Any] = {}
    if os.geteuid() == 0:  # which PostgreSQL refuses
        os.chmod(folder, 0o711)
        account = {"user": NOBODY, "group": NOBODY}

    def start(name: str, program: str, *arguments: str) -> tuple[str, int]:
        data, port = f"{folder}/{name}", free_port()
        url = f"postgresql://bench@127.0.0.1:{port}/postgres"
        os.mkdir(data, 0o700)
        os.chown(data, account.get("user", -1), account.get("group", -1))
        create = [f"{programs}/{program}", "-D", data, *arguments]
        subprocess.run(create, check=True, capture_output=True, cwd=data, **account)
        command = [programs + "/postgres", "-D.", "-h127.0.0.1", f"-p{port}", "-k", ""]
        command += ["--" + s for s in [*settings.split(), "cluster_name=" + name]]
        pid = spawn(stack, command, signal.SIGQUIT, cwd=data, **account)
        ready = [programs + "/pg_isready", "-qd", url]
        wait_for(name + " starts", lambda: subprocess.run(ready).returncode == 0)
        return url, pid

    url, pid = start("primary", "initdb", "-Ubench", "-Atrust", "-EUTF8", "--locale=C")
    servers = Servers(url, [pid])
    for n in range(1, count):
        copy = ["-d", url, "--write-recovery-conf", "--checkpoint=fast"]
        servers.pids.append(start(f"standby{n}", "pg_basebackup", *copy)[1])
    if count > 1:
        standbys_await(url, count - 1)
    return servers


def standbys_await(url: str, count: int) -> None:
    in_sync = "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync'"
    with psycopg.connect(url, autocommit=True) as db:
        db.execute(f"ALTER SYSTEM SET synchronous_standby_names = '{count} (*)'")
        db.execute("SELECT pg_reload_conf()")
        wait_for("the standbys follow", lambda: db.execute(in_sync).rowcount == count)
