# SPDX-License-Identifier: MIT
"""Finds out which zones are near; see "Zones" in sdk/client/protocol.md. No clock, no
I/O."""

from __future__ import annotations

from enum import IntEnum

from ._reply import Reply

NEAR_SECONDS = 0.03  # only a zone that is near can respond this fast
SLOW_READS_MAX = 3  # after so many reads without such a response, a zone is far
SILENT_SECONDS = 10.0  # how long a zone comes last after an attempt has timed out there


class Distance(IntEnum):
    """The servers with the least distance are chosen."""

    NEAR = 0
    UNKNOWN = 1
    FAR = 2
    SILENT = 3


class Zone:
    def __init__(self) -> None:
        self.is_near = False
        self.silent_until = 0.0
        self._slow_reads = 0

    def record(self, reply: Reply, began: float, now: float, is_read: bool) -> None:
        """Notes how an attempt has ended. Only a read can show that a zone is far,
        because writes and long polls also wait for other things."""
        if not reply.is_unreachable:
            self.silent_until = 0.0
            self.is_near |= now - began < NEAR_SECONDS
            self._slow_reads += is_read
        elif reply.timed_out:
            self.silent_until = now + SILENT_SECONDS

    def distance(self, is_source: bool) -> Distance:
        """The zone that has returned the map counts as near until it proves far."""
        if self.is_near:
            return Distance.NEAR
        if self._slow_reads >= SLOW_READS_MAX:
            return Distance.FAR
        return Distance.NEAR if is_source else Distance.UNKNOWN
