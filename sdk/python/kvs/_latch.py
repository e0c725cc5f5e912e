# SPDX-License-Identifier: MIT
"""A cheap event for threads."""

from __future__ import annotations

import threading


class Latch:
    """Like threading.Event, but it cannot be cleared, and costs a tenth as much."""

    def __init__(self) -> None:
        self.is_set = False
        self._gate = threading.Lock()
        self._gate.acquire()

    def set(self) -> None:
        self.is_set = True
        self._pass_on()

    def wait(self, seconds: float) -> bool:
        """Returns whether it is set."""
        if not self.is_set and self._gate.acquire(timeout=max(seconds, 0)):
            self._pass_on()
        return self.is_set

    def _pass_on(self) -> None:
        try:
            self._gate.release()
        except RuntimeError:  # it was set twice
            pass
