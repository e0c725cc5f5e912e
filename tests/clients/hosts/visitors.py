#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Visits the session example of a README as several users at once. Each must see
exactly their own visits.

    visitors.py URL

Prints a line when the visits have begun, and continues until its input ends."""

import http.cookiejar
import sys
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor

USERS = 8
VISITS_MIN = 25


def visit(url: str, begun: threading.Barrier, enough: threading.Event) -> int:
    browser = urllib.request.build_opener(
        urllib.request.ProxyHandler({}),
        urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar()),
    )
    try:
        page = browser.open(url + "/login", b"").read().decode()
    finally:
        begun.wait()
    count = 1
    while True:
        assert page == f"visit {count}", f"visit {count} returned: {page}"
        if count >= VISITS_MIN and enough.is_set():
            break
        page = browser.open(url).read().decode()
        count += 1
    assert b"Log in" in browser.open(url + "/logout", b"").read()
    return count


def main() -> None:
    begun = threading.Barrier(USERS + 1)
    enough = threading.Event()
    with ThreadPoolExecutor(USERS) as pool:
        users = [pool.submit(visit, sys.argv[1], begun, enough) for _ in range(USERS)]
        begun.wait()
        print("begun", flush=True)
        sys.stdin.read()
        enough.set()
        print(sum(user.result() for user in users), "visits")


main()
