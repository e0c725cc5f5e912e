# SPDX-License-Identifier: MIT
"""Where JSON commands run: a server, a cluster, and Valkey."""
import contextlib
import itertools
import os

import ports
import resp
import wire
from harness import Single, redis_server, shortly


def connect(port, database=0):
    client = resp.Client(("127.0.0.1", port), 4 * wire.WAIT_S, None)
    assert client("SELECT", database) == "OK"
    client.number, client.path = database, f"/v1/tables/redis-{database}"
    return client


class Node(Single):
    def __init__(self, source, build, role, *sets):
        super().__init__((source, build), "node.threads=1", *sets, config=role)


class Server(Node):
    def __init__(self, source, build, *sets, role="standalone", dialect="redis"):
        self.resp_port, self.numbers = ports.reserve(), itertools.count(1)
        super().__init__(
            source,
            build,
            role,
            "plugins.persistence.wal.sync=os",
            f"plugins.transport.resp.listen=127.0.0.1:{self.resp_port}",
            "plugins.transport.resp.databases=1024",
            "plugins.transport.resp.retry_timeout=2m",
            "plugins.procedure.redis.commands.timeout=1m",
            "plugins.procedure.redis.scripts.timeout=1m",
            f"plugins.command.json.dialect={dialect}",
            *sets,
        )

    def database(self, **settings):
        number = next(self.numbers)
        usual = {"name": f"redis-{number}", "partitions": 1, "max_value_bytes": "16MiB"}
        self.api("POST", "/v1/tables", usual | settings)
        client = connect(self.resp_port, number)
        assert client("DBSIZE") == 0
        return client


class Cluster:
    """Database 0 has slots, and a replica on each of three servers."""

    def __init__(self, source, build):
        raft = f"127.0.0.1:{ports.reserve()}"
        self.metadata = Node(
            source,
            build,
            "metadata",
            f"plugins.consensus.raft.listen={raft}",
            f"plugins.consensus.raft.members=[metadata-1@{raft}]",
        )
        join = f"plugins.service.storage.metadata=[{self.metadata.url[7:]}]"
        self.servers = {
            name: Server(
                source, build, f"node.id={name}", join, role="storage", dialect="valkey"
            )
            for name in ("a", "b", "c")
        }
        api = self.metadata.api
        shortly("joins", lambda: api("GET", "/v1/cluster")["nodes"]["active"] == 3)
        table = {"name": "redis-0", "partitions": 1, "slots": "on"}
        api("POST", "/v1/tables", table | {"replication_factor": 3})

    def leaders(self):
        """Once all replicas are in sync."""
        found = []

        def is_whole():
            answer = self.metadata.ask("GET", "/v1/tables/redis-0/partitions")
            found[:] = answer.json().get("partitions", [])
            return found and all(p.get("leader") and len(p["isr"]) == 3 for p in found)

        shortly("all replicas are in sync", is_whole)
        return [p["leader"] for p in found]

    def fail_over(self, name):
        def is_replaced():
            answer = self.metadata.api("GET", "/v1/tables/redis-0/partitions")
            return all(p.get("leader") != name for p in answer["partitions"])

        self.servers[name].kill()
        shortly("another server leads", is_replaced)
        self.servers[name].start()

    def split(self, _):
        self.metadata.kvsctl(
            *"tables change redis-0 --partitions 4 --timeout 2m".split()
        )

    def close(self):
        for server in (*self.servers.values(), self.metadata):
            server.kill()


@contextlib.contextmanager
def valkey(module, folder):
    program = os.environ.get("REDIS", "valkey-server")
    with redis_server(folder, "--loadmodule", module, program=program) as (_, port):
        yield connect(port)
