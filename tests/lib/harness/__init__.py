# SPDX-License-Identifier: MIT
"""Starts real servers for tests; see ../README.md."""
from .cluster import RAFT, WAL, Cluster, SmallCluster, filled
from .peers import installed, redis_server
from .process import Process
from .server import Server, kill, kvsctl, named
from .single import Single
from .versions import AT_FLOOR, BELOW_FLOOR, LAST_RELEASE, Version, release
from .waiting import WAIT_S, poll, shortly, until

__all__ = ["RAFT", "WAIT_S", "WAL", "Cluster", "Process", "Server", "Single"]
__all__ += ["SmallCluster", "Version", "filled", "installed", "kill", "kvsctl"]
__all__ += ["named", "poll", "redis_server", "release", "shortly", "until"]
__all__ += ["AT_FLOOR", "BELOW_FLOOR", "LAST_RELEASE"]
