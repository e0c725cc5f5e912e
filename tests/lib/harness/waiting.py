# SPDX-License-Identifier: MIT
"""A test waits for a state. The time limit only ends one that hangs."""
from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

import wire

WAIT_S = 90
T = TypeVar("T")


def poll(condition: Callable[[], T | None], seconds: float, pause_s: float) -> T | None:
    """Returns the first result that is true, or None after that time."""
    end = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() >= end:
            return None
        time.sleep(pause_s)
    return result


def until(what: str, condition: Callable[[], T | None]) -> T:
    """Returns the first result that is true."""
    result = poll(condition, WAIT_S, 0.1)
    assert result is not None, "timeout: " + what
    return result


def shortly(
    what: str, condition: Callable[[], T | None], seconds: float | None = None
) -> T:
    """The same for a Single, whose log it shows. It asks five times as often: that
    costs one server little, and many conditions also do the work that they wait for."""
    seconds = wire.WAIT_S if seconds is None else seconds
    if (result := poll(condition, seconds, 0.02)) is None:
        wire.fail(f"timeout after {seconds} s: {what}")
    return result
