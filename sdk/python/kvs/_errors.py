# SPDX-License-Identifier: MIT
"""Exceptions. Messages say what happened and what to do."""

from __future__ import annotations

from typing import Any, Dict, List, Optional, Type

NOT_APPLIED = "not_applied"
APPLIED = "applied"
UNKNOWN = "unknown"


class Error(Exception):
    """The base class of all errors of this package.

    code             the API's error code, such as "table_not_found"; without a valid
                     response: "no_answer", "bad_answer" or "closed"
    outcome          of a write: "not_applied", "applied" or "unknown"; None for reads
    status           HTTP status of the last response; 0 if there was none
    version          if a condition failed: the item's current version
    reason           if a condition failed: "missing", "exists", "version" or "where"
    operation        of a transaction: the operation that failed, counted from 0
    index            of a Duplicate: the name of the unique index
    endpoint         the server that was asked last
    request_id       identifies the request in the server's log
    idempotency_key  pass it to the same write to repeat it safely
    results          of a batch: the result or the error of each operation, in order
    """

    code: str = ""
    outcome: Optional[str] = None
    status: int = 0
    version: Optional[str] = None
    reason: Optional[str] = None
    operation: Optional[int] = None
    index: Optional[str] = None
    endpoint: str = ""
    request_id: str = ""
    idempotency_key: Optional[str] = None
    results: List[Any] = []

    def __init__(self, message: str, **facts: Any) -> None:
        super().__init__(message)
        self.__dict__.update(facts)


class InvalidRequest(Error, ValueError):
    """The request is invalid and would never succeed."""

    code = "malformed"
    outcome: Optional[str] = NOT_APPLIED


class WrongType(InvalidRequest):
    """A value does not fit the type of its table. The message names the field."""


class AccessDenied(Error):
    """The token or certificate is missing, not trusted, or lacks permission."""


class NotFound(Error):
    """No such table, index or path. For a missing item, `get` returns None."""


class ConditionFailed(Error):
    """The item does not meet `if_absent`, `if_present`, `if_version` or `where`; see
    `reason` and `version`."""


class ChangesGone(Error):
    """The changes after this cursor are gone: begin again with after="start". With
    the code "table_replaced", begin the list or query again."""


class LockLost(Error):
    """The lock could not be renewed in time, or its item was changed."""


class Conflict(Error):
    """The table already exists, the value is not a counter, or the like."""


class PatchFailed(Conflict):
    """The patch does not fit the value, or that is not JSON. Nothing was changed."""


class Duplicate(Conflict):
    """Another item has the same value in the unique index that `index` names."""


class CheckFailed(Conflict):
    """The new value does not pass the check of its table. Nothing was changed."""


class TooLarge(Error):
    """A value, batch or response exceeds its limit."""


class StorageFull(Error):
    """The server's disk or memory is full. Deletes still work."""


class Unavailable(Error):
    """No server could handle the request in time. A write was not applied, unless
    `outcome` says "applied"."""


class OutcomeUnknown(Error):
    """The write may or may not have been applied. Repeat the same call with
    `idempotency_key=error.idempotency_key`: it takes effect once. With the code
    "response_not_kept", read the data instead."""


class ServerFailed(Error):
    """The server failed or sent an invalid response."""


class BatchFailed(Error):
    """Some operations of a batch failed: `results` tells which."""


_CLASSES: Dict[int, Type[Error]] = {
    0: Unavailable,
    401: AccessDenied,
    403: AccessDenied,
    404: NotFound,
    409: Conflict,
    410: ChangesGone,
    412: ConditionFailed,
    413: TooLarge,
    421: Unavailable,
    429: Unavailable,
    502: Unavailable,
    503: Unavailable,
    504: Unavailable,
    507: StorageFull,
}


def of_status(status: int) -> Type[Error]:
    """Returns the class for an error response."""
    return _CLASSES.get(status, InvalidRequest if 400 <= status < 500 else ServerFailed)
