# SPDX-License-Identifier: MIT
"""Lets concurrent writes to the same server share a request. A shared write costs a third of a
separate one.

Turns and Lines have a method `write`, which returns the result of a batch of one write, or its
error. Writes with the same `where` may share a request."""

from __future__ import annotations

import asyncio
import threading
from collections import defaultdict
from typing import TYPE_CHECKING, Any, DefaultDict, List, Optional

if TYPE_CHECKING:
    from ._batch import Batch

ALONE_MAX = 4  # concurrent separate writes to a server; others share the next request
GATHER_SECONDS = 0.01  # how long to wait for the previous shared request


class Turn:
    """Writes that share a request."""

    def __init__(self) -> None:
        self.writes: List[Batch] = []
        self.sent: Optional[asyncio.Future[None]] = None


class Turns:
    """For event loops: writes made in the same iteration of the loop share a request."""

    def __init__(self) -> None:
        self._turns: DefaultDict[Any, Turn] = defaultdict(Turn)

    async def write(self, where: Any, one: Batch) -> Any:
        turn = self._turns[where]
        turn.writes.append(one)
        try:
            await asyncio.sleep(0)
        finally:  # also if cancelled, so that later writes do not include this one
            if self._turns.get(where) is turn:
                del self._turns[where]
        if len(turn.writes) == 1:
            return await one.run_one(None)
        if turn.sent is None:
            turn.sent = asyncio.ensure_future(one.run_together(turn.writes))
        await asyncio.shield(
            turn.sent
        )  # cancelling one write does not affect the others
        return one.operations[0].result


class Gathering:
    """Writes of threads that share the next request. Its completion is signalled by a plain lock,
    because an Event costs ten times as much."""

    def __init__(self) -> None:
        self.writes: List[Batch] = []
        self.going = threading.Lock()
        self.going.acquire()


class Line:
    """The writes of threads to one server."""

    def __init__(self) -> None:
        self.alone = [threading.Lock() for _ in range(ALONE_MAX)]
        self.together = threading.Lock()
        self.next: Optional[Gathering] = None


class Lines:
    """For threads: a few writes are sent separately. While they are under way, further writes
    gather for a shared request."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lines: DefaultDict[Any, Line] = defaultdict(Line)

    async def write(self, where: Any, one: Batch) -> Any:
        line = self._lines[where]
        for lock in line.alone:
            if lock.acquire(False):
                try:
                    return await one.run_one(None)
                finally:
                    lock.release()
        with self._lock:
            some = line.next = line.next or Gathering()
            some.writes.append(one)
        if some.writes[0] is one:
            is_next = line.together.acquire(timeout=GATHER_SECONDS)
            with self._lock:
                line.next = None
            try:
                await one.run_together(some.writes)
            finally:
                if is_next:
                    line.together.release()
                some.going.release()
        with some.going:
            return one.operations[0].result
