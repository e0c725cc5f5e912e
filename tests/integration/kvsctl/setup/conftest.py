# SPDX-License-Identifier: MIT
"""Each test has a workstation of its own."""
from pathlib import Path

import pytest
from workstation import Workstation


@pytest.fixture
def w(tmp_path: Path, source: Path, build: Path) -> Workstation:
    return Workstation(tmp_path, source, build)
