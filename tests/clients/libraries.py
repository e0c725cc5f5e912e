# SPDX-License-Identifier: MIT
"""The optional library of the Python client. Debian 12 has only an older version."""

import unittest

from kvs._values import load_mapper

try:
    load_mapper(int)
    import pydantic
except ImportError:
    pydantic = None

needs_pydantic = unittest.skipUnless(pydantic, "needs pydantic 2.10 or later")
