# SPDX-License-Identifier: MIT
"""Parses HTTP/1.1 responses, for blocking and asynchronous connections."""

from __future__ import annotations

import contextlib
import json
from typing import Any, Callable, Coroutine, Dict, Optional, Type

from . import _errors
from ._errors import Error

HEAD_SIZE_MAX = 64 << 10
ADVICE = {
    "table_not_found": ". Create it with client.create_table",
    "unauthenticated": ". Pass token= to connect",
    _errors.UNKNOWN: ". It may have been applied: repeat it with "
    "idempotency_key=error.idempotency_key",
}

More = Callable[[], Coroutine[Any, Any, bytes]]  # next bytes; empty at the end


class _Incoming:
    """The bytes of one response. limit: maximum size of the body."""

    def __init__(self, more: More, limit: int) -> None:
        self._more, self._limit, self._data = more, limit, bytearray()

    async def _grow(self) -> None:
        some = await self._more()
        if not some:
            raise EOFError("the connection was closed before the response was complete")
        self._data += some

    async def line(self, end: bytes = b"\r\n") -> str:
        while (size := self._data.find(end)) < 0:
            if len(self._data) > HEAD_SIZE_MAX:
                raise ValueError("the response header is too long")
            await self._grow()
        text = self._data[:size].decode("latin-1")
        del self._data[: size + len(end)]
        return text

    async def take(self, size: int) -> bytes:
        if size < 0:
            raise ValueError("invalid length of the response")
        if size > self._limit:
            raise _errors.TooLarge("the response is larger than max_answer")
        while len(self._data) < size:
            await self._grow()
        data = bytes(self._data[:size])
        del self._data[:size]
        self._limit -= size
        return data

    async def rest(self) -> bytes:
        """Returns everything until the connection ends."""
        with contextlib.suppress(EOFError):
            while len(self._data) <= self._limit:
                await self._grow()
        return await self.take(len(self._data))


class Reply:
    """The result of one attempt. If `status` is 0 there was no response, and `why` says why.

    sent      the server may have received the request
    hopeless  the class to raise if retrying is pointless, as with an untrusted certificate
    problem   problem document of an error response
    doubt     an earlier attempt may have been applied
    value     the parsed body
    keep      the connection can be reused
    """

    def __init__(
        self,
        status: int = 0,
        problem: Optional[Dict[str, Any]] = None,
        *,
        sent: bool = True,
        why: str = "",
    ) -> None:
        self.status, self.problem, self.sent, self.why = (
            status,
            problem or {},
            sent,
            why,
        )
        self.hopeless: Optional[Type[Error]] = None
        self.headers: Dict[str, str] = {}
        self.body, self.doubt, self.keep = b"", False, False
        self.value: Any = None

    @property
    def retry_after(self) -> float:
        """How many seconds to wait before retrying, according to the server."""
        ms = self.problem.get("retry_after_ms")
        return ms / 1000 if isinstance(ms, int) and 0 < ms <= 3600_000 else 0.0

    @property
    def ok(self) -> bool:
        return 200 <= self.status < 300 or self.status == 304

    @property
    def version(self) -> str:
        return self.headers.get("etag", "").strip('"')

    async def read(self, more: More, limit: int, request: bytes) -> None:
        """Reads the response to a request. Raises ValueError if it is not HTTP, EOFError if it is
        incomplete."""
        incoming, status, is_head = (
            _Incoming(more, limit),
            0,
            request.startswith(b"HEAD "),
        )
        while status < 200:  # 1xx: the response follows
            first, *lines = (await incoming.line(b"\r\n\r\n")).split("\r\n")
            if not first.startswith("HTTP/1."):
                raise ValueError("the server does not speak HTTP/1.1")
            status = int(first[9:12])
        pairs = (line.partition(":") for line in lines)
        headers = {name.lower(): value.strip(" ") for name, _, value in pairs}
        self.keep = first[7] != "0" and headers.get("connection", "").lower() != "close"
        if headers.get("transfer-encoding", "").lower() == "chunked" and not is_head:
            pieces = []
            while size := int((await incoming.line()).partition(";")[0], 16):
                pieces.append(await incoming.take(size))
                await incoming.line()
            await incoming.line()
            self.body = b"".join(pieces)
        elif status not in (204, 304) and not is_head:
            if "content-length" in headers:
                self.body = await incoming.take(int(headers["content-length"]))
            else:
                self.body, self.keep = await incoming.rest(), False
        self.status, self.headers = status, headers
        if not self.ok:
            with contextlib.suppress(TypeError, ValueError):
                self.problem = dict(json.loads(self.body))
            if not self.problem.get("code"):  # the response does not come from kvs
                self.problem = {
                    "code": "no_problem_document",
                    "detail": f"the server responded with {status} and gave no reason",
                }

    def error(
        self,
        what: str,
        outcome: Optional[str],
        endpoint: str = "",
        key: Optional[str] = None,
    ) -> Error:
        """Returns the exception to raise if there are no more attempts."""
        code = self.problem.get("code", "no_answer")
        kind, advice = self.hopeless or _errors.of_status(
            self.status or 503
        ), ADVICE.get(code, "")
        if outcome == _errors.UNKNOWN:
            kind, advice = _errors.OutcomeUnknown, ADVICE[outcome]
        text = (
            f"{what}: {self.problem.get('detail') or f'{endpoint}: {self.why}'}{advice}"
        )
        return kind(
            text,
            code=code,
            outcome=outcome,
            status=self.status,
            endpoint=endpoint,
            idempotency_key=key,
            version=self.version or None,
            request_id=self.headers.get("kvs-request-id", ""),
        )
