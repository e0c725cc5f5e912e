# SPDX-License-Identifier: MIT
"""Nothing is lost in silence: neither the lines of a header, nor the rows of a run."""
import contextlib
import http.client

import pytest
from harness import WAIT_S
from visitor import Visitor, add_user, start


@pytest.fixture
def server(cluster):
    c = cluster(1)
    (s,) = c.servers
    start(s)
    c.create("photos", indexes=[{"name": "album"}, {"name": "owner"}])
    add_user(s, "ann")
    return s


@pytest.fixture
def ann(server):
    return Visitor(server, "ann", "a-password")


@pytest.mark.parametrize(
    "path, settings",
    [("/mockdata", {"count": 900, "if_absent": True}), ("/loadtests", {"keys": 900})],
)
def test_a_failed_run_counts_what_it_has_written(server, ann, path, settings):
    server.cluster.create("tight", partitions=2, max_items=100)
    run = ann.wait(ann.begin(path, table="tight", **settings))
    items = server.must("GET", "/v1/tables/tight/items?limit=1000")["items"]
    assert (run["state"], run["written"]) == ("failed", len(items)) and items, run
    assert "kept" not in run and "unknown" not in run, run


def put(address, headers, *lines, name="KVS-Index"):
    with contextlib.closing(
        http.client.HTTPConnection(address, timeout=WAIT_S)
    ) as link:
        link.putrequest("PUT", "/v1/tables/photos/items/a")
        for pair in (
            *headers.items(),
            ("Content-Length", 1),
            *((name, one) for one in lines),
        ):
            link.putheader(*pair)
        link.endheaders(b"1")
        return link.getresponse().status


@pytest.mark.parametrize("is_direct", [True, False])
def test_joined_lines_mean_the_same(server, ann, is_direct):
    to = (f"127.0.0.1:{server.port}", {}) if is_direct else (ann.address, ann.headers)

    def entries(*lines):
        assert put(*to, *lines) in (201, 204)
        return server.must("GET", "/v1/tables/photos/items/a?format=envelope")[
            "indexes"
        ]

    lines = [
        "album=sea, sand",
        "%6Fwner=ann",
        "album=a,b=c",
        "owner=",
        "album=x%2Cowner=y",
    ]
    apart = entries(*lines)
    assert sorted(apart["album"]) == ["a,b=c", "sea, sand", "x,owner=y"]
    for comma in ",", ", ", " ,\t":
        assert entries(comma.join(lines)) == apart
        assert entries(comma.join(lines[:2]), comma.join(lines[2:])) == apart

    many = [f"album={n}" for n in range(65)]
    assert len(entries(*many[1:])["album"]) == 64
    assert put(*to, *many) == put(*to, ", ".join(many)) == 400

    once = to[0], to[1] | {"Idempotency-Key": "k"}
    assert put(*once, *lines) == put(*once, ", ".join(lines)) == 204
    if is_direct:
        assert put(*to, "identity", "gzip", name="Content-Encoding") == 415
