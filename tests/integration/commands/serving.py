# SPDX-License-Identifier: MIT
"""Servers with the Redis protocol, and with command plugins of the tests."""
import contextlib
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parent.parent / "disks"))

import ports  # noqa: E402
import resp  # noqa: E402
from servers import WAIT_S, Cluster, until  # noqa: E402

PLUGINS = "plugins.command={rate: {}, probe: {}}"


def cluster_of(source, build, count, *settings):
    common = (
        f"node.plugin_dir={build}/tests/commands",
        "plugins.transport.resp.retry_timeout=1m",
        "plugins.procedure.redis.commands.timeout=1m",
    )
    c = Cluster(count, *common, *settings, folders=(str(source), str(build)))
    for s in c.servers:
        s.resp_port = ports.reserve()
        s.settings.append(f"plugins.transport.resp.listen=127.0.0.1:{s.resp_port}")
    return c


def connect(port):
    def attempt():
        with contextlib.suppress(ConnectionError):
            return resp.Client(("127.0.0.1", port), WAIT_S, None)

    return until("a connection", attempt)


def ask(client, line):
    return client(*line.split())


def refused(reply, text):
    return isinstance(reply, resp.Error) and text in reply
