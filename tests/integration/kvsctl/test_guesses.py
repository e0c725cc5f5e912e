# SPDX-License-Identifier: MIT
"""An import says what it has guessed and, if it fails, what it has written."""
import itertools
import json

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


@pytest.mark.parametrize("until, warns", [(3600, True), (1700000000, False)])
def test_a_guess_far_in_the_past_is_named(bring, until, warns):
    said, items = bring([{"id": "a", "until": until}], "--key id --expires until")
    assert (items, "decades ago" in said) == ([], warns), said


def dated(*dates):
    return [{"_id": n, "a": [{"at": {"$date": d}}]} for n, d in enumerate(dates)]


def dates_of(items):
    return [json.loads(item["value"])["a"][0]["at"] for item in items]


def test_uniform_dates(bring):
    forms = (
        "1969-12-31T23:59:59Z",
        "1970-01-01T00:59:59.0+0100",
        {"$numberLong": "-1000"},
        -1000,
    )
    said, items = bring(dated(*forms), "--from mongodb --uniform-dates")
    assert dates_of(items) == ["1969-12-31T23:59:59.000Z"] * 4 and "sort" not in said
    bring([], "--uniform-dates", status=2)


@pytest.mark.parametrize(
    "first, second, warns",
    [
        ("00Z", "00.125Z", True),
        ("00+01:00", "00+02:00", True),
        ("00-05:00", "01-05:00", True),
        ("00+00:00", "01+00:00", False),
        ("00Z", "01Z", False),
        ("00.125Z", "00.875Z", False),
    ],
)
def test_dates_stay_with_a_warning_if_they_do_not_sort(bring, first, second, warns):
    dates = ["2024-03-01T00:00:" + end for end in (first, second)]
    records = [record | {"other": {"$date": 0}} for record in dated(*dates)]
    said, items = bring(records, "--from mongodb")
    assert (dates_of(items), "--uniform-dates" in said) == (dates, warns), said


def test_a_full_table_names_what_was_written(bring):
    records = [{"key": str(n), "value": n} for n in range(30)]
    said, items = bring(records, "-o table", status=1, max_items=10)
    assert len(items) == 10 and "10 items are written" in said, said
