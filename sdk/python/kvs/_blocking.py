# SPDX-License-Identifier: MIT
"""Connections for threads and greenlets."""

from __future__ import annotations

import concurrent.futures
import contextlib
import socket
import ssl
import threading
import time
from typing import (
    Any,
    Awaitable,
    Callable,
    Coroutine,
    List,
    Optional,
    Sequence,
    TypeVar,
)

from ._latch import Latch
from ._pool import (
    Connection,
    Job,
    PeriodicJob,
    Pool,
    is_from_signal_handler,
    time_left,
)
from ._resolver import Address, Resolver
from ._server import Server
from ._share import ThreadSharing

T = TypeVar("T")

RECEIVE_SIZE = 64 << 10
THREADS_MAX = 8  # per batch
CHECK_SECONDS = 0.05  # how soon a pause or a name look-up notices `close`


def run(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that blocks instead of suspending."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value  # type: ignore[no-any-return]
    coroutine.close()
    raise TypeError(
        "this belongs to an asyncio client: use `async with` or `async for`"
    )


class BlockingConnection(Connection):
    _socket: socket.socket
    _has_socket = False
    _aborted = False

    async def open(self, resolver: Resolver) -> None:
        addresses = self._resolve(resolver)
        while addresses:
            # Each address gets its share of the time, in case it does not respond.
            seconds = time_left(self.deadline) / len(addresses)
            try:
                await self._connect(addresses.pop(0), time.monotonic() + seconds)
                break
            except OSError as error:
                self.close()
                if not addresses or is_from_signal_handler(error):
                    raise
        if self.tls is not None:
            secure = self._socket = self.tls.wrap_socket(
                self._socket,
                server_hostname=self.server.host,
                do_handshake_on_connect=False,
            )
            await self._perform(self.deadline, secure.do_handshake)

    def _resolve(self, resolver: Resolver) -> List[Address]:
        lookup = resolver.resolve(self.server)
        while not lookup.done():
            self._check_not_aborted()
            seconds = min(CHECK_SECONDS, time_left(self.deadline))
            concurrent.futures.wait([lookup], seconds)
        return list(lookup.result())

    async def _connect(self, address: Address, until: float) -> None:
        family, where = address
        self.address = where[0]
        self._socket = socket.socket(family, socket.SOCK_STREAM)
        self._has_socket = True
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket.settimeout(await self.next_wait(until))
        self._check_not_aborted()
        try:
            self._socket.connect(where)
        except socket.timeout as error:
            if is_from_signal_handler(error):
                raise
            # The kernel continues to connect, and sending waits for the result.
            await self._perform(until, self._socket.send, b"")

    async def send(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[await self._perform(self.deadline, self._socket.send, rest) :]

    async def receive(self, expected: int) -> bytes:
        size = RECEIVE_SIZE if expected < RECEIVE_SIZE else min(expected, 1 << 20)
        data = await self._perform(self.deadline, self._socket.recv, size)
        if not data:
            self._check_not_aborted()  # that would not be the end of a response
        return data

    async def _perform(
        self, until: float, operation: Callable[..., T], *args: Any
    ) -> T:
        """Calls a method of the socket until it succeeds or the time is over."""
        while True:
            self._check_not_aborted()
            seconds = await self.next_wait(until)
            if self._socket.gettimeout() != seconds:
                self._socket.settimeout(seconds)
            try:
                return operation(*args)
            except socket.timeout as error:
                # With an errno, the kernel has given up the connection.
                if error.errno is not None or is_from_signal_handler(error):
                    raise

    def _check_not_aborted(self) -> None:
        if self._aborted:
            raise ConnectionAbortedError

    def abort(self) -> None:
        self._aborted = True
        if self._has_socket:
            with contextlib.suppress(OSError):
                # SSLSocket.shutdown would leave the other thread without encryption.
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def close(self) -> None:
        if self._has_socket:
            self._socket.close()


class BlockingPool(Pool):
    connection_class = BlockingConnection

    def __init__(self, tls: Optional[ssl.SSLContext], max_answer: int) -> None:
        super().__init__(tls, max_answer)
        self.sharing = ThreadSharing()

    def start(self, job: Job) -> None:
        _start_thread(lambda: run(job()), "kvs map")

    async def clean_up(self, job: Job, is_cancelled: bool) -> None:
        await job()

    async def acquire(self, server: Optional[Server], deadline: float) -> bool:
        return True  # the number of threads is the limit

    def release(self, server: Optional[Server]) -> None:
        pass

    async def sleep(self, seconds: float) -> None:
        # Not a lock: one made before gevent's patch would block all greenlets.
        end = time.monotonic() + seconds
        while not self.closed and (left := end - time.monotonic()) > 0:
            time.sleep(min(left, CHECK_SECONDS))

    async def run_all(self, jobs: Sequence[Job]) -> None:
        if len(jobs) == 1:
            return await jobs[0]()
        # Not a ThreadPoolExecutor: an interrupted program would wait for it to finish.
        waiting = iter(jobs)
        errors: List[Exception] = []

        def work() -> None:
            try:
                for job in waiting:
                    run(job())
            except Exception as error:
                errors.append(error)

        count = min(len(jobs), THREADS_MAX)
        for thread in [_start_thread(work, "kvs batch") for _ in range(count)]:
            thread.join()
        if errors:
            raise errors[0]

    def schedule(self, job: PeriodicJob, pause: float) -> Callable[[], Awaitable[None]]:
        stopping = Latch()

        def repeat() -> None:
            seconds: Optional[float] = pause
            while seconds is not None and not stopping.wait(seconds):
                seconds = run(job())

        async def stop() -> None:
            stopping.set()
            if thread is not threading.current_thread():
                thread.join()

        thread = _start_thread(repeat, "kvs lock")
        return stop


def _start_thread(target: Callable[[], None], name: str) -> threading.Thread:
    thread = threading.Thread(target=target, name=name, daemon=True)
    thread.start()
    return thread
