#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Reserves free ports, so that no other test gets them before a server listens there, or while it is down.

As a program, it prints COUNT ports of ADDRESS, and holds them until the script that started it ends:

    read -r one other < <(setpriv --pdeathsig KILL python3 ports.py 127.0.0.1 2)"""
import os
import signal
import socket
import sys

held: list[socket.socket] = []


def reserve(address: str = "127.0.0.1") -> int:
    """Returns a port that refuses connections. A server may listen there if it sets SO_REUSEADDR, as kvsd does."""
    s = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    s.bind((address, 0))
    held.append(s)
    return int(s.getsockname()[1])


if __name__ == "__main__":
    print(*(reserve(sys.argv[1]) for _ in range(int(sys.argv[2]))), flush=True)
    os.close(1)
    signal.pause()
