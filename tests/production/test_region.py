# SPDX-License-Identifier: MIT
"""The runbook for a lost region, while a program keeps writing."""
import contextlib
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from archives import wait_for_archive
from cluster import WORKSTATION
from manual import Page

sys.path.append(str(Path(__file__).parent.parent / "integration/archive"))

import seaweed  # noqa: E402

# Prints the number of each write that was acknowledged.
PROGRAM = """for n in $(seq 100000); do
    curl -sf -m 5 -o /dev/null --cacert reader/shop/ca.pem -X PUT -d 1 \\
        --oauth2-bearer "$(cat reader/shop.token)" \\
        https://kvs-lb:9200/v1/tables/logins/items/$n && echo $n
    sleep 0.3
done"""


@pytest.fixture
def c(request, build):
    weed = seaweed.find(str(build))  # while there is a network
    if weed is None:
        pytest.skip("it needs SeaweedFS (weed), or micromamba to install it")

    def prepare(c):
        process, port = seaweed.start(weed, str(c.site.work), WORKSTATION, "id", "key")
        stack.enter_context(process)
        stack.callback(process.kill)
        c.s3_url = f"http://{WORKSTATION}:{port}"
        lines = "aws_access_key_id = id\naws_secret_access_key = key\n"
        (c.reader / "s3").write_text(lines)
        c.sh(
            f"""curl -sf --retry 90 --retry-delay 1 --retry-all-errors -u id:key \\
            --aws-sigv4 aws:amz:us-east-1:s3 -X PUT {c.s3_url}/backups \\
            -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'"""
        )

    with contextlib.ExitStack() as stack:
        yield stack.enter_context(request.getfixturevalue("new_cluster")(prepare))


def redis(c, *command):
    return c.patiently(lambda: c.links.new_redis(c.servers[0]).ask([command])[0])


def test_a_region_is_lost(c):
    items = c.fill("accounts") | {"first": "hello"}
    redis(c, "HSET", "cart", *range(2000))
    c.kvsctl("settings", "change", "--default-partitions", 7)
    moment = c.record_moment()
    for table in c.get("tables")["tables"]:
        wait_for_archive(c, table["name"], moment + 6000)
    c.sh(f"lost={c.get('cluster')['cluster_id']}")
    for server in c.servers:
        server.kill()
        shutil.rmtree(server.data)

    words = ["bash", "-c", PROGRAM]
    with subprocess.Popen(words, cwd=c.site.work, stdout=subprocess.PIPE) as program:
        try:
            c.follow("Recover", page=Page("region.md"))
            c.until(lambda: len(c.items("logins")) > 3, True)
        finally:
            program.kill()
        acknowledged = program.stdout.read().decode().split()

    assert acknowledged and set(acknowledged) <= set(c.items("logins"))
    assert c.items("accounts") == items
    assert redis(c, "HLEN", "cart") == 1000
    assert c.get("tables/accounts")["replication_factor"] == 3
    c.create("later")
    assert c.get("tables/later")["partitions"] == 7
    c.wait_healthy()
