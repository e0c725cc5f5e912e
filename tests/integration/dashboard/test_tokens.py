# SPDX-License-Identifier: MIT
"""People sign in with API tokens; and the status compares the users files."""
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness import Cluster, Server, until
from visitor import Visitor, add_user, kvsd, start


@pytest.fixture(scope="module")
def s(source: Path, build: Path) -> Iterator[Server]:
    c = Cluster(1, version=(source, build), transports=["resp"])
    with c.stack:
        s, file = c.servers[0], c.folder + "/tokens"
        s.token = kvsd(s, "token", "new", "--role=admin", "--name=root", "--file", file)
        start(s, f"node.access.tokens_file={file}")
        for table in "orders", "wages":
            c.create(table)
            c.write(table, 1)
        yield s


def person(s: Server, name: str, role: str, **more: object) -> Visitor:
    token = s.cluster.create_token(name, role, **more)
    visitor = Visitor(s, name, token)
    assert visitor.session["role"] == role and token not in str(vars(visitor)) + s.log()
    return visitor


def test_the_name_and_the_token_must_match(s: Server) -> None:
    add_user(s, "root")
    assert Visitor(s, "root", str(s.token)).session["token"]
    assert "token" not in Visitor(s, "root", "a-password").session
    assert Visitor(s, "other", str(s.token)).status == 401
    assert Visitor(s, f"x {s.token}", "root").status == 401
    until("its line", lambda: "user=token " in s.log())
    assert Visitor(s, "root", f"{s.token}x").status == 401
    assert Visitor(s, "root", f" {s.token}\r\n").status == 200


def test_a_token_is_not_locked_out_and_displaces_nobody(s: Server) -> None:
    dee, first = person(s, "dee", "viewer"), Visitor(s, "root", str(s.token))
    until("a lockout", lambda: Visitor(s, "root", "wrong").status == 429)
    assert all(Visitor(s, "root", str(s.token)).status == 200 for _ in range(32))
    assert [v.ask("GET /session")[0] for v in (dee, first)] == [200, 401]


def test_it_has_the_rights_of_the_token(s: Server) -> None:
    boss = person(s, "boss", "admin")
    assert boss.ask("DELETE /v1/tokens/boss")[0] == 409
    ann = person(s, "ann", "writer", tables="orders", deny="keys")
    assert ann.ask("GET /v1/whoami")[1]["deny"] == "keys"
    assert ann.ask("GET /v1/tables/wages/items")[0] == 403
    assert ann.ask("POST /loadtests", table="orders")[0] == 403
    secret = boss.begin("/mockdata", table="wages", count=1)
    for request in f"GET {secret}", f"POST {secret}/stop", f"DELETE {secret}":
        assert ann.ask(request)[0] == 404
    assert ann.ask("GET /mockdata")[1] == {"mockdata": []}
    assert ann.wait(ann.begin("/mockdata", table="orders", count=9))["written"] == 9
    assert "cover" in ann.wait(ann.begin("/mockdata", table="wages"))["detail"]
    assert len(ann.ask("GET /mockdata")[1]["mockdata"]) == 2
    for request in "GET /users", "POST /users", "DELETE /users/root":
        assert boss.ask(request)[0] == 403


def test_session_and_load_test_end_with_the_token(s: Server) -> None:
    bob, root = person(s, "bob", "operator"), Visitor(s, "root", str(s.token))
    run = bob.begin("/loadtests", keys=9, clients=1, rate=20, duration="1h")
    until("requests", lambda: bool(bob.ask(f"GET {run}")[1].get("operations")))
    s.must("DELETE", "/v1/tokens/bob")
    assert root.wait(run)["state"] == "failed"
    assert "load-test" not in str(s.must("GET", "/v1/tables"))
    until("its line", lambda: re.search("(?m)^(?=.*tables.drop).*bob", s.log()))
    person(s, "bob", "admin")
    for request in "GET /v1/tables", f"DELETE {run}", "GET /session":
        assert bob.ask(request)[0] == 401


def test_a_load_test_at_the_rate_limit_can_be_stopped(s: Server) -> None:
    cy = person(s, "cy", "operator", rate=10)
    run = cy.begin("/loadtests", table="orders", keys=1, clients=16, duration="1h")
    until("refusals", lambda: bool(cy.ask(f"GET {run}")[1].get("errors")))
    assert cy.ask(f"POST {run}/stop")[0] == 202
    cy.wait(run)


def test_servers_without_tokens(source: Path, build: Path) -> None:
    def differ() -> bool:
        return "users_differ" in str(a.must("GET", "/v1/cluster"))

    c = Cluster(2, "node.reload_interval=200ms", version=(source, build))
    with c.stack:
        a, b = c.servers
        start(a)
        start(b)
        assert not differ() and Visitor(a, "admin", "kvs_" + "a" * 64).status == 401
        add_user(a, "ann")
        until("a suggestion", differ)
        shutil.copy(f"{a.data}/users", b.data)
        until("its end", lambda: not differ())
