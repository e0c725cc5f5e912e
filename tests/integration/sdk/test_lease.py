# SPDX-License-Identifier: MIT
"""The plugin of sdk/manual/tasks.md, on real servers."""
import os
import re
import signal
import subprocess

import pytest
from harness import SmallCluster, until


@pytest.fixture(scope="module")
def plugin(source, build, tmp_path_factory):
    folder = tmp_path_factory.mktemp("plugin")
    page = (source / "sdk/manual/tasks.md").read_text()
    (folder / "report.c").write_text(re.search("```c\n(.*?)```", page, re.S)[1])
    words = "-std=c11 -Wall -Wextra -Werror -shared -fPIC -fvisibility=hidden".split()
    words += [f"-I{source}/sdk/include", "report.c", build / "lib/libkvs-support.a"]
    words += ["-o", "service-report.so"]
    subprocess.run([os.environ.get("CC", "cc"), *words], cwd=folder, check=True)
    return folder / "service-report.so"


@pytest.fixture
def cluster(source, build, plugin):
    return lambda count, ttl="3s": SmallCluster(
        count,
        f"node.plugin_dir={plugin.parent}",
        f"plugins.service.report.ttl={ttl}",
        version=(source, build),
    )


def reports(c):
    """The fence and the server of each, by their fences."""
    pattern = re.compile(r"event=reported fence=(\d{10}-\d{20})")
    return sorted((f, s.name) for s in c.servers for f in pattern.findall(s.log()))


def next_holder(c, after):
    fence, name = until("a report", lambda: [r for r in reports(c) if r[0] > after])[-1]
    return fence, next(s for s in c.servers if s.name == name)


def test_the_plugin_keeps_its_contract(build, plugin):
    subprocess.run([build / "bin/kvs-plugin-check", plugin], check=True)


def test_another_server_takes_over(cluster):
    with cluster(3) as c:
        c.create("leases")
        until("all are in sync", lambda: len(c.partition("leases")["isr"]) == 3)
        fence, holder = next_holder(c, "")
        with holder.paused():
            fence, holder = next_holder(c, fence)
        until("all are in sync", lambda: len(c.partition("leases")["isr"]) == 3)
        holder.stop(signal.SIGKILL)
        next_holder(c, fence)
        seen = set(reports(c))
        assert len(dict(seen)) == len(seen), "two servers had one fence"


def test_a_holder_that_stops_hands_over(cluster):
    with cluster(3, ttl="1h") as c:
        c.create("leases")
        fence, path = "", "/v1/tables/leases/items"
        for _ in range(5):  # on a busy machine, a release may take too long
            fence, holder = next_holder(c, fence)
            until("all are in sync", lambda: len(c.partition("leases")["isr"]) == 3)
            holder.stop()
            items = c.any().must("GET", path)["items"]
            if all(item["value"] != holder.name for item in items):
                next_holder(c, fence)
                return
            c.any().must("DELETE", path + "/report", also=[404])
            holder.start()
        pytest.fail("the lease is left to expire")


def test_the_log_says_why_nobody_holds_it(cluster):
    with cluster(1) as c:
        s = c.servers[0]
        until("the advice", lambda: "kvsctl tables create leases" in s.log())
        cache = {"name": "leases", "max_items": 100, "when_full": "evict"}
        s.must("POST", "/v1/tables", cache, also=[409])
        until("the refusal", lambda: "the table evicts" in s.log())
        assert not reports(c)
        s.must("PATCH", "/v1/tables/leases", {"when_full": "refuse"})
        until("a renewal", lambda: len(reports(c)) >= len(set(reports(c))) + 3)
        until("its name", lambda: s.ctl("items", "get", "leases", "report") == (0, "a"))
        s.stop()
