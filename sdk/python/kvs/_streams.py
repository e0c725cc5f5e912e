# SPDX-License-Identifier: MIT
"""Connections for asyncio.

asyncio.wait_for is avoided here: before Python 3.12, it can swallow a cancellation."""

from __future__ import annotations

import asyncio
import contextlib
import ssl
import time
from collections import defaultdict, deque
from typing import Any, Awaitable, Callable, DefaultDict, Deque, Optional, Sequence, Set

from ._pool import (
    CONNECTIONS_MAX,
    Connection,
    DeadlineExceeded,
    Job,
    PeriodicJob,
    Pool,
    time_left,
)
from ._resolver import Resolver
from ._server import Server
from ._share import TaskSharing

CLEAN_UP_SECONDS = 0.1  # how long a cancelled task waits for the end of its clean-up


class _Receiver(asyncio.Protocol):
    """Collects what arrives. Not asyncio.open_connection: if a child process drops its
    streams, they remove the sockets from the epoll instance of the parent."""

    def __init__(self) -> None:
        self.data = b""
        self.has_ended = False
        self.error: Optional[Exception] = None
        self.waiter: Optional[asyncio.Future[bool]] = None

    def data_received(self, data: bytes) -> None:
        self.data += data
        self._wake()

    def connection_lost(self, exc: Optional[Exception]) -> None:
        self.has_ended = True
        self.error = exc
        self._wake()

    def _wake(self) -> None:
        if self.waiter is not None:
            _resolve(self.waiter, True)


class StreamConnection(Connection):
    _receiver: _Receiver
    _transport: Optional[asyncio.Transport] = None
    _opening: Optional[asyncio.Future[Any]] = None
    _aborted = False

    async def open(self, resolver: Resolver) -> None:
        lookup = asyncio.wrap_future(resolver.resolve(self.server))
        addresses = list(await self._step(lookup, time_left(self.deadline)))
        while addresses:
            # Each address gets its share of the time, in case it does not respond.
            seconds = time_left(self.deadline) / len(addresses)
            _, address = addresses.pop(0)
            try:
                await self._step(self._connect(address[0]), seconds)
                return
            except OSError as error:
                is_untrusted = isinstance(error, ssl.SSLCertVerificationError)
                if not addresses or is_untrusted or self._aborted:
                    raise

    async def _connect(self, host: str) -> None:
        self.address = host
        loop = asyncio.get_running_loop()
        self._transport, self._receiver = await loop.create_connection(
            _Receiver,
            host,
            self.server.port,
            ssl=self.tls,
            server_hostname=self.server.host if self.tls else None,
        )

    async def _step(self, step: Awaitable[Any], seconds: float) -> Any:
        """Awaits a step of `open`, which `abort` can cancel."""
        self._opening = opening = asyncio.ensure_future(step)
        try:
            until = time.monotonic() + seconds
            while not self._aborted and not opening.done():
                await asyncio.wait([opening], timeout=await self.next_wait(until))
            if not opening.done() or opening.cancelled():
                raise DeadlineExceeded
            return opening.result()
        finally:
            opening.cancel()

    async def send(self, data: bytes) -> None:
        # Data that arrives on an idle connection, such as a 408, is no response.
        if self._transport is None or self._receiver.has_ended or self._receiver.data:
            raise ConnectionResetError("the server has closed the connection")
        self._transport.write(data)

    async def receive(self, expected: int) -> bytes:
        receiver = self._receiver
        time_left(self.deadline)
        while not receiver.data and not receiver.has_ended:
            loop = asyncio.get_running_loop()
            waiter = receiver.waiter = loop.create_future()
            seconds = await self.next_wait(self.deadline)
            timer = loop.call_later(seconds, _resolve, waiter, False)
            try:
                await waiter
            finally:
                timer.cancel()
        data = receiver.data
        receiver.data = b""
        if not data and (receiver.error or self._aborted):
            raise receiver.error or ConnectionAbortedError
        return data

    def abort(self) -> None:
        self._aborted = True
        with contextlib.suppress(RuntimeError):  # its loop has ended
            if self._opening is not None:
                self._opening.cancel()
            if self._transport is not None:
                self._transport.abort()

    def close(self) -> None:
        self.abort()


class _Slots:
    """A semaphore with deadlines, for functions or the connections to one server."""

    def __init__(self) -> None:
        self._free = CONNECTIONS_MAX
        self._waiters: Deque[asyncio.Future[bool]] = deque()

    async def acquire(self, deadline: float) -> bool:
        if self._free > 0:
            self._free -= 1
            return True
        loop = asyncio.get_running_loop()
        waiter: asyncio.Future[bool] = loop.create_future()
        self._waiters.append(waiter)
        timer = loop.call_later(deadline - time.monotonic(), _resolve, waiter, False)
        try:
            return await waiter
        except asyncio.CancelledError:
            if not waiter.cancelled() and waiter.result():
                self.release()
            raise
        finally:
            timer.cancel()

    def release(self) -> None:
        while self._waiters:
            if _resolve(self._waiters.popleft(), True):
                return
        self._free += 1


def _resolve(future: asyncio.Future[bool], result: bool) -> bool:
    """Returns False if the future was already done."""
    if future.done():
        return False
    future.set_result(result)
    return True


class StreamPool(Pool):
    """The connections of the running event loop. Another loop gets new ones."""

    connection_class = StreamConnection

    def __init__(self, tls: Optional[ssl.SSLContext], max_answer: int) -> None:
        super().__init__(tls, max_answer)
        self.sharing = TaskSharing()
        self._slots: DefaultDict[Optional[Server], _Slots] = defaultdict(_Slots)
        self._tasks: Set[asyncio.Future[None]] = set()  # the loop does not keep them
        self._closing: Optional[asyncio.Future[bool]] = None

    def _enter_loop(self) -> asyncio.Future[bool]:
        """Returns a future of the running loop that `close` resolves."""
        loop = asyncio.get_running_loop()
        if self._closing is None or self._closing.get_loop() is not loop:
            self._closing = loop.create_future()
            self._slots.clear()
            self._idle.clear()
        return self._closing

    def _take_idle(self, server: Server) -> Optional[Connection]:
        self._enter_loop()
        return super()._take_idle(server)

    def close(self) -> None:
        super().close()
        _resolve(self._enter_loop(), True)

    def start(self, job: Job) -> None:
        self._task_of(job)

    async def clean_up(self, job: Job, is_cancelled: bool) -> None:
        seconds = CLEAN_UP_SECONDS if is_cancelled else None
        await asyncio.wait([self._task_of(job)], timeout=seconds)

    def _task_of(self, job: Job) -> asyncio.Future[None]:
        task = asyncio.ensure_future(job())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def acquire(self, server: Optional[Server], deadline: float) -> bool:
        self._enter_loop()
        return await self._slots[server].acquire(deadline)

    def release(self, server: Optional[Server]) -> None:
        self._slots[server].release()

    async def sleep(self, seconds: float) -> None:
        if not self.closed:
            await asyncio.wait([self._enter_loop()], timeout=seconds)

    async def run_all(self, jobs: Sequence[Job]) -> None:
        await asyncio.gather(*(job() for job in jobs))

    def schedule(self, job: PeriodicJob, pause: float) -> Callable[[], Awaitable[None]]:
        stopping: asyncio.Future[bool] = asyncio.get_running_loop().create_future()

        async def repeat() -> None:
            seconds: Optional[float] = pause
            while seconds is not None:
                await asyncio.wait([stopping], timeout=seconds)
                seconds = None if stopping.done() else await job()

        async def stop() -> None:
            stopping.set_result(True)
            await asyncio.wait([task])

        task = asyncio.ensure_future(repeat())
        return stop
