# SPDX-License-Identifier: MIT
"""The token of a client; see "Tokens" in sdk/client/protocol.md."""

from __future__ import annotations

import contextlib
import time
from typing import Optional

from ._errors import InvalidRequest
from ._request import format_header

FRESH_SECONDS = 1.0


class Token:
    """A text, the first word of a file, or none."""

    def __init__(self, text: Optional[str], file: Optional[str]) -> None:
        self._file = file
        self._read_at = time.monotonic()
        if file is not None:
            self._header = _read(file)
        else:
            self._header = "" if text is None else _format(text)

    def header(self) -> str:
        """Returns the line for a request that is sent now, or "" without a token."""
        if self._file is not None and time.monotonic() - self._read_at >= FRESH_SECONDS:
            self._read_at = time.monotonic()
            with contextlib.suppress(InvalidRequest):  # the former one may still work
                self._header = _read(self._file)
        return self._header


def _format(token: str) -> str:
    return format_header("Authorization", f"Bearer {token}")


def _read(file: str) -> str:
    try:
        with open(file, encoding="utf-8-sig", errors="replace") as f:
            words = f.read().split()
    except OSError as e:
        raise InvalidRequest(f"cannot read the token file: {e}") from e
    if not words:
        raise InvalidRequest(f"the token file {file} is empty")
    return _format(words[0])
