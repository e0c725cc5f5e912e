# SPDX-License-Identifier: MIT
"""Idempotency keys."""

from __future__ import annotations

import itertools
import secrets


class KeyGenerator:
    """Makes serial keys, which are unique across all clients. Must not outlive a
    fork."""

    def __init__(self) -> None:
        self._client = secrets.token_urlsafe(8)[:10]
        self._numbers = itertools.count()

    def generate(self) -> str:
        return f"{next(self._numbers):x}~{self._client}"
