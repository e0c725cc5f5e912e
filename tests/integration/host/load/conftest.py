# SPDX-License-Identifier: MIT
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[2] / "grpc"))  # for frames.py
