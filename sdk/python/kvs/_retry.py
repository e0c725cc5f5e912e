# SPDX-License-Identifier: MIT
"""Decides when to retry, and whether a write was applied. No clock, no I/O.

    response                        read        write with a key    write without a key
    not sent (no connection)        retry       retry               retry
    lost, or none in time           retry       retry, in doubt     fail: unknown
    421                             ask leader  ask leader          ask leader
    429, 503 not applied            retry       retry               retry
    5xx, outcome unknown            retry       retry, in doubt     fail: unknown
    2xx, other 4xx, 507             done        done                done

"In doubt" means that an earlier attempt may have been applied. A success under the same key ends
the doubt, and so does an error that the server would not have returned if it had applied the
earlier attempt. 421, 429 and 503 do not end it."""

from __future__ import annotations

import random
from typing import Optional

from ._errors import APPLIED, NOT_APPLIED, UNKNOWN
from ._http import Reply

PAUSE, PAUSE_MAX = 0.01, 0.5  # seconds; doubles with each retry
REDIRECTS_MAX = 3  # followed immediately; then with pauses, because maps may disagree
SAVED_SECONDS = 10


class Budget:
    """A budget for retries that protects a cluster in trouble from its clients. Each retry spends
    an interval of time, and each call earns a fifth of one. A retry waits until its interval has
    passed; up to 10 seconds can be saved. Races between threads may lose an interval, which is
    harmless."""

    def __init__(self, per_second: float) -> None:
        self._interval = 1 / max(per_second, 1e-9)  # seconds
        self._spent = 0.0  # everything up to this time is spent

    def earn(self) -> None:
        self._spent -= self._interval / 5

    def take(self, now: float) -> float:
        """Returns how many seconds the retry must wait."""
        self._spent = max(self._spent, now - SAVED_SECONDS) + self._interval
        return max(0.0, self._spent - now)


class Retry:
    """The state of one call across its attempts.

    keyed  servers recognize repeated requests
    doubt  an earlier attempt, or an earlier call with the same key, may have been applied
    """

    def __init__(self, write: bool, keyed: bool, doubt: bool, deadline: float) -> None:
        self.write, self.keyed, self.doubt, self.deadline = (
            write,
            keyed,
            doubt,
            deadline,
        )
        self._redirects, self._pause = 0, PAUSE

    def next(
        self, reply: Reply, to_leader: bool, budget: Budget, now: float
    ) -> Optional[float]:
        """Returns the pause before the next attempt in seconds, or None if there is none."""
        self.doubt = self.write and (reply.doubt or _is_unknown(reply))
        if (
            self.doubt
            and not self.keyed
            or not is_passing(reply)
            or now >= self.deadline
        ):
            return None
        pause = 0.0
        self._redirects += to_leader
        if not to_leader or self._redirects > REDIRECTS_MAX:
            pause = self._pause * random.uniform(0.5, 1)
            self._pause = min(PAUSE_MAX, self._pause * 2)
        if reply.retry_after > pause:
            pause = reply.retry_after * random.uniform(1, 1.125)
        if now + pause < self.deadline:
            pause = max(pause, budget.take(now))
        return pause if now + pause < self.deadline else None


def outcome_of(reply: Reply, doubt: bool) -> str:
    """Returns whether a write was applied, if there are no more attempts."""
    if reply.problem.get("outcome") == APPLIED:
        return APPLIED
    settled = reply.status in (400, 404, 409, 412, 422)
    return UNKNOWN if (doubt or _is_unknown(reply)) and not settled else NOT_APPLIED


def _is_unknown(reply: Reply) -> bool:
    """Whether the response leaves open if a write was applied."""
    outcome = reply.problem.get("outcome")
    return reply.sent and (
        reply.status == 0 or outcome == UNKNOWN or (reply.status >= 500 and not outcome)
    )


def is_passing(reply: Reply) -> bool:
    """Whether retrying may help."""
    retryable = reply.status >= 500 and reply.problem.get("retryable") is True
    return not reply.hopeless and (
        reply.status in (0, 421, 429, 503, 504) or retryable and reply.status != 507
    )
