# SPDX-License-Identifier: MIT
"""The code on the page "Modelling data" is that of its program, which works.

    modelling.py SOURCE_DIR URL"""
import os
import re
import subprocess
import sys
from pathlib import Path
from textwrap import indent

PRINTED = """\
added: True
added: False
closed: True False
votes: 1 2
open with the tag paper: 24
20 tickets from Printer 24
4 tickets from Printer 4
"""

sdk, url = Path(sys.argv[1], "sdk"), sys.argv[2]
program = sdk / "python/examples/helpdesk.py"
blocks = re.findall(
    r"(?s)```python\n(.*?)```", (sdk / "manual/modelling.md").read_text()
)
assert blocks
for block in blocks:
    assert any(indent(block, pad) in program.read_text() for pad in ("", "    ")), block
env = os.environ | {"PYTHONPATH": str(sdk / "python")}
done = subprocess.run(
    [sys.executable, "-B", program, url], env=env, capture_output=True, text=True
)
assert (done.stdout, done.stderr) == (PRINTED, ""), done.stdout + done.stderr
