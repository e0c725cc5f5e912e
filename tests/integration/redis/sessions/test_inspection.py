# SPDX-License-Identifier: MIT
"""Tools and scripts that inspect the server get answers that agree with each other."""
import re
import signal
import subprocess

import pytest
from harness import SmallCluster, until
from resp import Error

PATIENT = "plugins.transport.resp.retry_timeout=1m"


@pytest.fixture(scope="module")
def cluster(source, build):
    version = source, build
    with SmallCluster(3, PATIENT, version=version, transports=["resp"]) as c:
        c.create("redis-0")
        yield c


def listed(r, *words):
    lines = r("CLIENT", "LIST", *words).decode().splitlines()
    rows = [dict(pair.split("=", 1) for pair in line.split()) for line in lines]
    return {row["name"]: row for row in rows if row["name"]}


def test_scripts_count_the_subscribers_of_all_servers(cluster):
    a, b, c = (server.redis() for server in cluster.servers)
    count = "return redis.call('PUBSUB', 'NUMSUB', ARGV[1])"
    assert a("EVAL", count, 0, "news") == [b"news", 0]
    b("SUBSCRIBE", "news", "sport"), b.read(), c("SUBSCRIBE", "news")
    assert a("EVAL_RO", count, 0, "news") == [b"news", 2]
    tell = """local all = redis.call('PUBSUB', 'CHANNELS') table.sort(all)
        for _, name in ipairs(all) do
            redis.call('INCRBY', KEYS[1], redis.call('PUBSUB', 'NUMSUB', name)[2])
            redis.call('PUBLISH', name, 'hello')
        end
        return redis.call('GET', KEYS[1])"""
    assert a("EVAL", tell, 1, "told") == b"3"
    assert a.pipeline([["MULTI"], ["EVAL", tell, 1, "told"], ["EXEC"]])[-1] == [b"6"]
    assert [c.read()[-1] for _ in range(2)] == [b"hello"] * 2
    assert "subcommand" in a("EVAL", "return redis.call('PUBSUB', 'NOSUCH')", 0)
    path = "/v1/tables/redis-0/procedures/redis/run"
    curl = "curl", "-s", cluster.any().url + path, "-d", f'EVAL "{count}" 0 news'
    assert b"not allowed from script" in subprocess.check_output(curl)


def test_a_browser_gets_no_half_of_a_cluster(cluster):
    r = cluster.any().redis()
    assert b"cluster_state:ok" in r("CLUSTER", "INFO")
    r("CLIENT", "SETNAME", "redisinsight-common-1")
    assert r("CLUSTER", "INFO") == r("CLUSTER", "NODES")
    assert isinstance(r("CLUSTER", "INFO"), Error)


@pytest.mark.parametrize(
    "name",
    """maxmemory MAXMEMORY-POLICY maxmemory-clients appendfsync proto-max-bulk-len databases
    min-replicas-to-write cluster-enabled cluster-announce-ip lua-time-limit maxclients port
    client-output-buffer-limit""".split(),
)
def test_a_refused_setting_names_one_that_exists(cluster, build, name):
    error = cluster.any().redis()("CONFIG", "SET", name, 7)
    advice = re.search(r"Instead, \w+ (\S+) of .*?see (\S+) ([-\w ]+)", error)
    setting, program, words = advice.groups()
    assert setting in subprocess.getoutput(f"{build}/bin/{program} {words}")


def test_each_server_lists_the_workers_of_all(cluster):
    workers = {s.name: s.redis() for s in cluster.servers}
    for name, worker in workers.items():
        worker("CLIENT", "SETNAME", "worker-" + name)
    workers["c"]("SUBSCRIBE", "jobs")
    r = cluster.servers[0].redis()
    rows = listed(r)
    assert [rows["worker-" + name].get("server") for name in "abc"] == [None, "b", "c"]
    assert list(listed(r, "TYPE", "pubsub")) == ["worker-c"]
    cluster.servers[2].stop(signal.SIGKILL)
    assert {"worker-b", "worker-c"} & set(listed(r)) == {"worker-b"}


def test_a_token_sees_only_its_own_connections_on_other_servers(
    source, build, tmp_path
):
    words = [build / "bin/kvsd", "token", "new", "--file", tmp_path / "tokens"]
    tokens = {
        name: subprocess.check_output(
            [*words, "--name", name, "--role", role], text=True
        ).strip()
        for name, role in dict(root="admin", blue="writer", red="writer").items()
    }
    (tmp_path / "secret").write_text("a-secret-of-this-cluster")
    (tmp_path / "secret").chmod(0o600)
    settings = (
        "plugins.transport.resp.client_list=cluster",
        f"node.access.tokens_file={tmp_path}/tokens",
        f"node.access.cluster_secret_file={tmp_path}/secret",
    )
    with SmallCluster(2, *settings, version=(source, build), transports=["resp"]) as c:
        a, b = c.servers
        for name, token in tokens.items():
            b.redis(token)("CLIENT", "SETNAME", name)
        until(
            "all are listed",
            lambda: set(listed(a.redis(tokens["root"]))) == set(tokens),
        )
        assert set(listed(a.redis(tokens["blue"]))) == {"blue"}
