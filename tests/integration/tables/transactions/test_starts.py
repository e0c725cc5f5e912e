# SPDX-License-Identifier: MIT
"""A single write, a batch and a transaction follow the same rules."""
import http.client
from contextlib import closing

from harness import SmallCluster, until

FORMS = "single", "batch", "atomic", "transaction"


def put(server, form, key, value, once):
    """Returns the status of the whole request."""
    headers = {"Idempotency-Key": once}
    operation = {"op": "put", "key": key, "json": value}
    requests = {
        "single": ("PUT", f"/v1/tables/t/items/{key}", value),
        "batch": ("POST", "/v1/tables/t/batch", [operation]),
        "atomic": ("POST", "/v1/tables/t/batch?atomic=true", [operation]),
        "transaction": ("POST", "/v1/transactions", [operation | {"table": "t"}]),
    }
    return server.ask(*requests[form], headers)[0]


def test_a_forwarded_write_claims_its_key(cluster):
    """Otherwise the key could be used again in another partition."""
    c = cluster(2, "plugins.persistence.wal.sync=os")
    for s in c.servers:
        s.start()
    c.wait_for_all("is ready", lambda s: s.ask("GET", "/readyz")[0] == 200)
    until("both are known", lambda: len(c.any().must("GET", "/v1/nodes")["nodes"]) == 2)
    c.create("t", partitions=8, replication_factor=1)
    c.wait_whole()
    leaders = [p["leader"] for p in c.partitions("t")]
    here, there = c.servers
    keys = {}  # for each partition that the second server leads
    for n in range(400):
        with closing(http.client.HTTPConnection("127.0.0.1", here.port)) as link:
            link.request("GET", f"/v1/tables/t/items/k{n}", headers=here.headers())
            partition = int(link.getresponse().headers["KVS-Partition"])
        if leaders[partition] == there.name:
            keys.setdefault(partition, []).append(f"k{n}")
    recorded, first, second, *_ = keys.values()
    for form, once in zip(FORMS, recorded):
        assert put(here, form, first[0], 1, once) in (200, 201, 204), form
        assert put(here, form, second[0], 2, once) == 422, form
    assert here.ask("GET", f"/v1/tables/t/items/{second[0]}")[0] == 404


def test_only_a_restore_may_store_invalid_json(cluster):
    def statuses(table, query):
        path = f"/v1/tables/{table}"
        operation = {"op": "put", "key": "a", "value": "{", "content_type": kind}
        (result,) = server.must("POST", f"{path}/batch{query}", [operation])
        headers = server.headers() | {"Content-Type": kind}
        with closing(http.client.HTTPConnection("127.0.0.1", server.port)) as link:
            link.request("PUT", f"{path}/items/b{query}", "{", headers)
            return result["status"], link.getresponse().status

    kind = "application/json"
    c = cluster(1)
    (server,) = c.servers
    server.start()
    c.create("t")
    assert statuses("t", "") == (400, 400)
    body = {"table": {"partitions": 1}}
    number = server.must("POST", "/v1/tables/u/restores", body)["id"]
    server.must("PUT", f"/v1/tables/u/items/ready?restore={number}", 1)
    assert statuses("u", f"?restore={number}") == (201, 201)


def test_a_transaction_names_the_write_that_redis_would_not_see(source, build):
    plain = {"op": "put", "table": "redis-0", "key": "a", "value": "1"}
    operations = [plain, plain | {"partition_key": "p"}]
    with SmallCluster(1, version=(source, build), transports=["resp"]) as c:
        c.create("redis-0")
        status, problem = c.any().ask("POST", "/v1/transactions", operations)
    assert (status, problem["operation"]) == (400, 1)
    assert "Redis database" in problem["detail"]
