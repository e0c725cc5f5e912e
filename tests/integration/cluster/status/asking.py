# SPDX-License-Identifier: MIT
"""Waits for the status of a cluster to say something."""
from harness import until


def lines(server, kind, code):
    status = server.must("GET", "/v1/cluster")
    return [line for line in status[kind] if line["code"] == code]


def line_with(server, kind, code, text):
    """Reports arrive one by one, so an earlier line with this code may lack the text."""

    def found():
        return [line for line in lines(server, kind, code) if text in line["text"]]

    return until(f"the {kind} have {code} '{text}'", found)[0]


def reason(server, code, text=""):
    return line_with(server, "reasons", code, text)


def suggestion(server, code, text=""):
    return line_with(server, "suggestions", code, text)


def healthy(server):
    until("it is healthy", lambda: server.ctl("cluster", "status")[0] == 0)
