# SPDX-License-Identifier: MIT
"""Connections: blocking ones for threads, and asynchronous ones.

Both have the same coroutines. Those of Blocking never suspend, so `run` can call them from ordinary
functions. This way everything else is written only once, with `async`."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import ssl
import struct
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from typing import (
    Any,
    Callable,
    Coroutine,
    DefaultDict,
    List,
    NamedTuple,
    Optional,
    Sequence,
    Type,
    TypeVar,
    Union,
)

from ._errors import AccessDenied, TooLarge
from ._http import Reply
from ._map import Server
from ._share import Lines, Turns

T = TypeVar("T")
Work = Callable[
    [], Coroutine[Any, Any, Optional[float]]
]  # returns the next pause, or None
End = Callable[[], Coroutine[Any, Any, None]]

CONNECTIONS_MAX = 64  # per server; for threads, only idle connections count
PARALLEL_MAX = 8  # threads per batch
LATE = "no response in time"


def run(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that blocks instead of suspending."""
    try:
        work.send(None)
    except StopIteration as end:
        return end.value  # type: ignore[no-any-return]
    raise AssertionError("it suspended")


def _left(deadline: float) -> float:
    left = deadline - time.monotonic()
    if left <= 0:
        raise TimeoutError(LATE)
    return left


class Connections:
    """The common part of Blocking and Looping. What `connect` returns has a method `close`."""

    sharing: Union[Type[Turns], Type[Lines]]  # how concurrent writes share requests

    def __init__(self, tls: Optional[ssl.SSLContext], answer_max: int) -> None:
        self.tls, self.answer_max, self.shared = tls, answer_max, self.sharing()
        self.idle: DefaultDict[Server, List[Any]] = defaultdict(list)

    # These take a deadline. `receive` returns the next bytes, and none at the end.
    connect: Callable[[Server, float], Coroutine[Any, Any, Any]]
    send: Callable[[Any, bytes, float], Coroutine[Any, Any, None]]
    receive: Callable[[Any, float], Coroutine[Any, Any, bytes]]

    sleep: Callable[[float], Coroutine[Any, Any, None]]
    gather: Callable[[Sequence[Coroutine[Any, Any, None]]], Coroutine[Any, Any, None]]
    # Calls `work` after a pause, and again after each pause that `work` returns. Returns a function
    # that stops this.
    repeat: Callable[[Work, Optional[float]], Coroutine[Any, Any, End]]

    async def exchange(
        self,
        server: Server,
        request: bytes,
        deadline: float,
        *,
        fresh: bool = False,
        polls: bool = False,
    ) -> Reply:
        """Sends a request and reads the response. If the server has closed an idle connection,
        the request is sent again on a new one; `fresh` avoids this by not reusing idle
        connections. Long polls (`polls`) do not count towards CONNECTIONS_MAX."""
        if time.monotonic() >= deadline:
            return Reply(sent=False, why=LATE)
        try:
            kept = None if fresh else self.idle[server].pop()
        except IndexError:
            kept = None
        reply = await self._talk(server, kept, request, deadline)
        if kept and not (reply.status or reply.hopeless or reply.why == LATE):
            self.forget(server)  # the others are most likely closed, too
            reply = await self._talk(server, None, request, deadline)
            reply.doubt = True
        return reply

    async def _talk(
        self, server: Server, connection: Any, request: bytes, deadline: float
    ) -> Reply:
        reply = Reply(sent=False)
        try:
            connection = connection or await self.connect(server, deadline)
            reply.sent = True
            await self.send(connection, request, deadline)
            await reply.read(
                lambda: self.receive(connection, deadline), self.answer_max, request
            )
            if reply.keep and len(self.idle[server]) < CONNECTIONS_MAX:
                self.idle[server].append(connection)
                connection = None
        except (OSError, EOFError, ValueError, TooLarge, asyncio.TimeoutError) as e:
            reply.why = (
                LATE
                if time.monotonic() >= deadline
                else getattr(e, "strerror", None) or str(e) or type(e).__name__
            )
            if isinstance(e, TooLarge):
                reply.hopeless = TooLarge
            elif isinstance(e, ssl.SSLCertVerificationError):
                reply.hopeless, reply.why = (
                    AccessDenied,
                    f"its certificate: {e.verify_message}",
                )
        finally:  # also if cancelled: the next request must not read this response
            if connection is not None:
                connection.close()
        return reply

    def forget(self, server: Server) -> None:
        for connection in self.idle.pop(server, []):
            connection.close()


def _limit(s: socket.socket, deadline: float) -> None:
    """Like `settimeout`, but uses the operating system's timeouts where possible. With
    `settimeout`, each call polls first, and threads switch twice as often."""
    left = _left(deadline)
    if os.name != "posix" or isinstance(s, ssl.SSLSocket):
        s.settimeout(left)
    else:
        value = struct.pack("ll", int(left), int(left % 1 * 1e6))
        s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, value)
        s.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, value)


class Blocking(Connections):
    """Connections that threads share. Each connection serves one thread at a time."""

    sharing = Lines

    async def connect(self, server: Server, deadline: float) -> socket.socket:
        s = socket.create_connection((server.host, server.port), _left(deadline))
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.tls is not None and server.tls:
            return self.tls.wrap_socket(s, server_hostname=server.host)
        s.settimeout(None)
        return s

    async def send(self, connection: Any, data: bytes, deadline: float) -> None:
        left = memoryview(data)
        while left:
            _limit(connection, deadline)
            left = left[connection.send(left) :]

    async def receive(self, connection: Any, deadline: float) -> bytes:
        _limit(connection, deadline)
        return connection.recv(65536)  # type: ignore[no-any-return]

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    async def gather(self, works: Sequence[Coroutine[Any, Any, None]]) -> None:
        if len(works) == 1:
            return run(works[0])
        with ThreadPoolExecutor(PARALLEL_MAX) as pool:
            list(pool.map(run, works))

    async def repeat(self, work: Work, pause: Optional[float]) -> End:
        ended = threading.Event()

        def loop(pause: Optional[float]) -> None:
            while pause is not None and not ended.wait(pause):
                pause = run(work())

        async def end() -> None:
            ended.set()
            if thread is not threading.current_thread():
                thread.join()

        thread = threading.Thread(target=loop, args=(pause,), daemon=True, name="kvs")
        thread.start()
        return end


class _Stream(NamedTuple):
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    def close(self) -> None:
        with contextlib.suppress(
            RuntimeError
        ):  # its loop has ended, which closed the connection
            self.writer.transport.abort()


class Looping(Connections):
    """Connections of the running event loop. Another loop gets new connections."""

    _loop: Optional[asyncio.AbstractEventLoop] = None
    _gates: DefaultDict[Server, asyncio.Semaphore]
    sharing = Turns

    async def exchange(
        self,
        server: Server,
        request: bytes,
        deadline: float,
        *,
        fresh: bool = False,
        polls: bool = False,
    ) -> Reply:
        loop = asyncio.get_running_loop()
        if loop is not self._loop:
            self._loop, self.shared = loop, Turns()
            self._gates = defaultdict(lambda: asyncio.Semaphore(CONNECTIONS_MAX))
            self.idle.clear()
        gate = asyncio.Semaphore() if polls else self._gates[server]
        try:
            await (
                asyncio.wait_for(gate.acquire(), _left(deadline))
                if gate.locked()
                else gate.acquire()
            )
        except (asyncio.TimeoutError, TimeoutError):
            return Reply(sent=False, why=LATE)
        try:
            return await super().exchange(server, request, deadline, fresh=fresh)
        finally:
            gate.release()

    async def connect(self, server: Server, deadline: float) -> _Stream:
        made = asyncio.open_connection(
            server.host, server.port, ssl=self.tls if server.tls else None
        )
        return _Stream(*await asyncio.wait_for(made, _left(deadline)))

    async def send(self, connection: Any, data: bytes, deadline: float) -> None:
        connection.writer.write(data)

    async def receive(self, connection: Any, deadline: float) -> bytes:
        timer = asyncio.get_running_loop().call_later(_left(deadline), connection.close)
        try:
            return await connection.reader.read(65536)  # type: ignore[no-any-return]
        finally:
            timer.cancel()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def gather(self, works: Sequence[Coroutine[Any, Any, None]]) -> None:
        await asyncio.gather(*works)

    async def repeat(self, work: Work, pause: Optional[float]) -> End:
        ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()

        async def loop(pause: Optional[float]) -> None:
            while (
                pause is not None
                and not (await asyncio.wait([ended], timeout=pause))[0]
            ):
                pause = await work()

        async def end() -> None:
            ended.set_result(None)
            await task

        task = asyncio.ensure_future(loop(pause))
        return end
