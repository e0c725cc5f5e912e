# SPDX-License-Identifier: MIT
"""What blocking and asynchronous connections have in common.

Both kinds have the same coroutines. Those for threads block instead of suspending, so
ordinary functions can run them. This way everything else is written only once."""

from __future__ import annotations

import signal
import ssl
import time
import traceback
from abc import ABC, abstractmethod
from collections import defaultdict
from typing import (
    Any,
    Awaitable,
    Callable,
    Coroutine,
    DefaultDict,
    List,
    NamedTuple,
    Optional,
    Sequence,
    Set,
)

from ._errors import AccessDenied, InvalidRequest, TooLarge
from ._http import ProtocolError, ResponseReader, ResponseTooLarge
from ._reply import Reply
from ._resolver import Resolver
from ._server import Server
from ._share import WriteSharing

CONNECTIONS_MAX = 64  # per server; for threads, only idle connections count
IDLE_SECONDS_MAX = 45  # less than the idle_timeout of servers and of most NATs
OVERDUE_SECONDS = 0.7  # without a response; then there may be another leader
CHECK_SECONDS = 0.05  # how often an overdue attempt looks for one
POLL_CHECK_SECONDS = 0.5  # how often a long poll looks whether its server has failed
UNWATCHED_SECONDS = 1.0

Job = Callable[[], Coroutine[Any, Any, None]]
# Returns the seconds until it is to be called again, or None.
PeriodicJob = Callable[[], Coroutine[Any, Any, Optional[float]]]


class Watch(NamedTuple):
    """How often an overdue attempt asks whether another server should get it."""

    seconds: float
    is_superseded: Callable[[], Awaitable[bool]]


class DeadlineExceeded(OSError):
    def __init__(self) -> None:
        super().__init__("no response in time")


def time_left(deadline: float) -> float:
    left = deadline - time.monotonic()
    if left <= 0:
        raise DeadlineExceeded
    return left


def is_from_signal_handler(error: BaseException) -> bool:
    """Whether a signal handler has raised this. Time limits often raise TimeoutError,
    which must end the call and not be taken for a failure of the network."""
    handlers = map(signal.getsignal, signal.valid_signals())
    codes = {getattr(handler, "__code__", None) for handler in handlers}
    frames = traceback.walk_tb(error.__traceback__)
    return any(frame.f_code in codes for frame, _ in frames)


def closed_reply(sent: bool) -> Reply:
    return Reply.missing(
        "the client is closed", sent=sent, code="closed", fatal=InvalidRequest
    )


class Connection(ABC):
    """Serves one request at a time. Its coroutines end at `deadline`."""

    address = ""  # numeric
    deadline = 0.0
    idle_since = 0.0
    watch: Optional[Watch] = None
    overdue_at = 0.0

    def __init__(self, server: Server, tls: Optional[ssl.SSLContext]) -> None:
        self.server = server
        self.tls = tls if server.uses_tls else None

    async def next_wait(self, until: float) -> float:
        """Returns how long to wait before asking again, or raises DeadlineExceeded.
        It is mostly the same time, because a socket needs a system call for another."""
        is_overdue = time.monotonic() >= self.overdue_at
        if self.watch is not None and is_overdue and await self.watch.is_superseded():
            self.deadline = 0.0
        most = UNWATCHED_SECONDS if self.watch is None else self.watch.seconds
        return min(most, time_left(min(until, self.deadline)))

    @abstractmethod
    async def open(self, resolver: Resolver) -> None:
        """Connects to one of the addresses of the server."""

    @abstractmethod
    async def send(self, data: bytes) -> None:
        """Sends all of the data."""

    @abstractmethod
    async def receive(self, expected: int) -> bytes:
        """Returns the next bytes, and none at the end of the connection."""

    @abstractmethod
    def abort(self) -> None:
        """Makes the current and all later operations fail. For others than its user."""

    @abstractmethod
    def close(self) -> None:
        """Frees the socket."""


class Pool(ABC):
    """The connections of one client in one process, and its ways to wait."""

    connection_class: Callable[[Server, Optional[ssl.SSLContext]], Connection]
    sharing: WriteSharing

    def __init__(self, tls: Optional[ssl.SSLContext], max_answer: int) -> None:
        self.closed = False
        self._tls = tls
        self._max_answer = max_answer
        self._resolver = Resolver()
        self._idle: DefaultDict[Server, List[Connection]] = defaultdict(list)
        self._busy: Set[Connection] = set()

    @abstractmethod
    async def sleep(self, seconds: float) -> None:
        """Returns early if the pool is closed."""

    @abstractmethod
    async def run_all(self, jobs: Sequence[Job]) -> None:
        """Runs the jobs concurrently."""

    @abstractmethod
    def schedule(self, job: PeriodicJob, pause: float) -> Callable[[], Awaitable[None]]:
        """Runs a job in the background, first after `pause` seconds. Returns a function
        that stops this, and waits for a run that has begun."""

    @abstractmethod
    def start(self, job: Job) -> None:
        """Runs a job in the background."""

    @abstractmethod
    async def clean_up(self, job: Job, is_cancelled: bool) -> None:
        """Runs a job to its end, even if the caller is cancelled."""

    @abstractmethod
    async def acquire(self, server: Optional[Server], deadline: float) -> bool:
        """Waits until one more connection may be used, or without a server, until the
        function of one more transaction may run. False: that was not in time."""

    @abstractmethod
    def release(self, server: Optional[Server]) -> None:
        """Ends what a successful `acquire` has begun."""

    def close(self) -> None:
        """Ends all requests. Takes no lock, so that signal handlers can call it."""
        self.closed = True
        for connection in list(self._busy):
            connection.abort()
        for server in list(self._idle):
            self._drop_idle(server)

    async def exchange(
        self,
        server: Server,
        request: bytes,
        deadline: float,
        reuse: bool = True,
        watch: Optional[Watch] = None,
    ) -> Reply:
        """Sends a request and reads the response. If the server has closed an idle
        connection, the request is sent again on a new one; `reuse=False` avoids that.
        """
        idle = self._take_idle(server) if reuse else None
        reply = await self._exchange_on(idle, server, request, deadline, watch)
        if reply.status == 0 and not reply.fatal:
            # The others are most likely closed, too, or forgotten by a NAT.
            self._drop_idle(server)
            if idle is not None and not reply.timed_out:
                reply = await self._exchange_on(None, server, request, deadline, watch)
                reply.doubt = True
        reply.endpoint = server.url
        return reply

    async def _exchange_on(
        self,
        idle: Optional[Connection],
        server: Server,
        request: bytes,
        deadline: float,
        watch: Optional[Watch],
    ) -> Reply:
        connection = idle or self.connection_class(server, self._tls)
        connection.deadline = deadline
        connection.watch = watch
        connection.overdue_at = time.monotonic() + OVERDUE_SECONDS
        reader = ResponseReader(connection.receive, self._max_answer)
        sent = False
        try:
            self._busy.add(connection)
            if self.closed:
                return closed_reply(sent=False)
            time_left(deadline)
            if idle is None:
                await connection.open(self._resolver)
            sent = True
            await connection.send(request)
            reply = await reader.read(is_head=request.startswith(b"HEAD "))
        except (OSError, ProtocolError) as error:
            if is_from_signal_handler(error):
                raise
            return self._describe_failure(error, connection, sent)
        finally:
            self._busy.discard(connection)
            connection.watch = None  # it refers to the request
            if reader.reusable:
                self._keep_idle(connection)
            else:  # also if interrupted: the next request must not read this response
                connection.close()
        is_unready = reply.status == 503 and reply.code == "not_ready"
        if is_unready and connection.address != server.host:
            server.record_unready(connection.address)  # the name may have others
            self._drop_idle(server)
        return reply

    def _describe_failure(
        self, error: Exception, connection: Connection, sent: bool
    ) -> Reply:
        url = connection.server.url
        if self.closed:
            return closed_reply(sent)
        if isinstance(error, ResponseTooLarge):
            return Reply.missing(f"{url}: {error}", sent=sent, fatal=TooLarge)
        if isinstance(error, ssl.SSLCertVerificationError):
            detail = f"{url}: its certificate: {error.verify_message}"
            return Reply.missing(detail, sent=sent, fatal=AccessDenied)
        if time.monotonic() >= connection.deadline:
            error = DeadlineExceeded()
        reason = getattr(error, "strerror", None) or str(error) or type(error).__name__
        reply = Reply.missing(f"{url}: {reason}", sent=sent)
        reply.timed_out = isinstance(error, DeadlineExceeded)
        return reply

    def _take_idle(self, server: Server) -> Optional[Connection]:
        try:
            connection = self._idle[server].pop()
        except IndexError:
            return None
        if time.monotonic() - connection.idle_since <= IDLE_SECONDS_MAX:
            return connection
        connection.close()
        self._drop_idle(server)  # the others are even older
        return None

    def _keep_idle(self, connection: Connection) -> None:
        idle = self._idle[connection.server]
        if len(idle) >= CONNECTIONS_MAX:
            connection.close()
            return
        connection.idle_since = time.monotonic()
        idle.append(connection)
        if self.closed:
            self._drop_idle(connection.server)

    def _drop_idle(self, server: Server) -> None:
        idle = self._idle[server]
        while True:
            try:
                connection = idle.pop()  # other threads may take connections, too
            except IndexError:
                return
            connection.close()
