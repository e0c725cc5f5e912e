# SPDX-License-Identifier: MIT
"""A server and the Python client of this tree, for the programs of the manual."""
import os
import sys
from pathlib import Path

import pytest

CLIENT = str(Path(__file__).resolve().parents[3] / "sdk/python")
sys.path.insert(0, CLIENT)


@pytest.fixture
def url(build):
    from kvs.testing import Server

    with Server(str(build / "bin/kvsd")) as server:
        yield server.url


@pytest.fixture
def environment(build):
    """That of a reader who has installed the client with pydantic."""
    folders = [CLIENT, *filter(None, [os.environ.get("KVS_PYDANTIC")])]
    return os.environ | {
        "PYTHONPATH": os.pathsep.join(folders),
        "PYTHONDONTWRITEBYTECODE": "1",
        "KVSD": str(build / "bin/kvsd"),
    }
