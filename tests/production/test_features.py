# SPDX-License-Identifier: MIT
"""Each part of kvs works in the cluster of the manual, through its balancer."""
import json
import re
import shlex

import pytest
from archives import wait_for_archive
from browser import Browser
from manual import Page
from verdict import soon


@pytest.fixture
def c(shared):
    shared.wait_healthy()
    return shared


def ask(c, server, path):
    return c.patiently(lambda: c.links.http(server, f"GET {path}"))


def test_the_cluster_has_its_shape(c):
    zones = {node["id"]: node["rack"] for node in c.get("nodes")["nodes"]}
    assert sorted(zones.values()) == list("aabbc")
    c.until(lambda: sorted(zones[voter] for voter in c.members("voter")), list("abc"))
    assert c.items("early") == {"key": "value"}
    for server in c.servers:
        assert f" loops={c.loops} " in server.log()
        assert len(ask(c, server, "/v1/encryption").json()["keys"]) == 1


def test_tokens_limit_their_programs(c):
    def status(token, table):
        return c.sh(
            "curl -sS --cacert $KVS_CA_FILE -o /dev/null -w '%{http_code}' "
            f"{token} {c.balancer.url}/v1/tables/{table}/items"
        )

    shop = "--oauth2-bearer $(cat shop.token)"
    c.until(lambda: status(shop, "accounts"), "200")
    c.until(lambda: status(shop, "early"), "403")
    c.until(lambda: status("", "accounts"), "401")


@pytest.mark.parametrize("index, codec", [("btree", "lz4"), ("hash", "zlib")])
def test_tables_and_items(c, index, codec):
    c.create(index, index=index, compression=codec, partitions=4)
    items, path = c.fill(index), f"/v1/tables/{index}/items"
    version = c.http(f"GET {path}/k1").etag
    items["k1"] = "compressible " * 1000
    c.http(f"PUT {path}/k1", items["k1"])
    assert c.http(f"PUT {path}/k1", "late", {"If-Match": version}, [412]).status == 412
    c.batch(index, [{"op": "delete", "key": "k2"}])
    del items["k2"]
    found = c.batch(index, [{"op": "get", "key": key} for key in ("k2", *items)])
    assert [r.get("item", {}).get("value") for r in found] == [None, *items.values()]
    c.http(f"DELETE /v1/tables/{index}", also=[404])
    c.until(lambda: c.has_table(index), False)


def test_items_expire(c):
    c.create("sessions", partitions=2, ttl="200ms")
    c.fill("sessions")
    c.http("PUT /v1/tables/sessions/items/stays?ttl=1d", "yes")
    c.until(lambda: c.items("sessions"), {"stays": "yes"})


def test_indexes_and_cursors(c):
    index = {"name": "price", "type": "number", "path": "/price"}
    c.create("goods", partitions=5, indexes=[index])
    put = {"op": "put", "content_type": "application/json"}
    rows = [put | {"key": f"{n}", "value": f'{{"price":{-n}}}'} for n in range(50)]
    c.batch("goods", rows)
    keys, cursor = [], ""
    for server in c.servers:  # each continues the list of another
        path = f"/v1/tables/goods/indexes/price/items?limit=10{cursor}"
        page = ask(c, server, path).json()
        keys += [int(item["key"]) for item in page["items"]]
        cursor = f"&cursor={page.get('next')}"
    assert keys == list(reversed(range(50)))


def test_changes_are_followed(c):
    c.create("news", partitions=3)
    cursor, seen = c.get("tables/news/changes")["next"], []
    items = c.fill("news", count=20)
    while len(seen) < len(items):
        page = c.get(f"tables/news/changes?after={cursor}&wait=5s")
        cursor, seen = page["next"], seen + [one["key"] for one in page["changes"]]
    assert sorted(seen) == sorted(items)


def test_a_redis_database_with_64_partitions(c):
    keys = [f"key:{n}" for n in range(500)]
    c.redis(0, *(("SET", key, key) for key in keys))
    values, found = c.redis(0, ("MGET", *keys), ("KEYS", "key:*"))
    assert values == [key.encode() for key in keys]
    assert sorted(found) == sorted(values)
    script = "return redis.call('GET', KEYS[1])"
    assert c.redis(0, ("EVAL", script, 1, "key:7")) == [b"key:7"]


def test_json_documents_are_indexed(c):
    index = {"name": "total", "type": "number", "path": "/total"}
    c.create("redis-7", partitions=4, slots="on", indexes=[index])
    c.redis(7, *(("JSON.SET", f"order:{n}", "$", '{"total": 1}') for n in range(20)))
    c.redis(7, ("JSON.MERGE", "order:3", "$", '{"total": 2}'))
    assert c.redis(7, ("JSON.GET", "order:3", "$.total")) == [b"[2]"]
    [item] = c.get("tables/redis-7/indexes/total/items?eq=2")["items"]
    assert (item["key"], item["content_type"]) == ("order:3", "application/json")


def test_the_archive_is_restored_with_the_key(c):
    c.create("ledger", partitions=2)
    items = c.fill("ledger")
    archive = wait_for_archive(c, "ledger", c.record_moment())
    words = ["restore", archive, "ledger=ledger-copy", *c.archive.options]
    status, _, said = c.try_kvsctl(*words)
    assert status != 0 and "--key-file" in said
    c.kvsctl(*words, "--key-file", c.folder / "keys", "--timeout", "100s")
    assert c.items("ledger-copy") == items


@pytest.mark.parametrize("client", ["c", "python", "javascript", "java"])
def test_client(c, client):
    """The situations of tests/clients/live.toml."""
    for path in ["/v1/tables/t", "/v1/tables/other"]:
        c.http(f"DELETE {path}", also=[404])
        for server in c.servers:
            c.until(lambda: c.links.http(server, f"GET {path}", also=[404]).status, 404)
    indexes = [
        {"name": "customer", "type": "string", "path": "/customer"},
        {"name": "total", "type": "number", "path": "/total"},
        {"name": "tag", "type": "string"},
    ]
    c.create("t", partitions=4, max_value_bytes="4MiB", indexes=indexes)
    options = json.dumps({"token": c.token, "ca_file": c.ca, "timeout": 100_000})
    said = c.sh(
        f"""(source_dir={c.source} build_dir={c.build}
        . $source_dir/tests/clients/adapters.sh
        adapter_of {client} || {{ echo "$why"; false; }}
        python3 $here/suite.py "${{suite[@]}}" --client {shlex.quote(options)} \\
            --live {c.balancer.url} "${{adapter[@]}}")"""
    )
    assert re.search(r"\b(\d\d) of \1 situations passed", said)


def test_the_shop_sells(c):
    words = "tokens create store --role operator --tables shop-*"
    token = c.sh(f"kvsctl {words}").strip()
    for server in c.servers:
        curl = f"curl -sSf --cacert $KVS_CA_FILE --oauth2-bearer {token}"
        c.patiently(lambda: c.sh(f"{curl} {server.url}/v1/tables"))
    log = c.site.work / "shop"
    settings = f"KVS_TOKEN={token}", f"KVS_ENDPOINTS={c.balancer.url}"
    shop = c.site.start(log, "env", *settings, c.build / "examples/shop", 0)
    try:
        c.patiently(lambda: soon("http://" in log.read_text(), log.read_text()))
        url = re.search(r"http://\S+", log.read_text())[0]

        def visit(verb, path):
            return c.sh(
                f"curl -sS --fail-with-body -b jar -c jar -X {verb} {url}{path}"
            )

        visit("GET", "/")
        teas = json.loads(visit("GET", "/products?category=tea"))
        assert sorted(teas) == ["earl-grey", "green-tea"]
        visit("POST", "/cart/cup?count=2")
        assert json.loads(visit("POST", "/orders"))["total"] == 1700
        assert c.items("shop-stock")["cup"] == "38"
    finally:
        shop.kill()
        shop.wait()


def test_the_dashboard_runs_a_load_test(c):
    def run():  # again, if a busy machine has caused a failover
        browser = Browser(c).sign_in()
        settings = dict(clients=8, keys=200, duration="3s", rate=100, read_percent=50)
        result = browser.run("loadtests", **settings)
        assert "token" not in result.get("detail", "")
        soon(result["state"] == "done" and result["errors"] == 0, str(result))
        soon(result["reads"]["count"] and result["writes"]["count"], str(result))

    c.patiently(run)


def test_a_new_user_is_told_which_file_counts(c):
    new = "echo a-password | kvsd user new bob --role viewer 2>&1 --file"
    said = c["kvs-2"].sh(f"{new} /var/lib/kvs/join/users")
    assert "for kvs@join, use --file /etc/kvs/users" in said
    assert "warning" not in c["kvs-2"].sh(f"{new} /etc/kvs/users")


def test_a_plugin_from_the_template(c):
    sdk, server = c.site.work / "sdk", c["kvs-5"]
    c.sh(
        f"""(export KVS={sdk}; cmake --install {c.build}/sdk --prefix $KVS
        cd $KVS/share/kvs/template
        {Page("../template/README.md").blocks("With pkg-config and cc")})"""
    )
    node = {"plugin_dir": f"{sdk}/share/kvs/template"}
    server.configure("hello", {"node": node, "plugins": {"service": {"hello": {}}}})
    c.restart(server)
    assert ask(c, server, "/v1/hello").json()["message"] == "hello"


def test_settings_come_from_a_config_server(c):
    def commit(limit):
        c.sh(
            f"""git init -q -b main settings
            echo 'plugins.service.storage.memory_limit: {limit}' >settings/kvs.yaml
            git -C settings add .
            git -C settings -c user.name=a -c user.email=a@localhost commit -qm limit"""
        )

    commit("3GiB")
    config, server = c.boot("kvs-6"), c["kvs-4"]
    tls = {"certificate": "/etc/kvs/server.pem", "key": "/etc/kvs/server.key"}
    plugins = {
        "transport": {"rest": {"listen": "*:8071", "tls": tls}},
        "service": {"config": {"repository": f"{c.reader}/settings", "interval": "1s"}},
    }
    settings = {"node": {"access": {"tokens_file": "/etc/kvs/tokens"}}}
    (config.etc / "conf.d/own.yaml").write_text(
        json.dumps(settings | {"plugins": plugins})
    )
    c.sh(
        """kvsctl setup bundle shop kvs-6 | ssh kvs-6 tar -xC /etc/kvs server.key server.pem
        ssh kvs-6 kvsd token new --role viewer --file /etc/kvs/tokens |
            ssh kvs-4 'cat >/etc/kvs/token'
        ssh kvs-6 systemctl enable --now kvs@config"""
    )
    c.patiently(
        lambda: c.sh("curl -sSf --cacert $KVS_CA_FILE https://kvs-6:8071/readyz")
    )
    client = {"url": "https://kvs-6:8071", "application": "kvs", "timeout": "100s"}
    client |= {"token_file": "/etc/kvs/token", "ca_file": "/etc/kvs/ca.pem"}
    server.configure("served", {"config_server": client})
    c.restart(server)
    c.until(lambda: c.get("nodes/kvs-4").get("memory_limit_bytes"), 3 << 30)
    commit("5GiB")
    c.until(lambda: c.get("nodes/kvs-4").get("memory_limit_bytes"), 5 << 30)


@pytest.mark.parametrize("transport", ["grpc", "rest"])
def test_replication(c, transport):
    def uses_grpc(server):
        return bool(server.sh("ss -Htn state established dport = :9300"))

    table, is_grpc = f"over-{transport}", transport == "grpc"
    storage = {"replication": {"transport": "" if is_grpc else transport}}
    others = [server for server in c.servers if uses_grpc(server) != is_grpc]
    for server in others:
        server.configure("transport", {"plugins": {"service": {"storage": storage}}})
    c.restart(*others)
    c.create(table, partitions=5)
    c.until(lambda: {len(p["isr"]) for p in c.partitions(table)}, {3})
    items = c.fill(table)
    c.until(lambda: {uses_grpc(server) for server in c.servers}, {is_grpc})
    leader = c[c.partitions(table)[0]["replicas"][0]]
    leader.kill()
    items |= c.fill(table, "later")
    assert c.items(table) == items
    leader.start()
    c.wait_ready(leader)
    c.wait_healthy()
