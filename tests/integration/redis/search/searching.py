# SPDX-License-Identifier: MIT
"""Servers with command-search, and short forms of its commands."""
import resp
from harness import SmallCluster

SLOTS = {"slots": "on", "partitions": 4}
PLUGINS = "plugins.command={json: {}, search: {}}"


def cluster_of(source, build, count, *settings, plugins=PLUGINS):
    common = (
        "plugins.transport.resp.retry_timeout=1m",
        "plugins.procedure.redis.commands.timeout=1m",
    )
    return SmallCluster(
        count, plugins, *common, *settings, version=(source, build), transports=["resp"]
    )


def must(r, line):
    reply = r(*line.split())
    assert not isinstance(reply, resp.Error), reply
    return reply


def search(r, index, query, *options):
    """The reply, which must be the same with and without the index."""
    words = "FT.SEARCH", index, query, *options
    reply = r(*words)
    assert isinstance(reply, list), reply
    assert reply == r(*words, "_READKEYS")
    return reply


def keys(r, query, *options):
    """Those of the index i, as one string. They are sorted if only scores order them."""
    reply = search(r, "i", query, "NOCONTENT", "DIALECT", 2, *options)[1:]
    is_ordered = "SORTBY" in options or "KNN" in query
    return b"".join(reply if is_ordered else sorted(reply)).decode()


def refused(reply, text):
    return isinstance(reply, resp.Error) and text in reply
