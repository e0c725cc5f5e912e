# SPDX-License-Identifier: MIT
"""Filters and indexes with the Redis strings that are stored in pieces, or under long keys."""
import json
from collections.abc import Callable
from urllib.parse import quote

import pytest
from harness import Server, SmallCluster, until

TABLE = "/v1/tables/redis-0"
SPLIT = "plugins.transport.resp.tables.split_above_bytes=2KiB"
OPEN = "@.state == 'open'"
TEXT = json.dumps({"pad": "x" * 5000, "state": "open"})


@pytest.fixture(name="s", scope="module")
def one_server(source, build):
    with SmallCluster(1, SPLIT, version=(source, build), transports=["resp"]) as c:
        c.wait_level()
        yield c.servers[0]


@pytest.fixture(name="redis")
def empty_database(s):
    redis = s.redis()
    until("the database", lambda: redis("SET", "other", '{"state": "sent"}') == "OK")
    yield redis
    redis("FLUSHDB")


def set_in_pieces(redis, key, text):
    redis("SET", key, text[:-2])
    assert redis("APPEND", key, text[-2:]) == len(text)


def ask_list(s, more=""):
    return s.ask("GET", f"{TABLE}/items?where={quote(OPEN)}{more}")


def test_list_finds_them(s, redis):
    redis("SET", "k" * 2000, TEXT)
    set_in_pieces(redis, "p" * 2000, TEXT)
    set_in_pieces(redis, "pieces", TEXT)
    set_in_pieces(redis, "closed", TEXT.replace("open", "done"))
    assert ask_list(s, "&count=true")[1]["count"] == 3
    selected = ask_list(s, "&select=$.state")[1]["items"]
    assert [item["json"] for item in selected] == [{"state": "open"}] * 3
    assert ask_list(s)[1]["items"][0]["value"] == TEXT


def test_condition_and_selection_see_pieces(s, redis):
    set_in_pieces(redis, "pieces", TEXT)
    path = f"{TABLE}/items/pieces"
    assert s.must("GET", path + "?select=$.state") == {"state": "open"}
    get = {"op": "get", "key": "pieces", "where": OPEN, "select": "$.state"}
    patch = {"op": "patch", "key": "pieces", "where": OPEN, "merge": {"a": 1}}
    got, patched = s.must("POST", TABLE + "/batch", [get, patch])
    assert got["item"]["json"] == {"state": "open"}
    assert patched["status"] == 409 and "pieces" in patched["problem"]["detail"]
    assert redis("GET", "pieces") == TEXT.encode()
    assert s.ask("DELETE", path + "?where=" + quote("@.state == 'sent'"))[0] == 412
    assert s.ask("DELETE", path + "?where=" + quote(OPEN))[0] == 204
    assert redis("EXISTS", "pieces") == 0


def test_live_query_follows_pieces(s, redis):
    def states(after):
        query = f"where={quote(OPEN)}&select=$.state&wait=10s&after={after}"
        page = s.must("GET", f"{TABLE}/live?{query}")
        items = [change.get("item") for change in page["changes"]]
        return [item and item["json"]["state"] for item in items], page["next"]

    set_in_pieces(redis, "pieces", TEXT)
    found, cursor = states("start")
    assert found == ["open"]
    redis("SETRANGE", "pieces", TEXT.index("open"), "done")
    found, cursor = states(cursor)
    assert found == [None]
    redis("SETRANGE", "pieces", TEXT.index("open"), "open")
    assert states(cursor)[0] == ["open"]


def test_string_above_the_limit_fails_a_filter_unless_it_is_no_json(s, redis):
    redis("SETRANGE", "huge", 17 << 20, "}")
    assert ask_list(s)[0] == 200
    redis("SETRANGE", "huge", 0, "{")
    assert ask_list(s)[0] == 413


def test_an_index_counts_and_lists_the_strings_in_pieces(
    s: Server, redis: Callable[..., object]
) -> None:
    def left_out() -> tuple[int, int]:
        partitions = s.must("GET", TABLE + "/partitions")["partitions"]
        replicas = [r for p in partitions for r in p["replica_status"]]
        count = sum(x["items"] for r in replicas for x in r.get("left_out", []))
        status, text = s.ctl("items", "query", "redis-0", "state", "--left-out")
        assert status == 0, text
        return count, text.count("a Redis string in pieces")

    set_in_pieces(redis, "before", TEXT)
    index = "--add-index", "state:string:/state"
    assert s.ctl("tables", "change", "redis-0", *index)[0] == 0
    set_in_pieces(redis, "p" * 2000, TEXT)
    redis("SET", "large", json.dumps(["x" * (17 << 20)]))
    redis("APPEND", "before", " ")
    # A replaced version counts until the server has dropped it.
    until("three are left out", lambda: left_out() == (3, 3))
    redis("SET", "before", TEXT)
    redis("DEL", "p" * 2000, "large")
    until("none is left out", lambda: left_out() == (0, 0))
    assert len(s.must("GET", TABLE + "/indexes/state/items?eq=open")["items"]) == 1
