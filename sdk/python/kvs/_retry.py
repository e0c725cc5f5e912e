# SPDX-License-Identifier: MIT
"""Decides when to retry; sdk/client/protocol.md has the rules. No clock, no I/O."""

from __future__ import annotations

import random
from typing import Optional

from ._reply import Reply

FIRST_PAUSE = 0.01  # seconds; doubles with each retry
PAUSE_MAX = 0.1
REDIRECTS_MAX = 3  # followed immediately; then with pauses, because maps may disagree
SAVED_SECONDS = 10


class RetryBudget:
    """Protects a cluster in trouble from its clients.

    Each retry spends an interval of time, and each call earns a fifth of one. A retry
    waits until its interval has passed; up to 10 seconds can be saved. Races between
    threads may lose an interval, which is harmless."""

    def __init__(self, per_second: float) -> None:
        self._interval = 1 / max(per_second, 1e-9)  # seconds
        self.refill()

    def refill(self) -> None:
        self._spent_until = -float("inf")

    def earn(self) -> None:
        self._spent_until -= self._interval / 5

    def spend(self, now: float) -> float:
        """Returns how many seconds the retry must wait."""
        self._spent_until = max(self._spent_until, now - SAVED_SECONDS) + self._interval
        return max(0.0, self._spent_until - now)


class Retry:
    """The pauses between the attempts of one call."""

    def __init__(self, budget: RetryBudget, deadline: float) -> None:
        self._budget = budget
        self._deadline = deadline
        self._redirects = 0
        self._backoff = FIRST_PAUSE

    def pause(self, reply: Reply, is_redirect: bool, now: float) -> Optional[float]:
        """Returns the seconds until the next attempt, or None if there is none."""
        if not reply.is_transient:
            return None
        if reply.superseded:
            return 0.0
        pause = 0.0
        self._redirects += is_redirect
        if not is_redirect or self._redirects > REDIRECTS_MAX:
            pause = self._backoff * random.uniform(0.5, 1)
            self._backoff = min(PAUSE_MAX, self._backoff * 2)
        if reply.retry_after > pause:
            pause = reply.retry_after * random.uniform(1, 1.125)
        if now + pause < self._deadline:
            pause = max(pause, self._budget.spend(now))
        return pause if now + pause < self._deadline else None


class Causes:
    """The last attempt often has too little time, so earlier ones tell more."""

    _refusal: Optional[str] = None
    _breakdown: Optional[str] = None

    def note(self, reply: Reply) -> None:
        """Remembers a failure. One without a response also gets the earlier cause."""
        detail = reply.problem.get("detail")
        if reply.status >= 500 or reply.status == 429:
            self._refusal = detail
        elif reply.status == 0:
            cause = self._refusal or (reply.timed_out and self._breakdown)
            if cause:
                reply.problem["detail"] = f"{detail}. Before that: {cause}"
            if not reply.timed_out:
                self._breakdown = detail
