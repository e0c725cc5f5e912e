# SPDX-License-Identifier: MIT
"""Prints a line for each result of a live query; see run.sh."""
import os

import kvs

table = kvs.connect(os.environ["KVS_ENDPOINTS"], timeout=60).table("t")
for now in table.live("n", start=1):
    print(" ".join(f"{item.key}={item.value['n']}" for item in now.items), flush=True)
