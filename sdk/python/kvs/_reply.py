# SPDX-License-Identifier: MIT
"""The result of one attempt, and what it means for the call."""

from __future__ import annotations

import json
from typing import Any, Dict, Optional, Type

from . import _errors
from ._errors import APPLIED, NOT_APPLIED, UNKNOWN, Error

NO_PROBLEM_DOCUMENT = "no_problem_document"
RETRY_AFTER_MS_MAX = 3_600_000

_TRANSIENT = (0, 421, 429, 502, 503, 504)
# A server would not return these if it had applied an earlier attempt.
_CONCLUSIVE = (400, 404, 409, 412, 422)
_CLASSES_OF_CODES: Dict[str, Type[Error]] = {
    "check_failed": _errors.CheckFailed,
    "duplicate": _errors.Duplicate,
    "patch_failed": _errors.PatchFailed,
}
_ADVICE = {
    "table_not_found": ". Create it with client.create_table",
    "unauthenticated": ". Pass token= to connect",
}
REPEAT_ADVICE = (
    ". It may have been applied: repeat it with idempotency_key=error.idempotency_key"
)


class Reply:
    """The response to a request or to one operation of a batch, or its absence.

    status     0 if there was no response
    problem    the problem document of an error
    value      the parsed body
    sent       the server may have received the request
    timed_out  there was no response in time
    superseded the attempt was abandoned, because there is another leader
    doubt      an earlier attempt may have been applied
    fatal      what to raise if retrying is pointless, as with an untrusted certificate
    """

    value: Any = None
    sent = True
    timed_out = False
    superseded = False
    doubt = False
    fatal: Optional[Type[Error]] = None

    def __init__(
        self, status: int, headers: Dict[str, str], body: bytes, endpoint: str = ""
    ) -> None:
        self.status = status
        self.headers = headers
        self.body = body
        self.endpoint = endpoint
        self.problem: Dict[str, Any] = {}
        self.ok = 200 <= status < 300 or status == 304

    @classmethod
    def from_response(cls, status: int, headers: Dict[str, str], body: bytes) -> Reply:
        reply = cls(status, headers, body)
        if not reply.ok:
            try:
                reply._read_problem(json.loads(body))
            except ValueError:
                reply._read_problem(None)
        return reply

    @classmethod
    def from_failed_line(cls, line: Dict[str, Any], batch: Reply) -> Reply:
        headers = dict(batch.headers, etag=line.get("version") or "")
        reply = cls(line["status"], headers, b"", batch.endpoint)
        reply._read_problem(line.get("problem"))
        return reply

    @classmethod
    def missing(
        cls,
        detail: str,
        *,
        sent: bool,
        code: str = "no_answer",
        fatal: Optional[Type[Error]] = None,
    ) -> Reply:
        reply = cls(0, {}, b"")
        reply.problem = {"code": code, "detail": detail}
        reply.sent = sent
        reply.fatal = fatal
        return reply

    def _read_problem(self, document: Any) -> None:
        if isinstance(document, dict) and isinstance(document.get("code"), str):
            self.problem = document
        else:
            detail = f"the server responded with {self.status} and gave no reason"
            self.problem = {"code": NO_PROBLEM_DOCUMENT, "detail": detail}

    def reject(self, reason: Exception) -> None:
        """Turns a success whose content is invalid into an error."""
        detail = f"invalid response from {self.endpoint}: {reason}"
        self.problem = {"code": "bad_answer", "detail": detail, "outcome": UNKNOWN}
        self.ok = False

    @property
    def code(self) -> str:
        return str(self.problem.get("code", ""))

    @property
    def version(self) -> str:
        # Proxies that compress make the tag weak.
        return self.headers.get("etag", "").removeprefix("W/").strip('"')

    @property
    def retry_after(self) -> float:
        """How many seconds to wait before retrying, according to the server."""
        ms = self.problem.get("retry_after_ms")
        return ms / 1000 if isinstance(ms, int) and 0 < ms <= RETRY_AFTER_MS_MAX else 0

    @property
    def is_unreachable(self) -> bool:
        """Whether the server did not respond, to this client or to a proxy."""
        return self.status == 0 or (
            self.status in (502, 503, 504) and self.code == NO_PROBLEM_DOCUMENT
        )

    @property
    def is_transient(self) -> bool:
        """Whether retrying may help."""
        if self.fatal or self.status == 507:
            return False
        retryable = self.status >= 500 and self.problem.get("retryable") is True
        return retryable or self.status in _TRANSIENT

    @property
    def is_ambiguous(self) -> bool:
        """Whether this attempt leaves open if a write was applied."""
        outcome = self.problem.get("outcome")
        if outcome is not None:
            return bool(outcome == UNKNOWN)
        return self.sent and (self.status == 0 or self.status >= 500)

    def outcome(self, doubt: bool) -> str:
        """Returns whether a write was applied, if there are no more attempts."""
        if self.problem.get("outcome") == APPLIED:
            return APPLIED
        if self.status in _CONCLUSIVE and self.code != NO_PROBLEM_DOCUMENT:
            return NOT_APPLIED
        return UNKNOWN if doubt or self.doubt or self.is_ambiguous else NOT_APPLIED

    def error(self, what: str, outcome: Optional[str], key: Optional[str]) -> Error:
        """Returns the exception to raise if there are no more attempts."""
        kind = self.fatal or _errors.of_status(self.status)
        kind = _CLASSES_OF_CODES.get(self.code, kind)
        advice = _ADVICE.get(self.code, "")
        if outcome == UNKNOWN:
            kind = _errors.OutcomeUnknown
            # A repetition would get 410 again.
            advice = "" if self.status == 410 else REPEAT_ADVICE
        elif "needs" in self.problem:
            advice = (
                f". This needs the role {self.problem['needs']}, "
                f"but the token has the role {self.problem.get('role')}"
            )
        return kind(
            f"{what}: {self.problem.get('detail', self.code)}{advice}",
            code=self.code,
            outcome=outcome,
            status=self.status,
            endpoint=self.endpoint,
            idempotency_key=key,
            version=self.version or self.problem.get("version"),
            operation=self.problem.get("operation"),
            index=self.problem.get("index"),
            reason=self.problem.get("reason"),
            request_id=self.headers.get("kvs-request-id", ""),
        )
