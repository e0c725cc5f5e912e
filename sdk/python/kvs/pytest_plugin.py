# SPDX-License-Identifier: MIT
"""Fixtures for pytest, which finds them by itself once kvs is installed."""

from typing import Iterator

import pytest

from . import Client, connect
from .testing import Server


@pytest.fixture  # type: ignore[misc]
def kvs_server() -> Iterator[Server]:
    """An empty server for this test alone. Its address is `url`."""
    with Server() as server:
        yield server


@pytest.fixture  # type: ignore[misc]
def kvs_client(kvs_server: Server) -> Iterator[Client]:
    """A client of `kvs_server`."""
    with connect(kvs_server.url) as client:
        yield client
