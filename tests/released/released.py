# SPDX-License-Identifier: MIT
"""Shared by the files of this folder: runs a kvsd of any build, and sends requests to it."""
import atexit
import http.client
import json
import os
import signal
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import resp
from harness import Process, poll, until
from ports import reserve as free_port

WAIT_S = 60
ITEMS = 60  # in each table of a recorded data directory
LISTEN = "plugins.transport.resp.listen=127.0.0.1:0"
# A busy machine must not stop a command.
PATIENT = "plugins.procedure.redis={commands: {timeout: 1m}, scripts: {timeout: 1m}}"


def fail(text):
    print(text, file=sys.stderr)
    sys.exit(1)


def cases(name):
    """The contents of a JSON file in this folder."""
    with open(os.path.join(os.path.dirname(os.path.abspath(__file__)), name + ".json"), encoding="utf-8") as file:
        return json.load(file)


class Server(Process):
    """With a port and a data directory that the test chooses. Its responses have a form that JSON can store."""

    def __init__(self, source, build, conf, data, *sets, port=None, token=None):
        """In `sets`, {port} stands for that of HTTP."""
        super().__init__((source, build), conf, data, data + ".log")
        self.port, self.token = port or free_port(), token
        self.url = f"http://127.0.0.1:{self.port}"
        self.sets = [value.replace("{port}", str(self.port)) for value in ("plugins.transport.rest.listen=127.0.0.1:{port}", *sets)]

    def start(self):
        self.launch(self.sets)
        atexit.register(self.kill)
        return self

    def endpoints(self):
        until("it names its addresses", lambda: os.path.exists(self.data + "/endpoints.json"))
        return super().endpoints()

    def __enter__(self):
        return self.start().wait()

    def wait(self):
        if not poll(lambda: not self.runs() or self.ready(), WAIT_S, 0.05) or not self.runs():
            self.kill()
            fail("kvsd does not start:\n" + self.log()[-3000:])
        return self

    def ready(self):
        try:
            return self.ask("GET", "/readyz")[0] == 200
        except OSError:
            return False

    def until_led(self, table):
        until(f"all partitions of '{table}' have a leader",
              lambda: self.ask("GET", f"/v1/tables/{table}/items")[0] == 200)

    def snapshot(self):
        method = "POST"
        while not self.ask(method, "/v1/nodes/standalone-1/snapshot")[2]["done"]:
            method = "GET"
            time.sleep(0.05)

    def stop(self, how=signal.SIGTERM):
        if self.runs():
            self.signal(how)
        return self.process.wait(WAIT_S)

    def __exit__(self, *_):
        self.kill()

    def ask(self, method, path, body=None, headers=None):
        """Returns status, headers and body, which is parsed if it is JSON."""
        headers = ({"Authorization": "Bearer " + self.token} if self.token else {}) | (headers or {})
        if isinstance(body, (dict, list)):
            body = json.dumps(body)
            headers.setdefault("Content-Type", "application/json")
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=WAIT_S)
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        text = response.read()
        connection.close()
        try:
            text = json.loads(text)
        except ValueError:
            text = text.decode("latin-1")
        return response.status, {k.lower(): v for k, v in response.getheaders()}, text

    def want(self, status, method, path, body=None, headers=None):
        """Repeats the request during an election, as the problem advises."""
        end = time.monotonic() + WAIT_S
        got, head, answer = self.ask(method, path, body, headers)
        while got == 503 != status and isinstance(answer, dict) and answer.get("code") == "no_leader" and time.monotonic() < end:
            time.sleep(0.1)
            got, head, answer = self.ask(method, path, body, headers)
        if got != status:
            fail(f"{method} {path}: {got}, not {status}: {answer}")
        return head, answer

    def all(self, path):
        """All items of a list, page by page."""
        items, cursor = [], ""
        while cursor is not None:
            page = self.want(200, "GET", f"{path}{'&' if '?' in path else '?'}limit=1000{cursor}")[1]
            items += page["items"]
            cursor = "&cursor=" + page["next"] if page.get("next") else None
        return items


class Client(resp.Client):
    """Its replies keep their kinds, in a form that JSON can store."""

    def __init__(self, server, password=None):
        super().__init__(("127.0.0.1", server.port_of("resp")), WAIT_S, None)
        if password is not None:
            self("AUTH", password)

    def send(self, *words):
        super().send(*(str(word).encode("latin-1") for word in words))

    def read(self):
        """A scalar is its first character and its text, as Latin-1. An error has only its code, because its words may improve."""
        line = self.file.readline().decode("latin-1").removesuffix("\r\n")
        kind, text = line[0], line[1:]
        if kind == "-":
            return line.split()[0]
        if kind in "$=" and int(text) >= 0:
            return kind + self.file.read(int(text) + 2)[:-2].decode("latin-1")
        if kind in "*~>%" and int(text) >= 0:
            return [kind, *(self.read() for _ in range(int(text) * (2 if kind == "%" else 1)))]
        return line if kind not in "$*" else "null " + kind


def has_new_defaults(server):
    """Whichever release has founded the cluster. The recordings have chosen none of these settings."""
    until("the feature level rises", lambda: server.want(200, "GET", "/v1/cluster")[1]["feature_level"] >= 11)
    settings = {row["name"]: row["value"] for row in server.want(200, "GET", "/v1/configuration")[1]["configuration"]}
    same(settings, {"separate_databases": 1, "removed_servers_rejoin": 0, "repair_after": "15m"}, "the settings")
    same(server.want(200, "GET", "/v1/cluster")[1]["redis_packing"], "leaves", "the packing of new Redis databases")


def owner(i):
    return f"owner{i % 7}" if i % 3 else None


def path_of(table, i):
    """The path of item i. Two thirds of the items have a partition key."""
    return f"/v1/tables/{table}/items/k{i:02d}" + (f"?partition_key={owner(i)}" if i % 3 else "")


def shown(server, tables, metadata=None):
    """Everything that a server shows of its data: all items, and all indexes in both orders."""
    result = {}
    for name in tables:
        table = (metadata or server).want(200, "GET", "/v1/tables/" + name)[1]
        view = {"table": {k: table[k] for k in ("id", "partitions", "ttl", "index", "acks")},
                "single": [single(server, path_of(name, i)) for i in range(ITEMS)]}
        if table["index"] != "hash":  # some releases cannot list them
            view["items"] = sorted(server.all(f"/v1/tables/{name}/items"),
                                   key=lambda i: (i["key"], i["partition_key"]))
        for index in table["indexes"]:
            path = f"/v1/tables/{name}/indexes/{index['name']}/items"
            view[index["name"]] = [i["key"] for i in server.all(path)]
            view[index["name"] + " desc"] = [i["key"] for i in server.all(path + "?order=desc")]
        result[name] = view
    return result


def single(server, path):
    status, head, answer = server.ask("GET", path)
    return [status, head.get("etag"), head.get("kvs-expires-at"), answer if status == 200 else None]


def differences(then, now, where=""):
    """The differences from `then`. New members do not count."""
    if isinstance(then, dict) and isinstance(now, dict):
        for key, value in then.items():
            if key not in now:
                yield f"{where}.{key} is gone"
            else:
                yield from differences(value, now[key], f"{where}.{key}")
    elif isinstance(then, list) and isinstance(now, list) and len(then) == len(now):
        for i, (a, b) in enumerate(zip(then, now)):
            yield from differences(a, b, f"{where}[{i}]")
    elif then != now or isinstance(then, bool) != isinstance(now, bool):
        yield f"{where}: was {str(then)[:200]}, is {str(now)[:200]}"


def same(got, expected, what):
    problems = list(differences(expected, got))
    if problems:
        fail("\n".join([f"{what}: {len(problems)} differences", *problems[:20]]))
