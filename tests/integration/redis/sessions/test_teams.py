# SPDX-License-Identifier: MIT
"""Teams whose tokens cover different databases share neither functions nor notifications,
unless the cluster says so."""
import base64
import json
import subprocess

import pytest
from world import PATIENT, Client, Server, shortly, wire

RIGHTS = {
    "admin": ("admin", "*"),
    "all": ("writer", "redis-*"),
    "blue": ("writer", "redis-0,redis-1,redis-channels"),
    "red": ("writer", "redis-2,redis-channels"),
    "restorer": ("admin", "redis-0_restored,copy"),
    "home": ("operator", "redis-0,redis-0-*"),
    "keeper": ("operator", "redis-*"),
    "wide": ("operator", "redis-0*"),
}


class Site(Server):
    def __init__(self, file, tokens):
        super().__init__(PATIENT, f"node.access.tokens_file={file}")
        self.tokens = tokens

    def login(self, name: str, database: int) -> Client:
        client = self.client()
        client.gives("OK", "AUTH", self.tokens[name])
        client.gives("OK", "SELECT", database)
        return client

    def call(self, name: str, verb: str, path: str, body: object = None) -> wire.Answer:
        headers = [*wire.JSON, ("Authorization", "Bearer " + self.tokens[name])]
        return self.ask(verb, path, body and json.dumps(body), headers)


@pytest.fixture(scope="module")
def credentials(build, tmp_path_factory):
    def token(role, tables):
        words = "token", "new", "--file", file, "--role", role, "--tables", tables
        return subprocess.check_output([build / "bin/kvsd", *words], text=True).strip()

    file = tmp_path_factory.mktemp("teams") / "tokens"
    return file, {name: token(*rights) for name, rights in RIGHTS.items()}


@pytest.fixture
def server(credentials):
    one = Site(*credentials)
    for database in range(3):
        one.login("admin", database).pipeline([["PUBLISH", "news", 1], ["DBSIZE"]])
    yield one
    one.show_log()
    one.stop(at_once=True)


@pytest.fixture
def admin(server):
    return server.login("admin", 2)


@pytest.fixture
def blue(server):
    return server.login("blue", 1)


@pytest.fixture
def red(server):
    return server.login("red", 2)


@pytest.fixture
def libraries(admin, blue, red):
    for client, owner in (admin, "shared"), (blue, "blue"), (red, "red"):
        assert load(client, owner) == b"lib"


def load(client: Client, owner: str) -> object:
    return client(
        "FUNCTION",
        "LOAD",
        "REPLACE",
        f"#!lua name=lib\nredis.register_function('owner', function() return '{owner}' end)",
    )


def test_functions_are_separate(server, admin, blue, red):
    load(server.login("all", 3), "shared")
    blue.gives(b"shared", "FCALL", "owner", 0)
    red.refuses("Function not found", "FCALL", "owner", 0)
    home = server.login("blue", 0)
    for client, owner in ((blue, "blue"), (red, "red"), (home, "home")):
        client.gives("OK", "FUNCTION", "FLUSH")
        load(client, owner)
    wire.expect(
        server.ask(
            "POST",
            "/v1/tables/redis-0/procedures/redis/run",
            "FUNCTION FLUSH",
            [("Authorization", "Bearer " + server.tokens["blue"])],
        ),
        200,
    )
    owners = [client("FCALL", "owner", 0) for client in (blue, red, home, admin)]
    assert owners == [b"blue", b"red", b"shared", b"shared"]


def test_monitors_see_no_foreign_functions(server):
    """Nor the keys to whose notifications another team subscribes."""
    for name, expected in (
        ("blue", []),
        ("red", ["FUNCTION"]),
        ("all", ["FUNCTION", "SUBSCRIBE"]),
    ):
        monitor, team, seen = (
            server.login(name, 2 if name == "red" else 0),
            server.login("red", 2),
            [],
        )
        monitor.gives("OK", "MONITOR")
        load(team, f"a secret from {name}")
        team("SUBSCRIBE", f"__keyspace@2__:secret from {name}")
        team("SUBSCRIBE", f"the end for {name}")
        while not seen or f"the end for {name}" not in seen[-1]:
            seen.append(monitor.read())
        monitor.close()
        team("RESET")
        team.close()
        assert [
            line.split('"')[1] for line in seen if f"secret from {name}" in line
        ] == expected


def heard_first(server: Site, name: str) -> bytes:
    """Of the notification for a key of the red team, and a message that follows it."""
    listener, owner = server.login(name, 1), server.login("red", 2)
    listener("PSUBSCRIBE", "*")
    owner("SUBSCRIBE", "__keyspace@2__:secret")
    server.login("red", 2)("SET", "secret", 1)
    assert owner.read()[2] == b"set", "the owner is told"
    server.login("admin", 2)("PUBLISH", "news", 1)
    return listener.read()[2]


def test_notifications_are_separate(server, admin, blue):
    admin.gives("OK", "CONFIG", "SET", "notify-keyspace-events", "KA")
    assert (heard_first(server, "blue"), heard_first(server, "all")) == (
        b"news",
        b"__keyspace@2__:secret",
    ), "only who covers the database hears"
    owner = server.login("red", 2)
    owner("SUBSCRIBE", "__keyspace@2__:secret")
    blue.gives([], "PUBSUB", "CHANNELS")
    blue.gives(0, "PUBLISH", "__keyspace@2__:secret", "del")
    blue.refuses("NOPERM", "CONFIG", "RESETSTAT")


@pytest.mark.usefixtures("libraries")
def test_shared_libraries_are_safe_from_http(server, admin):
    def send(
        name: str,
        verb: str,
        path: str,
        body: bytes | None = None,
        kind: str = "text/plain",
    ) -> wire.Answer:
        return server.ask(
            verb,
            path,
            body,
            [
                ("Content-Type", kind),
                ("Authorization", "Bearer " + server.tokens[name]),
            ],
        )

    items, part, listed = (
        "/v1/tables/redis-0/items/%FF",
        "application/x.kvs-part",
        admin("FUNCTION", "LIST"),
    )
    code = send("blue", "GET", "/v1/tables/redis-1/items/%FFLlib").body
    for key in "llib", "fowner":
        for request in (
            ("PUT", items + key, code, part),
            ("PUT", items + key, code),
            ("DELETE", items + key),
        ):
            wire.expect(send("blue", *request), 403)
        for op in (
            {"op": "put", "value": "x"},
            {"op": "delete"},
            {"op": "touch", "ttl": "1ms"},
            {"op": "add"},
        ):
            batch = [
                op | {"key_base64": base64.b64encode(b"\xff" + key.encode()).decode()}
            ]
            assert (
                b'"forbidden"'
                in server.call("blue", "POST", "/v1/tables/redis-0/batch", batch).body
            )
    # Any table may have such keys, so they are stored, but are no functions.
    for key, value in ("lnew", code), ("fnew", b"new"):
        wire.expect(send("blue", "PUT", items + key, value, part), 403)
        wire.expect(send("blue", "PUT", items + key, value), 201)
    assert (admin("FUNCTION", "LIST"), admin("FCALL", "owner", 0)) == (
        listed,
        b"shared",
    ), "the libraries have changed"
    backup = server.call("admin", "POST", "/v1/tables/redis-0/backup").body
    for name, status in ("restorer", 403), ("admin", 201):
        wire.expect(
            send(
                name,
                "POST",
                "/v1/restore?table=redis-0_restored",
                backup,
                "application/x-ndjson",
            ),
            status,
        )
    wire.expect(
        send(
            "restorer", "POST", "/v1/restore?table=copy", backup, "application/x-ndjson"
        ),
        201,
    )
    assert (
        send("all", "PUT", items + "llib", code, part).status < 300
    ), "a token for all databases is refused"
    admin.gives(b"blue", "FCALL", "owner", 0)


def test_shared_libraries_are_safe_from_renaming(server):
    """Storage guards them only while their table has the name of database 0, or of a copy."""

    def rename(name: str, table: str, to: str, keep_as: str | None = None) -> int:
        return server.call(
            name, "POST", f"/v1/tables/{table}/rename", {"name": to, "keep_as": keep_as}
        ).status

    for table in "redis-0-a", "redis-0-b":
        wire.expect(
            server.call("home", "POST", "/v1/tables", {"name": table, "partitions": 1}),
            201,
        )
    ways = (
        ("redis-0-a", "redis-0", "redis-0-c"),
        ("redis-0", "redis-0-c"),
        ("redis-0-a", "redis-0-b", "redis-0"),
    )
    assert [rename("home", *way) for way in ways] == [
        403
    ] * 3, "a limited token gives or takes the name of database 0"
    assert [
        rename("keeper", *way)
        for way in (("redis-0-a", "redis-0"), ("redis-0", "redis-0-a"))
    ] == [409] * 2, "a token for all databases is refused"


@pytest.mark.usefixtures("libraries")
def test_shared_libraries_are_safe_in_a_copy(server, admin):
    """`restore --replace` keeps database 0 under another name, and the manual's way to undo
    that renames it back."""

    def rename(table: str, to: str) -> None:
        shortly(
            f"{table} is renamed",
            lambda: server.call(
                "admin", "POST", f"/v1/tables/{table}/rename", {"name": to}
            ).status
            == 200,
        )

    code = server.call("blue", "GET", "/v1/tables/redis-1/items/%FFLlib").body
    wide, table = ("Authorization", "Bearer " + server.tokens["wide"]), "redis-0"
    for copy in "redis-0_replaced", "redis-0_restoring-2", "redis-0_replaced_restored":
        rename(table, copy)
        table = copy
        wire.expect(
            server.ask(
                "PUT",
                f"/v1/tables/{copy}/items/%FFllib",
                code,
                [("Content-Type", "application/x.kvs-part"), wide],
            ),
            403,
        )
        wire.expect(
            server.ask(
                "POST",
                f"/v1/tables/{copy}/procedures/redis/run",
                "FUNCTION FLUSH",
                [wide],
            ),
            200,
        )
        wire.expect(
            server.call(
                "wide", "POST", f"/v1/tables/{copy}/rename", {"name": "redis-0-d"}
            ),
            403,
        )
    rename(table, "redis-0")
    admin.gives(b"shared", "FCALL", "owner", 0)


def test_the_status_names_a_full_table(server, red):
    def is_named(name: str) -> bool:
        return any(
            "redis-2 is full" in one["text"]
            for one in server.call(name, "GET", "/v1/cluster").json()["suggestions"]
        )

    red("SET", "k", 1)
    for limit in "max_items", "max_bytes":
        wire.expect(
            server.call("admin", "PATCH", "/v1/tables/redis-2", {limit: 1}), 200
        )
        shortly("its team is told", lambda: is_named("red"))
        assert not is_named("blue"), "another team learns of it"
        wire.expect(
            server.call("admin", "PATCH", "/v1/tables/redis-2", {limit: 0}), 200
        )
        shortly("it has room again", lambda: not is_named("red"))


def test_databases_cannot_be_joined(server):
    for value, status in (0, 400), (1, 200), (None, 200):
        body = {"separate_databases": value}
        wire.expect(server.call("admin", "PATCH", "/v1/configuration", body), status)
