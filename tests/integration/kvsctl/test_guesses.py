# SPDX-License-Identifier: MIT
"""An import says what it has guessed and, if it fails, what it has written."""
import itertools
import json
import time

import pytest
from harness import SmallCluster

NUMBERS = itertools.count()
END_OF_9999 = 253402300799


@pytest.fixture(scope="module")
def server(source, build):
    with SmallCluster(1, version=(source, build)) as c:
        yield c.servers[0]


@pytest.fixture
def bring(server):
    def run(records, words, status=0, **settings):
        """Returns what the import has said, and the items."""
        table = f"t{next(NUMBERS)}"
        server.cluster.create(table, partitions=1, **settings)
        text = records
        if not isinstance(records, str):
            text = "".join(json.dumps(record) + "\n" for record in records)
        ended, said = server.ctl("import", table, *words.split(), lines=text)
        assert ended == status, said
        return said, server.must("GET", f"/v1/tables/{table}/items?limit=1000")["items"]

    return run


@pytest.mark.parametrize(
    "record, words",
    [
        ({"id": "a", "until": END_OF_9999}, "--key id --expires until"),
        ({"id": "a", "until": END_OF_9999 * 1000}, "--key id --expires until"),
        ({"key": "a", "value": 1, "until": str(END_OF_9999)}, "--expires until"),
        ({"key": "a", "value": "x", "expireat": END_OF_9999}, "--from redis"),
        (
            {"Item": {"id": {"S": "a"}, "until": {"N": str(END_OF_9999)}}},
            "--from dynamodb --key id --expires until",
        ),
    ],
)
def test_far_deadlines_are_kept(bring, record, words):
    _, (item,) = bring([record], words)
    assert item["expires_at"] == END_OF_9999 * 1000


def test_a_far_ttl_of_redis_is_kept(bring):
    _, items = bring(
        [{"db": 0, "key": "a", "value": "x", "ttl": 10**12}], "--from redis"
    )
    assert len(items) == 1


def test_far_seconds_are_refused_as_milliseconds(bring):
    said, _ = bring([{"key": "a", "value": 1, "expires_at": END_OF_9999}], "", status=1)
    assert "is in seconds" in said


@pytest.mark.parametrize("until", [10**12, 2**40])
def test_no_guess_puts_a_deadline_decades_back(bring, until):
    said, items = bring([{"id": "a", "until": until}], "--key id --expires until")
    assert len(items) == 1 and "read as seconds" in said, said


@pytest.mark.parametrize(
    "until, status", [(3600, 1), ("86400", 1), (1700000000, 0), ("1990-01-01", 0)]
)
def test_a_guess_far_in_the_past_is_refused(bring, until, status):
    records = [{"id": "a", "until": until}]
    said, items = bring(records, "--key id --expires until", status)
    assert (items, "decades ago" in said) == ([], status == 1), said


def test_what_dynamodb_keeps_is_imported(bring):
    now = int(time.time())
    kept = {"N": now - 6 * 366 * 86400}, {"N": 3600}, {"N": 0}, {"N": -1}
    kept += {"S": now - 60}, {"N": (now - 60) * 1000}, {"S": "2020-01-01T00:00:00Z"}
    records = [
        {"Item": {"id": {"S": str(n)}, "ttl": {k: str(v) for k, v in ttl.items()}}}
        for n, ttl in enumerate([{"N": now - 60}, {"N": now + 9000}, *kept])
    ]
    _, items = bring(records, "--from dynamodb --key id --expires ttl")
    wanted = [(now + 9000) * 1000] + [None] * len(kept)
    assert [item["expires_at"] for item in items] == wanted


def test_a_short_row_needs_consent(bring):
    text = "id,name,city\n1,ann,\n2,bob"
    said, items = bring(text, "--key id", status=1)
    assert "--lose cells" in said and [item["key"] for item in items] == ["1"]
    assert len(bring(text, "--key id --lose cells")[1]) == 2
    bring(text, "--key id --lose rows", status=2)


@pytest.mark.parametrize(
    "value, entries, derived, status",
    [
        ("bytes", ["woods"], None, 1),
        ({"a": "x"}, ["x"], None, 1),
        ({"album": 2**53}, [2**53 + 1], None, 1),
        ({"a": "x"}, ["x"], ["other"], 1),
        ({"a": True}, ["true"], ["other", "album"], 0),
        ({"a": "x", "b": 2}, [["x", 2]], ["album"], 0),
    ],
)
def test_entries_need_their_index_unless_they_were_derived(
    bring, value, entries, derived, status
):
    item = {"key": "a", "value": value, "derived": derived}
    records = [item | {"indexes": {"album": entries}}]
    said, items = bring(records, "", status)
    assert (len(items), "--add-index album" in said) == (1 - status, status == 1)
    assert len(bring(records, "--ignore indexes")[1]) == 1


def test_an_index_with_a_path_does_not_replace_given_entries(bring):
    indexes = [{"name": "tag", "type": "string", "path": "/tag"}]
    item = {"key": "a", "value": {"tag": "b"}, "indexes": {"tag": ["a"]}}
    said, items = bring([item | {"derived": ["other"]}], "", 1, indexes=indexes)
    assert not items and "--ignore indexes" in said
    assert len(bring([item | {"derived": ["tag"]}], "", indexes=indexes)[1]) == 1


def test_a_member_derived_without_entries_is_data(bring):
    said, _ = bring([{"key": "a", "value": 1, "derived": ["x"]}], "", status=1)
    assert "--ignore derived" in said


def test_an_export_tells_derived_entries_from_given_ones(server, bring):
    by_path = {"name": "color", "type": "string", "path": "/color"}
    given = {"name": "album", "type": "string"}
    server.cluster.create("photos", indexes=[by_path, given])
    put = "items", "put", "photos", "a", '{"color": "red"}', "--index", "album=red"
    assert server.ctl(*put)[0] == 0
    lines = server.ctl("export", "photos")[1]
    assert "--add-index album" in bring(lines, "", status=1)[0]
    (item,) = bring(lines, "", indexes=[given])[1]
    assert item["indexes"] == {"album": ["red"]}


def test_a_further_page_needs_consent(bring):
    page = [{"header": {}, "kvs": [{"key": "YQ=="}], "more": True}]
    assert "--more-files" in bring(page, "--from etcd", status=1)[0]
    assert len(bring(page, "--from etcd --more-files")[1]) == 1


def dated(*dates):
    return [{"_id": n, "a": [{"at": {"$date": d}}]} for n, d in enumerate(dates)]


def dates_of(items):
    return [json.loads(item["value"])["a"][0]["at"] for item in items]


@pytest.mark.parametrize("words", ["", " --uniform-dates"])
def test_dates_get_one_form(bring, words):
    forms = (
        "1969-12-31T23:59:59Z",
        "1970-01-01T00:59:59.0+0100",
        {"$numberLong": "-1000"},
        -1000,
    )
    said, items = bring(dated(*forms), "--from mongodb" + words)
    assert dates_of(items) == ["1969-12-31T23:59:59.000Z"] * 4 and "sort" not in said
    bring([], "--uniform-dates", status=2)


@pytest.mark.parametrize("date", ["soon", 10**15, {"$numberLong": str(-(10**15))}])
def test_a_date_that_would_not_sort_is_refused(bring, date):
    said, items = bring(dated(date), "--from mongodb", status=1)
    assert items == [] and "its 'at' is not a date" in said, said


@pytest.mark.parametrize(
    "words, status, value",
    [
        ("", 1, "first"),
        ("--if-absent", 1, "first"),
        ("--skip 2", 1, None),
        ("--repeated-keys", 0, "last"),
        ("--repeated-keys --if-absent", 0, "first"),
    ],
)
def test_a_repeated_key(bring, words, status, value):
    said, items = bring("key,value\na,first\na,last\n", words, status)
    assert [item["value"] for item in items] == ([value] if value else []), said
    assert status == 0 or "line 3: it has the same key" in said, said


def test_equal_rows_and_null_members_lose_nothing(bring):
    _, items = bring([{"key": "a", "value": 1, "note": None}] * 2, "")
    assert len(items) == 1


def test_a_whole_number_gives_a_key_without_a_fraction(bring):
    _, items = bring(
        "id\n1001.0\n-7.00\n1e+3\n-0.0\n0.5\n12345678901234567890.0\n", "--key id"
    )
    assert {item["key"] for item in items} == {
        "1001",
        "-7",
        "1000",
        "0",
        "0.5",
        "12345678901234567890",
    }
    said, items = bring("id\n1.50\n1e-3\n1e+30\n", "--key id", status=1)
    assert items == [] and "--types id=text" in said, said


@pytest.mark.parametrize("cell", ["1.300", "12,50", '"-1.300,5"', "1 300,5", "1,300.5"])
def test_semicolons_make_a_notation_doubtful(bring, cell):
    said, items = bring(f"id;n\na;7\nb;NULL\nc;{cell}\n", "--key id", status=1)
    assert items == [] and "--types n=decimal-comma" in said, said


@pytest.mark.parametrize(
    "cells, words, values",
    [
        (
            ["1.300", "-1.234.567,25", "1 300,5", "0,5", "1,5E+03"],
            "--types n=decimal-comma",
            [1300, -1234567.25, 1300.5, 0.5, 1500],
        ),
        (["1.300"], "--types n=number", [1.3]),
        (["0.125", "2.5", "1234.567"], "", [0.125, 2.5, 1234.567]),
        (["1,5", "see above"], "", ["1,5", "see above"]),
    ],
)
def test_a_known_notation(bring, cells, words, values):
    rows = "".join(f"k{n};{cell}\n" for n, cell in enumerate(cells))
    _, items = bring("id;n\n" + rows, "--key id " + words)
    assert [json.loads(item["value"])["n"] for item in items] == values


def test_a_decimal_point_is_no_decimal_comma(bring):
    bring("id;n\na;1.5\n", "--key id --types n=decimal-comma", status=1)


def test_a_full_table_names_what_was_written(bring):
    records = [{"key": str(n), "value": n} for n in range(30)]
    said, items = bring(records, "-o table", status=1, max_items=10)
    assert len(items) == 10 and "10 items are written" in said, said
