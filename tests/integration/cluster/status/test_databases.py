# SPDX-License-Identifier: MIT
"""Which tables are Redis databases, and which are guarded like database 0."""
import subprocess

import ports
import pytest
from harness import until

PREFIX = "plugins.transport.resp.table_prefix="
TEAM = ("sales-2030", "redis-0", "app-0", "app-0_replaced", "app-10")


@pytest.fixture
def server(cluster, build, tmp_path):
    def token(name, *more):
        words = ["token", "new", "--role", "admin", "--name", name, *more]
        words += ["--file", tmp_path / "tokens"]
        made = subprocess.check_output([build / "bin/kvsd", *words], text=True)
        return {"Authorization": "Bearer " + made.strip()}

    (s,) = cluster(1, f"node.access.tokens_file={tmp_path}/tokens").servers
    s.settings += [f"plugins.transport.resp.listen=127.0.0.1:{ports.reserve()}"]
    s.settings += ["plugins.procedure.redis={}"]
    root, ask = token("root"), s.ask
    s.team = token("team", "--tables", ",".join([*TEAM, "taken"]))
    s.ask = lambda method, path, body=None, who=root: ask(method, path, body, who)
    s.start(PREFIX + "app-")
    for name in *TEAM, "app-channels", "taken":
        s.must("POST", "/v1/tables", {"name": name, "partitions": 1}, also=[409])
    return s


def served(s):
    tables = s.must("GET", "/v1/tables")["tables"]
    return {t["name"]: t["serves"]["as"] for t in tables if "serves" in t}


def guarded(s):
    """The others are refused only because the name is taken."""

    def status(name):
        return s.ask("POST", f"/v1/tables/{name}/rename", {"name": "taken"}, s.team)[0]

    return {name for name in TEAM if status(name) == 403}


def test_descriptions_follow_the_prefix_and_rights_remember_it(server):
    databases = {"app-0": "0", "app-10": "10", "app-channels": "channels"}
    homes = {"redis-0", "app-0", "app-0_replaced"}
    until("the prefix is known", lambda: served(server) == databases)
    until("it is recorded", lambda: guarded(server) == homes)
    server.must("POST", "/v1/quorum/snapshot")
    server.stop()
    server.start()
    until("the default is known", lambda: served(server) == {"redis-0": "0"})
    until("the former is remembered", lambda: guarded(server) == homes)
