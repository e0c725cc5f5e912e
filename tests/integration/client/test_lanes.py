# SPDX-License-Identifier: MIT
"""A busy client uses a connection for each event loop of a server that has several threads."""
import json
import subprocess

import pytest
from harness import Cluster, until


@pytest.mark.parametrize("calls, connections", [(128, 4), (40, 2), (8, 1)])
def test_connections_follow_the_calls_in_progress(source, build, calls, connections):
    settings = (
        "node.threads=4",
        "node.share_threads=false",
        "plugins.persistence.wal.sync=os",
    )
    with Cluster(1, *settings, version=(source, build), transports=("grpc",)) as c:
        server = c.servers[0]
        c.create("t", partitions=16)
        seen = []

        def has_enough():
            seen.append(server.metric("kvs_grpc_connections"))
            return seen[-3:] == [connections] * 3

        words = (
            "bench",
            "--table",
            "t",
            "--clients",
            calls,
            "--keys",
            500,
            "--seconds",
            600,
        )
        with subprocess.Popen(
            server.kvsctl_words(*words), stdout=subprocess.DEVNULL
        ) as bench:
            try:
                until("the client has its connections", has_enough)
            finally:
                bench.kill()
        short = server.kvsctl(*words[:-1], 1, "--warm-up", 0, "-o", "json")
        assert json.loads(short.stdout)["errors"] == 0


def peer_ports(pid):
    words = ["ss", "-Htnp", "state", "established"]
    lines = subprocess.check_output(words, text=True).splitlines()
    own = (line.split()[3] for line in lines if f"pid={pid}," in line)
    return {int(peer.rpartition(":")[2]) for peer in own}


def test_each_server_of_a_cluster_gets_a_connection(source, build):
    with Cluster(3, version=(source, build), transports=("grpc",)) as c:
        c.create("t", partitions=6)
        words = "bench", "--table", "t", "--clients", 60, "--keys", 500
        with subprocess.Popen(
            c.servers[0].kvsctl_words(*words, "--seconds", 600),
            stdout=subprocess.DEVNULL,
        ) as bench:
            try:
                ports = {s.ports["grpc"] for s in c.servers}
                seen = []

                def keeps_all():
                    seen.append(ports <= peer_ports(bench.pid))
                    return seen[-5:] == [True] * 5

                until("it keeps a connection to each server", keeps_all)
            finally:
                bench.kill()
