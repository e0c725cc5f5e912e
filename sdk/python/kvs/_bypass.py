# SPDX-License-Identifier: MIT
"""Refuses the calls that a function of a transaction makes without its Transaction.
What they read would not be protected, and what they write would not be undone."""

from __future__ import annotations

import contextlib
from contextvars import ContextVar
from typing import Iterator, List, Tuple

from ._errors import InvalidRequest

# For each function, a list that has the settings of its client while it runs. Tasks
# inherit these lists, and may outlive the function.
_functions: ContextVar[Tuple[List[object], ...]] = ContextVar("kvs", default=())


@contextlib.contextmanager
def guard(settings: object) -> Iterator[None]:
    """Until the end of `with`, this thread or task runs a function of that client."""
    function = [settings]
    _functions.set((*filter(None, _functions.get()), function))
    try:
        yield
    finally:
        function.clear()


def refuse(settings: object, what: object) -> None:
    """Raises an error if the caller is within a function of that client."""
    for function in _functions.get():
        if any(running is settings for running in function):
            raise InvalidRequest(
                f"{what}: this call would bypass the running transaction. Use the "
                "function's argument, as in tx.get(table, key) or tx.count(table). For "
                "a call that must not be a part of the transaction, use another client"
            )
