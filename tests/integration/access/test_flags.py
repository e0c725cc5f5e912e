# SPDX-License-Identifier: MIT
"""A plugin whose names the host does not know gets its protection by flags."""
import hashlib
import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from company import ADMIN, BUILD, SOURCE, await_line, configure, kvsd
from harness import shortly
from world import Server, pair, path, tls, with_tokens

FOLDER = f"node.plugin_dir={BUILD}/tests/guarded"
RIGHTS = {
    "free": "*",
    "limited": "north,orders",
    "denied": "* deny=flushdb",
    "quiet": "* channels=news",
}
TOKENS = {name: "kvs_" + os.urandom(21).hex() for name in RIGHTS}


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    configure({"audit": {"record": "writes"}})
    sets = with_tokens()
    lines = (
        f"{name} admin {hashlib.sha256(token.encode()).hexdigest()} - {RIGHTS[name]}\n"
        for name, token in TOKENS.items()
    )
    path("tokens", Path(path("tokens")).read_text() + "".join(lines))
    first, second = pair(
        *tls(),
        *sets,
        FOLDER,
        first=("plugins.service.shelves.currency=EUR",),
        second=("plugins.service.shelves.currency=USD",),
    )
    yield first
    second.stop()
    first.stop()


@pytest.mark.parametrize(
    "verb, target, refused",
    [
        ("POST", "shops/north/articles/1", set()),
        ("POST", "shops/south/articles/1", {"limited"}),
        ("GET", "aisles/1/orders", set()),
        ("GET", "aisles/1/payroll", {"limited"}),
        ("GET", "aisles/1/redis-0", {"limited", "denied"}),
        ("POST", "aisles/1/orders/swap", {"denied"}),
        ("POST", "badges", {"limited", "denied", "quiet"}),
    ],
)
def test_callers(server: Server, verb: str, target: str, refused: set[str]) -> None:
    assert {
        name: server.http(verb, f"/v1/{target}", token=token).status
        for name, token in TOKENS.items()
    } == {name: 403 if name in refused else 204 for name in TOKENS}


def test_the_trail_tells_tables_keys_and_tokens_apart(server: Server) -> None:
    pasted = "kvs_" + "aB3" * 14 + "c"
    for target in "aisles/7/spare/swap", "shops/east/articles/gift", f"clerks/{pasted}":
        assert server.http("POST", f"/v1/{target}", token=ADMIN).status == 204
    await_line(server, action="shelves.swap", table="spare", name="7")
    await_line(server, action="articles.order", name="east")
    await_line(server, action="clerks.sign_in", name="***")
    assert "gift" not in Path(server.work, "data", "audit.jsonl").read_text()


def test_its_reads_and_writes_count(server: Server) -> None:
    def counts() -> list[int]:
        text = server.http("GET", "/metrics", token=ADMIN).body.decode()
        found = dict(re.findall(r'kvs_data_seconds_count{kind="(\w+)"} (\d+)', text))
        return [int(found.get(kind, 0)) for kind in ("read", "write")]

    reads, writes = counts()
    server.http("GET", "/v1/aisles/1/orders", token=ADMIN)
    for target in "shops/north/articles/1", "shops/north/articles/2", "badges":
        server.http("POST", f"/v1/{target}", token=ADMIN)
    assert counts() == [reads + 1, writes + 2]


def test_the_status_compares_a_shared_option(server: Server) -> None:
    shortly(
        "the status names the option",
        lambda: b"shelves.currency"
        in server.http("GET", "/v1/cluster", token=ADMIN).body,
    )


@pytest.mark.parametrize(
    "option, complaint",
    [
        ("feed=127.0.0.1:0", ""),
        ("feed=0.0.0.0:0", "shelves.feed: other machines can reach"),
        ("partners=[127.0.0.1:0]", "share a secret"),
    ],
)
def test_addresses_need_protection(tmp_path: Path, option: str, complaint: str) -> None:
    (tmp_path / "tokens").touch()
    sets = (
        FOLDER,
        f"node.data_dir={tmp_path}/data",
        f"node.access.tokens_file={tmp_path}/tokens",
        "plugins.transport.rest.listen=127.0.0.1:0",
        f"plugins.service.shelves.{option}",
    )
    settings = f"{SOURCE}/etc/standalone.yaml"
    done = kvsd("--check", settings, *(f"--set={one}" for one in sets))
    assert complaint in done.stderr and done.returncode == (2 if complaint else 0)
