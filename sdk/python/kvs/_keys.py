# SPDX-License-Identifier: MIT
"""Idempotency keys."""

from __future__ import annotations

import contextlib
import itertools
import secrets
from collections import defaultdict
from typing import DefaultDict, List, Optional, Tuple

from . import _hashing
from ._map import TableLayout

SPARE_KEYS_MAX = 32  # per partition
TRIES_MAX = 256


class KeyGenerator:
    """Makes keys that are unique across all clients. Must not outlive a fork."""

    def __init__(self) -> None:
        self._prefix = secrets.token_urlsafe(8)[:10]
        self._numbers = itertools.count()
        self._spare: DefaultDict[Tuple[int, int], List[str]] = defaultdict(list)

    def _next(self) -> str:
        return f"{self._prefix}{next(self._numbers):x}"

    def generate(
        self, layout: Optional[TableLayout], routing_key: Optional[bytes]
    ) -> str:
        """Returns a key that hashes to the partition of the write if possible, because
        the server then stores both together. Other keys are kept for later."""
        wanted = layout.partition(routing_key) if layout else None
        if layout is None or wanted is None:
            return self._next()
        with contextlib.suppress(IndexError):
            return self._spare[layout.seed, wanted].pop()
        for _ in range(TRIES_MAX):
            key = self._next()
            partition = _hashing.bucket(
                key.encode(), layout.seed, layout.roots, layout.each
            )
            if partition == wanted:
                return key
            spare = self._spare[layout.seed, partition]
            if len(spare) < SPARE_KEYS_MAX:
                spare.append(key)
        return self._next()
