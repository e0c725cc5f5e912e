# SPDX-License-Identifier: MIT
"""The actions of the dashboard, in Chromium and through the balancer. The steps are in
dashboard/tests; see GIVEN in its harness.ts."""
import json
import os
import re
import shlex

import pytest
from browser import Browser
from cluster import CHANGE
from manual import CLUSTER


def play(c, file):
    given = {"url": c.balancer.url, "token": c.token}
    given |= {"dashboard": "https://kvs-lb:9207", "redis": "rediss://kvs-lb:6379"}
    said = c.sh(
        f"""for role in viewer writer operator; do
            echo $role-password | kvsd user new $role --role $role --file shop/users
        done
        {CLUSTER.blocks(CHANGE)}
        (export KVS_GIVEN={shlex.quote(json.dumps(given))} KEY_FILE=$PWD/shop/keys
        export SSL_CERT_FILE={c.ca} REDISCLI_AUTH=$KVS_TOKEN
        export AWS_ENDPOINT_URL={c.s3_url} AWS_ACCESS_KEY_ID={c.archive.key}
        export AWS_SECRET_ACCESS_KEY=secret
        export PATIENCE_MS={os.environ.get("PATIENCE_MS", 120_000)} NO_COLOR=1 TMPDIR=/tmp
        cd {c.source}/dashboard; npm run --silent test:pages -- --bail 1 {file}.test.ts)""",
        wait_s=1800,
    )
    assert re.search(r"Tests +\d+ passed", said)


@pytest.mark.parametrize(
    "file", ["standalone", "items", "names", "redis", "search", "tokens"]
)
def test_what_works_on_one_server(own, file):
    for token in "shop", "alice":
        own.kvsctl("tokens", "delete", token)
    for table in own.get("tables")["tables"]:
        own.http(f"DELETE /v1/tables/{table['name']}", also=[404])
    own.until(lambda: own.get("tables")["tables"], [])
    play(own, f"pages/{file}")


def test_operations_on_servers(own):
    play(own, "production/servers")


def test_data_while_leaders_are_killed(own):
    play(own, "production/data")


def test_without_sticky_sessions(own):
    own.balancer.sh(
        "sed -i /stick/d /etc/haproxy/haproxy.cfg; systemctl restart haproxy"
    )
    own.wait_ready(own.balancer)
    play(own, "production/scattered")


def test_people_sign_in_while_any_server_is_down(own):
    for server in own.servers:
        server.kill()
        seen = own.patiently(lambda: Browser(own).sign_in().ask("GET /v1/nodes"))
        assert len(seen["nodes"]) == 5
        own.restart(server)
