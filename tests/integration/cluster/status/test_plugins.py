# SPDX-License-Identifier: MIT
"""Servers of one cluster that have different plugins."""
import ports
import pytest
from asking import healthy, reason, suggestion
from harness import filled, kvsctl, until

TRANSFER = "plugins.procedure.transfer={}"


def leaders(c, table):
    found = c.any().must("GET", f"/v1/tables/{table}/partitions")["partitions"]
    return {partition["leader"] for partition in found}


def call(server, name):
    path = f"/v1/tables/accounts/procedures/{name}/run?partition_key=ann"
    return server.ask("POST", path, {})[1].get("code")


def test_database_is_led_where_redis_is(cluster):
    c = cluster(3)
    a, b, last = c.servers
    last.settings += [f"plugins.transport.resp.listen=127.0.0.1:{ports.reserve()}"]
    last.settings += ["plugins.procedure.redis={}"]
    for s in c.servers:
        s.start()
    filled(c, "redis-0", partitions=3, slots="on")
    until("c leads", lambda: leaders(c, "redis-0") == {"c"})
    suggestion(a, "plugins_differ", ",")
    until(
        "plugins",
        lambda: "procedure.redis" in a.must("GET", "/v1/nodes/c").get("plugins", []),
    )
    healthy(a)
    last.stop()
    reason(a, "plugin_missing", "procedure.redis")
    last.start()
    until("c leads again", lambda: leaders(c, "redis-0") == {"c"})


def test_table_uses_a_procedure_from_its_first_call(cluster):
    c = cluster(3)
    a, b, last = c.servers
    last.settings.append(TRANSFER)
    for s in c.servers:
        s.start()
    filled(c, "accounts", partitions=3)
    assert until("a refusal", lambda: call(a, "misspelt") == "unknown_plugin")
    until("c leads", lambda: call(a, "transfer") and leaders(c, "accounts") == {"c"})
    healthy(a)

    # The leaders follow the plugin.
    for s in a, b:
        s.stop()
        s.start(TRANSFER)
        healthy(s)
    last.stop()
    last.settings.clear()
    last.start()
    healthy(last)
    until(
        "c lacks it", lambda: suggestion(a, "plugins_differ")["text"].endswith("on c")
    )
    a.must("POST", "/v1/tables/accounts/elect-preferred")
    until("c follows", lambda: leaders(c, "accounts") <= {"a", "b"})


def test_refused_calls_degrade(cluster):
    c = cluster(3)
    a, b, last = c.servers
    last.settings.append(TRANSFER)
    for s in c.servers:
        s.start()
    filled(c, "accounts", replication_factor=1)
    if c.leader("accounts") is not a:
        kvsctl(a, "partitions", "move", "accounts/0", c.leader("accounts").name, "a")
    until(
        "a reason",
        lambda: call(a, "transfer") and ("a", "plugin_missing") in a.reasons(),
    )
    assert "plugins.procedure.transfer" in reason(a, "plugin_missing")["advice"]


@pytest.mark.parametrize(
    "name", ["plugins.command.json.dialect", "plugins.transport.resp.table_prefix"]
)
def test_setting_that_changes_commands(cluster, name):
    c = cluster(3)
    a, b, _ = c.servers
    for s in c.servers:
        s.settings += [f"plugins.transport.resp.listen=127.0.0.1:{ports.reserve()}"]
        s.settings += ["plugins.procedure.redis={}", "plugins.command.json={}"]
        s.start(*[name + "=valkey"] * (s is b))
    suggestion(a, "settings_differ", f"b has another {name} than")
    healthy(a)
    b.stop()
    b.start()
    healthy(b)
    until("all agree", lambda: "_differ" not in str(a.must("GET", "/v1/cluster")))
