# SPDX-License-Identifier: MIT
"""Lets concurrent writes to the same server share a request. A shared write costs a
third of a separate one."""

from __future__ import annotations

import asyncio
import threading
from abc import ABC, abstractmethod
from collections import defaultdict
from typing import TYPE_CHECKING, Any, DefaultDict, Hashable, List, Optional, Set

from ._latch import Latch

if TYPE_CHECKING:
    from ._batch import Batch

ALONE_MAX = 4  # concurrent separate writes to a server; others share the next request
GATHER_SECONDS = 0.01  # how long to wait for the previous shared request


class WriteGroup:
    """Writes that share a request. Each is a batch of one operation."""

    def __init__(self) -> None:
        self.writes: List[Batch[Any]] = []

    async def send(self) -> None:
        await self.writes[0].run_together(self.writes)


class WriteSharing(ABC):
    @abstractmethod
    async def write(self, route: Hashable, write: Batch[Any]) -> bool:
        """Sends a write together with others of the same route, and sets its result.
        Returns False instead if the write should be sent alone."""

    def finish(self, route: Hashable, write: Batch[Any]) -> None:
        """Called when a write has ended in any way."""


class _TaskGroup(WriteGroup):
    sending: Optional[asyncio.Future[None]] = None


class TaskSharing(WriteSharing):
    """For event loops: writes made in one iteration of the loop share a request."""

    def __init__(self) -> None:
        self._open: DefaultDict[Any, _TaskGroup] = defaultdict(_TaskGroup)

    async def write(self, route: Hashable, write: Batch[Any]) -> bool:
        group = self._open[route]
        group.writes.append(write)
        try:
            await asyncio.sleep(0)
        except asyncio.CancelledError:
            if group.sending is None:
                group.writes.remove(write)
            raise
        finally:
            if self._open.get(route) is group:
                del self._open[route]
        if group.sending is None:
            if len(group.writes) == 1:
                return False
            group.sending = asyncio.ensure_future(group.send())
        await asyncio.shield(group.sending)  # cancelling one write spares the others
        return True


class _ThreadGroup(WriteGroup):
    def __init__(self, previous: Optional[Latch]) -> None:
        super().__init__()
        self.previous = previous
        self.finished = Latch()
        self.sender = threading.RLock()


class _Route:
    def __init__(self) -> None:
        self.alone: Set[Batch[Any]] = set()
        self.open: Optional[_ThreadGroup] = None
        self.last_finished: Optional[Latch] = None


class ThreadSharing(WriteSharing):
    """For threads: a few writes are sent separately. While they are under way, further
    writes gather for a shared request.

    An exception may interrupt any thread at any point. So no thread waits for a certain
    other one: whichever finds its group unfinished sends the request."""

    def __init__(self) -> None:
        self._lock = threading.RLock()  # reentrant, for writes of signal handlers
        self._routes: DefaultDict[Any, _Route] = defaultdict(_Route)

    async def write(self, route: Hashable, write: Batch[Any]) -> bool:
        state = self._routes[route]
        if len(state.alone) < ALONE_MAX:
            state.alone.add(write)
            return False
        with self._lock:
            group = state.open = state.open or _ThreadGroup(state.last_finished)
            group.writes.append(write)
        with group.sender:
            if state.open is group:
                self._gather(state, group)
            if not group.finished.is_set:
                await group.send()
                group.finished.set()
        return True

    def _gather(self, state: _Route, group: _ThreadGroup) -> None:
        if group.previous is not None:
            group.previous.wait(GATHER_SECONDS)
        with self._lock:
            if state.open is group:
                state.open = None
                state.last_finished = group.finished

    def finish(self, route: Hashable, write: Batch[Any]) -> None:
        state = self._routes[route]
        state.alone.discard(write)
        group = state.open
        if group is not None and write in group.writes:
            with self._lock:  # it was interrupted, and must not be sent much later
                if state.open is group:
                    group.writes.remove(write)
