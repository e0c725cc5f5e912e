# SPDX-License-Identifier: MIT
"""An export has the items of one moment, or fails."""
import itertools
import json

import pytest


@pytest.fixture
def table(stage):
    table = stage.table(4, name="plain", slots="off")
    table.name = "plain"
    table.write("put", [{"key": f"k{n:04}", "value": "0"} for n in range(1, 2500)])
    return table


@pytest.mark.parametrize(
    "words",
    [[], ["--prefix", "k"], ["--key", "k0000", "--key", "k9999"]],
    ids=["all", "prefix", "keys"],
)
def test_an_item_moves_before_each_request(stage, table, words):
    def move(request):
        if b"/backup" in request and b"cursor=" not in request:
            return  # the pause would hold it up
        old, new = next(places)
        ends = {"op": "delete", "key": old}, {"op": "put", "key": new, "value": "x"}
        operations = [end | {"table": table.name} for end in ends]
        stage.server.api("POST", "/v1/transactions", operations)

    places = itertools.cycle([("k9999", "k0000"), ("k0000", "k9999")])
    table.write("put", [{"key": "k9999", "value": "x"}])
    with stage.relay.acting(b" /v1/tables/", move):
        lines = table.export(*words)
    assert [json.loads(line)["value"] for line in lines].count("x") == 1


@pytest.mark.parametrize(
    "op, key, status",
    [
        ("put", "k2000", 0),
        ("put", "k0000", 1),
        ("put", "k0100", 1),
        ("delete", "k0050", 1),
    ],
)
def test_a_file_is_continued_if_its_lines_are_current(table, tmp_path, op, key, status):
    file, begun = tmp_path / "export", b"".join(table.export()[:100]) + b'{"key'
    file.write_bytes(begun)
    table.write(op, [{"key": key, "value": "1"}])
    table.run("export", "--resume", file, status=status)
    assert file.read_bytes() == (begun if status else b"".join(table.export()))
    table.run("export", "--resume", file, "--lose", "moment")
    assert json.loads(file.read_bytes().splitlines()[-1])["key"] == "k2499"


def test_a_file_is_not_cut_to_a_table_that_has_shrunk(table, tmp_path):
    file, whole = tmp_path / "export", b"".join(table.export())
    file.write_bytes(whole)
    table.write("delete", [{"key": "k2499"}])
    table.run("export", "--resume", file, status=1)
    assert file.read_bytes() == whole
