# SPDX-License-Identifier: MIT
"""Servers with the Redis protocol, and with command plugins of the tests."""
import contextlib

import resp
from harness import WAIT_S, SmallCluster, until

PLUGINS = "plugins.command={rate: {}, probe: {}}"


def cluster_of(source, build, count, *settings):
    common = (
        f"node.plugin_dir={build}/tests/commands",
        "plugins.transport.resp.retry_timeout=1m",
        "plugins.procedure.redis.commands.timeout=1m",
    )
    return SmallCluster(
        count, *common, *settings, version=(source, build), transports=["resp"]
    )


def connect(port):
    def attempt():
        with contextlib.suppress(ConnectionError):
            return resp.Client(("127.0.0.1", port), WAIT_S, None)

    return until("a connection", attempt)


def ask(client, line):
    return client(*line.split())


def refused(reply, text):
    return isinstance(reply, resp.Error) and text in reply
