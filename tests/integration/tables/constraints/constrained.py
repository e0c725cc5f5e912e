# SPDX-License-Identifier: MIT
"""What the tests of checks, unique indexes and previous values share."""
import http.client
import json
from itertools import count

import pytest
from harness import SmallCluster, until

COMMIT = "/v1/transactions"
MAIL = {"name": "mail", "path": "$.mail", "unique": "table"}
SEAT = {"name": "seat", "path": "$.row,$.seat", "type": "string,number"}
SEAT |= {"unique": "partition_key"}
SETTINGS = ["plugins.persistence.wal.sync=os"]
SETTINGS += ["plugins.procedure.transfer={}", "plugins.procedure.redis={}"]
numbers = count()


def servers(*counts):
    """A fixture with a cluster of each of these sizes, which the tests of a file share."""

    @pytest.fixture(scope="module", params=counts)
    def fixture(request, source, build):
        with SmallCluster(request.param, *SETTINGS, version=(source, build)) as c:
            c.wait_ready()
            yield c

    return fixture


def started(cluster):
    for server in cluster.servers:
        server.start()
    cluster.wait_ready()
    return cluster


def put(key, value, **more):
    return {"op": "put", "key": key, "json": value} | more


def send(server, method, path, body=b"", **headers):
    """For bodies and responses that are not JSON. Returns the status and the bytes."""
    link = http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)
    try:
        named = {name.replace("_", "-"): text for name, text in headers.items()}
        link.request(method, path, body, named)
        response = link.getresponse()
        return response.status, response.read()
    finally:
        link.close()


class Table:
    def __init__(self, cluster, name=None, **settings):
        """Creates a table, unless it is given the name of one."""
        self.cluster, self.name = cluster, name or f"t{next(numbers)}"
        self.path = "/v1/tables/" + self.name
        if name is None:
            cluster.create(self.name, **{"partitions": 4} | settings)

    @property
    def server(self):
        return self.cluster.any()

    def ask(self, method, path, body=None, kind="application/json", once=None):
        """Repeats what may be repeated. Returns the status and the JSON."""
        headers = {"Content_Type": kind}
        if method != "GET":
            headers["Idempotency_Key"] = once or f"k{next(numbers)}"
        text = b"" if body is None else json.dumps(body)

        def attempt():
            status, answer = send(self.server, method, path, text, **headers)
            if b'"retryable":true' in answer:
                return None
            return status, json.loads(answer or "{}")

        return until(f"{method} {path}", attempt)

    def put(self, key, value, **more):
        return self.ask("PUT", f"{self.path}/items/{key}", value, **more)

    def patch(self, key, value):
        kind = "application/merge-patch+json"
        return self.ask("PATCH", f"{self.path}/items/{key}", value, kind)

    def delete(self, key):
        assert self.ask("DELETE", f"{self.path}/items/{key}")[0] in (200, 204)

    def get(self, key):
        status, value = self.ask("GET", f"{self.path}/items/{key}")
        return value if status == 200 else None

    def batch(self, *operations):
        status, results = self.ask("POST", self.path + "/batch", operations)
        assert status == 200, results
        return results

    def fill(self, *operations):
        assert {result["status"] for result in self.batch(*operations)} <= {
            200,
            201,
            204,
        }

    def commit(self, *operations, **more):
        named = [{"table": self.name} | operation for operation in operations]
        return self.ask("POST", COMMIT, named, **more)

    def settled(self):
        """The description, once the stored items have been examined."""

        def described():
            found = self.server.must("GET", self.path)
            return None if found.keys() & {"unchecked_from", "scan"} else found

        return until("the end of the checks", described)

    def change(self, **settings):
        status, answer = self.server.ask("PATCH", self.path, settings)
        assert status == 200, answer
        return self.settled()

    def refusals(self, key, value):
        """Has every kind of writer store the value, in place of the item `key` or as a new
        item. Nothing may change. Returns the problems."""
        before = self.get(key)
        answers = [self.put(key, value), self.put("new", value), self.patch(key, value)]
        answers.append(self.patch("new?upsert=true", value))
        answers.append(self.commit(put(key, value)))
        answers.append(self.commit({"op": "delete", "key": key}, put("new", value)))
        merge = {"op": "patch", "key": key, "merge": value}
        answers += [
            (r["status"], r["problem"]) for r in self.batch(put("new", value), merge)
        ]
        assert [status for status, _ in answers] == [409] * 8, answers

        line = json.dumps({"key": "new", "value": value}) + "\n"
        status, said = self.server.ctl("import", self.name, lines=line)
        assert status == 1 and answers[0][1]["detail"] in said, said
        assert (self.get(key), self.get("new")) == (before, None)
        return [problem for _, problem in answers]
