# SPDX-License-Identifier: MIT
"""The Python code on a page of the manual is that of its program, which works.

    programs.py SOURCE_DIR URL PAGE"""
import os
import re
import subprocess
import sys
from pathlib import Path
from textwrap import indent

HELPDESK = """\
on the screen: 25
closed: True False
on the screen: ['leave']
hours: 0.1 0.3
by status: ('closed', 0) ('open', Decimal('0.3'))
with paper and 'printer 2': 6
20 tickets from Printer 24
4 tickets from Printer 4
20 tickets from Printer 24
"""
WALLETS = """\
ann: True False
bob: True
totals meanwhile: 200
ann has 30 and bob has 170
too poor: ann
of 12 holds at once, 4 succeed and 4 exist
"""
PAGES = {
    "modelling": ("helpdesk", HELPDESK),
    "transactions": ("wallets", WALLETS),
    "../../README": ("orders", "['order/1']\n1 open\n0 open\n"),
}

sdk, url, page = Path(sys.argv[1], "sdk"), sys.argv[2], sys.argv[3]
name, printed = PAGES[page]
program = sdk / f"python/examples/{name}.py"
blocks = re.findall(r"(?s)```python\n(.*?)```", (sdk / f"manual/{page}.md").read_text())
assert blocks
for block in blocks:
    assert any(indent(block, pad) in program.read_text() for pad in ("", "    ")), block
folders = [str(sdk / "python"), *filter(None, [os.environ.get("KVS_PYDANTIC")])]
env = os.environ | {"PYTHONPATH": os.pathsep.join(folders)}
done = subprocess.run(
    [sys.executable, "-B", program, url], env=env, capture_output=True, text=True
)
assert (done.stdout, done.stderr) == (printed, ""), done.stdout + done.stderr
