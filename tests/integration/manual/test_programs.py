# SPDX-License-Identifier: MIT
"""The Python code on a page of the manual is that of its program, which works."""
import re
import subprocess
import sys
from textwrap import indent

import pytest

PATH = {
    "first-table": "products",
    "modelling": "helpdesk",
    "queries": "helpdesk",
    "transactions": "wallets",
    "rules": "shelves",
    "live": "helpdesk",
    "testing": "test_helpdesk",
    "outbox": "outbox",
    "documents": "customers",
}
PATH_WORDS_MAX = 10_000  # with the tutorial and the concepts, which come before it
PRINTED = {
    "orders": "[{'state': 'open', 'cents': 450}]\n1 open\n0 open\n",
    "products": """\
Green tea
None
['tea/black', 'tea/green']
added: True False
sold: True False
""",
    "helpdesk": """\
25
['leave']
closed again: False
20 on the screen, from Printer 24
hours: 0.1 0.3
by status: ('closed', 0) ('open', Decimal('0.3'))
with paper and 'printer 2': 6
20 tickets from Printer 24
4 tickets from Printer 4
20 tickets from Printer 24
""",
    "wallets": """\
ann: True False
bob: True
totals meanwhile: 200
ann has 30 and bob has 170
too poor: ann
of 12 holds at once, 4 succeed and 4 exist
""",
    "shelves": "sold: True False\nann: True\nbob: False\n",
    "outbox": """\
o3: sold out
o1 placed
o1 cancelled
o2 placed
in stock: 1 to ship: 1
""",
    "customers": """\
['ann@example.org'] {'ann'}
converted: 2 and then 0
{'credit': 750, 'format': 2, 'mails': ['ann@example.org']} {'ann'}
""",
}


def python(environment, *words):
    command = [sys.executable, *words]
    return subprocess.run(command, env=environment, capture_output=True, text=True)


@pytest.mark.parametrize("page, name", [*PATH.items(), ("../../README", "orders")])
def test_the_page_shows_its_program(source, page, name):
    text = (source / f"sdk/manual/{page}.md").read_text()
    program = (source / f"sdk/python/examples/{name}.py").read_text()
    blocks = re.findall(r"(?s)```python\n(.*?)```", text)
    assert blocks and f"examples/{name}.py)" in text
    for block in blocks:
        assert any(indent(block, " " * n) in program for n in (0, 4, 8)), block


def test_the_path_is_in_order_and_short(source):
    def text(page):
        return (source / f"sdk/manual/{page}.md").read_text()

    pages = list(PATH)
    assert re.findall(r"(?m)^\| \d+ \| \[.*?\]\((.*?)\.md\)", text("README")) == pages
    for page, following in zip(pages, pages[1:]):
        assert re.search(rf"\nNext: \[.*\]\({following}\.md\)\.\n", text(page)), page
    words = sum(len(text(p).split()) for p in ["guides/tutorial", "concepts", *pages])
    assert words <= PATH_WORDS_MAX, "move a topic to a page of the reference"


@pytest.mark.parametrize("name", PRINTED)
def test_the_program_works(source, environment, url, name):
    done = python(environment, source / f"sdk/python/examples/{name}.py", url)
    assert (done.stdout, done.stderr) == (PRINTED[name], "")


def test_the_tests_of_an_application_pass(source, environment):
    # Only an installed client offers its fixtures to pytest by itself.
    environment["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    tests = source / "sdk/python/examples/test_helpdesk.py"
    options = ["-p", "kvs.pytest_plugin", "-p", "no:cacheprovider"]
    done = python(environment, "-m", "pytest", *options, tests)
    assert done.returncode == 0, done.stdout + done.stderr
