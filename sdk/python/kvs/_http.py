# SPDX-License-Identifier: MIT
"""Parses HTTP/1.1 responses, for blocking and asynchronous connections."""

from __future__ import annotations

from functools import lru_cache
from typing import Awaitable, Callable, Dict, Tuple

from ._reply import Reply

HEAD_SIZE_MAX = 64 << 10


class ProtocolError(Exception):
    """The response is not HTTP, or it is incomplete."""


class ResponseTooLarge(ProtocolError):
    """The body exceeds the limit of the client."""


class ResponseReader:
    """Reads one response.

    receive   returns the next bytes, and none at the end of the connection. It is
              told how many are expected
    limit     maximum size of the body
    reusable  set by `read`: the connection can serve another request
    """

    def __init__(self, receive: Callable[[int], Awaitable[bytes]], limit: int) -> None:
        self._receive = receive
        self._limit = limit
        self._buffer = b""
        self.reusable = False

    async def read(self, is_head: bool) -> Reply:
        status = 0
        while status < 200:  # 1xx: the response follows
            first, *lines = (await self._read_until(b"\r\n\r\n")).split("\r\n")
            if not first.startswith("HTTP/1."):
                raise ProtocolError("the server does not speak HTTP/1.1")
            status = _parse_number(first[9:12])
        headers = dict(map(_parse_field, lines))
        keeps = first[7] != "0" and headers.get("connection", "").lower() != "close"
        if is_head or status in (204, 304):
            body = b""
        elif _is_chunked(headers):
            body = await self._read_chunks()
        elif "content-length" in headers:
            body = await self._read_exactly(_parse_number(headers["content-length"]))
        else:
            body = await self._read_rest()
            keeps = False
        # The next request would take surplus bytes for its response.
        self.reusable = keeps and not self._buffer
        return Reply.from_response(status, headers, body)

    async def _receive_more(self, expected: int = 0) -> bytes:
        data = await self._receive(expected)
        if not data:
            raise ProtocolError(
                "the connection was closed before the response was complete"
            )
        return data

    async def _read_until(self, end: bytes = b"\r\n") -> str:
        while (size := self._buffer.find(end)) < 0:
            if len(self._buffer) > HEAD_SIZE_MAX:
                raise ProtocolError("the response header is too long")
            self._buffer += await self._receive_more()
        text = self._buffer[:size].decode("latin-1")
        self._buffer = self._buffer[size + len(end) :]
        return text

    async def _read_exactly(self, size: int) -> bytes:
        if size > self._limit:
            raise ResponseTooLarge("the response is larger than max_answer")
        # A buffer that grows would copy a large body several times.
        pieces, missing = [self._buffer], size - len(self._buffer)
        while missing > 0:
            pieces.append(await self._receive_more(missing))
            missing -= len(pieces[-1])
        data = b"".join(pieces)
        data, self._buffer = data[:size], data[size:]
        self._limit -= size
        return data

    async def _read_chunks(self) -> bytes:
        chunks = []
        while size := _parse_number((await self._read_until()).partition(";")[0], 16):
            chunks.append(await self._read_exactly(size))
            await self._read_until()
        while await self._read_until():  # trailers
            pass
        return b"".join(chunks)

    async def _read_rest(self) -> bytes:
        rest = bytearray(self._buffer)
        while len(rest) <= self._limit and (data := await self._receive(0)):
            rest += data
        self._buffer = bytes(rest)
        return await self._read_exactly(len(rest))


@lru_cache(64)  # most lines are the same in each response
def _parse_field(line: str) -> Tuple[str, str]:
    name, _, value = line.partition(":")
    return name.lower(), value.strip(" ")


def _is_chunked(headers: Dict[str, str]) -> bool:
    return headers.get("transfer-encoding", "").lower() == "chunked"


def _parse_number(text: str, base: int = 10) -> int:
    try:
        number = int(text, base)
    except ValueError:
        number = -1
    if number < 0:
        raise ProtocolError(f"the response has an invalid number: {text!r}")
    return number
