# SPDX-License-Identifier: MIT
"""The ways to be wrong: for good, or for now."""
from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")
NOTABLE_S = 10  # a longer wait is printed


class Failure(Exception):
    """kvs has broken a promise."""


class Refused(Failure):
    """A request or command was refused, without a hint to try again."""


class NotYet(Failure):
    """What may happen during a failover. It is a failure if it lasts."""


class Patience:
    """Repeats what is not right yet, until time is up or something else has failed."""

    def __init__(self, is_great: bool) -> None:
        self.seconds = 180 if is_great else 60
        self.passing: tuple[type[Failure], ...] = (NotYet,)
        self.is_over = threading.Event()

    def __call__(self, attempt: Callable[[], T]) -> T:
        began, pause_s, is_told = time.monotonic(), 0.05, False
        while True:
            try:
                return attempt()
            except self.passing as why:
                waited_s = time.monotonic() - began
                if waited_s > self.seconds or self.is_over.wait(pause_s):
                    raise Failure(f"for {waited_s:.0f} s: {why}") from None
                if waited_s > NOTABLE_S and not is_told:
                    print(f"     for {waited_s:.0f} s so far: {why}"[:300], flush=True)
                    is_told = True
                pause_s = min(pause_s * 1.5, 1)


def check(is_right: object, text: str) -> None:
    if not is_right:
        raise Failure(text)


def soon(is_right: object, text: str) -> None:
    if not is_right:
        raise NotYet(text)
