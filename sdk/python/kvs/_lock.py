# SPDX-License-Identifier: MIT
"""Locks; sdk/client/protocol.md describes the protocol."""

from __future__ import annotations

import contextlib
import logging
import math
import os
import sys
import time
from typing import TYPE_CHECKING, Any, Awaitable, Callable, Optional

from . import _errors
from ._batch import BatchRequest
from ._blocking import run
from ._operation import Operation
from ._request import LONG_POLL_MAX
from ._values import Duration, Key, seconds, ttl_text

if TYPE_CHECKING:
    from .asyncio import Table

LATE_GRANTS_MAX = 3

logger = logging.getLogger("kvs")


def _now() -> float:
    """Seconds on a clock that also runs while the machine is suspended."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    if sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC)
    return time.monotonic()


class Lock:
    """An item that exists while the lock is held, and is renewed in the background.

    fence  text that increases with each holder. Store it with what you write and reject
           smaller ones: this stops a holder that was suspended and has not noticed that
           it lost the lock
    left   how many seconds the lock is certain to be held; 0.0 if it is lost, not held,
           or held by the parent of this process
    """

    fence = ""

    def __init__(
        self,
        table: Table[Any],
        key: Key,
        ttl: Duration,
        wait: Optional[Duration],
        value: Any,
        on_lost: Optional[Callable[[], Any]],
    ) -> None:
        self._table = table
        self._key = key
        self._ttl = seconds(ttl) or 0.0
        self._wait = 0.0 if wait == 0 else seconds(wait)
        self._value = value
        self._on_lost = on_lost
        self._pid = 0  # of the holder
        self._version: Optional[str] = None  # None: the item is not ours
        self._valid_until = 0.0
        self._renewal: Optional[Operation] = None  # one whose outcome is unknown
        self._renewal_sent = 0.0
        self._stop_renewing: Optional[Callable[[], Awaitable[None]]] = None

    @property
    def left(self) -> float:
        if self._pid != os.getpid():
            return 0.0
        return max(0.0, self._valid_until - _now())

    def __enter__(self) -> Lock:
        return run(self.__aenter__())

    def __exit__(self, *error: Any) -> None:
        run(self.__aexit__(*error))

    async def __aenter__(self) -> Lock:
        # Threads that share this object wait for each other, like any other clients.
        await self._acquire()
        pool = self._table.calls.current().pool
        pause = max(0.0, self.left - self._ttl * 2 / 3)
        self._stop_renewing = pool.schedule(self._keep_alive, pause)
        return self

    async def __aexit__(self, kind: Any, *_: Any) -> None:
        was_held = await self._release()
        if not was_held and kind is None:
            raise _errors.LockLost(
                f"{self._name} was lost before it was released", code="lock_lost"
            )

    @property
    def _name(self) -> str:
        return f"lock {self._key!r} in {self._table.name}"

    async def _acquire(self) -> None:
        give_up_at = math.inf if self._wait is None else time.monotonic() + self._wait
        late_grants = 0
        while late_grants < LATE_GRANTS_MAX:
            sent = _now()
            try:
                write = self._table.batch().put(
                    self._key, self._value, ttl=self._ttl, if_absent=True
                )
                version = await write.run_one(None)
            except _errors.ConditionFailed:
                patience = min(give_up_at - time.monotonic(), LONG_POLL_MAX)
                if patience <= 0:
                    raise
                await self._table.wait(self._key, "*", timeout=patience)
                continue
            await self._refuse_eviction(version)
            if _now() - sent <= self._ttl / 2:
                self._hold(version, sent)
                return
            late_grants += 1
            with contextlib.suppress(_errors.ConditionFailed):  # it has expired
                await self._table.delete(self._key, if_version=version)
        raise _errors.Unavailable(
            f"{self._name}: acquiring it took more than half of its ttl, "
            f"{LATE_GRANTS_MAX} times. Use a longer ttl",
            code="lock_too_late",
            outcome=_errors.NOT_APPLIED,
        )

    async def _refuse_eviction(self, version: str) -> None:
        """Call it after the put: before it, the client may not have a map."""
        layout = self._table.calls.current().map.tables.get(self._table.name)
        if layout is None or not layout.evicts:
            return
        with contextlib.suppress(_errors.Error):  # it will expire
            await self._table.delete(self._key, if_version=version)
        raise _errors.InvalidRequest(
            f"{self._name}: the table evicts items, so the lock could have two "
            "holders. Keep locks in a table with when_full=refuse",
            code="table_evicts",
            outcome=_errors.NOT_APPLIED,
        )

    def _hold(self, version: str, sent: float) -> None:
        epoch, _, offset = version.partition("-")
        self.fence = f"{epoch:0>10}-{offset:0>20}"
        self._pid = os.getpid()
        self._version = version
        self._valid_until = sent + self._ttl
        self._renewal = None

    async def _keep_alive(self) -> Optional[float]:
        """Returns the seconds until the next renewal, or None if the lock is lost."""
        interval = self._ttl / 3
        if self.left and await self._renew(min(interval, self.left)) and self.left:
            self._valid_until = self._renewal_sent + self._ttl
            return max(0.0, self._renewal_sent + interval - _now())
        if self._version is not None and self.left:
            return min(interval / 10, self.left)
        self._valid_until = 0.0
        if self._on_lost is not None:
            try:
                self._on_lost()
            except Exception:
                logger.exception("on_lost of %s has failed", self._name)
        return None

    async def _renew(self, timeout: float) -> bool:
        """Renews the item, or repeats a renewal whose outcome is unknown: only its
        response has the item's version. Returns whether that succeeded."""
        key = None
        if self._renewal is None:
            self._renewal = _Renewal(self._key, self._ttl, self._version)
            self._table._place(self._renewal)
            self._renewal_sent = _now()
        else:
            key = self._renewal.result.idempotency_key
        renewal = self._renewal
        table = self._table._with_timeout(min(timeout, self._table.timeout))
        await BatchRequest(table, [renewal], key).send(table._deadline())
        if not isinstance(renewal.result, _errors.OutcomeUnknown):
            self._renewal = None
        if isinstance(renewal.result, str):
            self._version = renewal.result
            return True
        if renewal.result is False or isinstance(
            renewal.result, _errors.ConditionFailed
        ):
            self._version = None
        return False

    async def _release(self) -> bool:
        """Returns whether the lock was held until now."""
        stop_renewing = self._stop_renewing
        self._stop_renewing = None
        if stop_renewing is None or self._pid != os.getpid():
            return False
        valid_until = self._valid_until
        was_held = self.left > 0
        try:
            await stop_renewing()
            timeout = min(self._table.timeout, max(self.left, self._ttl / 3))
            if self._renewal is not None:
                await self._renew(timeout)
        finally:
            self._valid_until = 0.0
        is_ours = await self._delete(timeout)
        # If the release itself has outlasted the ttl, a missing item proves nothing.
        return was_held and (is_ours or valid_until <= _now())

    async def _delete(self, timeout: float) -> bool:
        """Returns False if the item was no longer ours."""
        if self._version is None:
            return False
        is_current = self._renewal is None
        table = self._table._with_timeout(timeout)
        try:
            return await table.delete(self._key, if_version=self._version)
        except _errors.ConditionFailed:
            return not is_current
        except _errors.Error:
            return True  # it will expire


class _Renewal(Operation):
    """A touch whose result is the new version."""

    def __init__(self, key: Key, ttl: float, version: Optional[str]) -> None:
        super().__init__("touch", key, None, ttl=ttl_text(ttl), if_version=version)

    def parse_success(self, line: Any) -> str:
        return str(line["version"])
