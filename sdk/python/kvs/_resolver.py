# SPDX-License-Identifier: MIT
"""Looks up host names in the background, because getaddrinfo has no timeout."""

from __future__ import annotations

import ipaddress
import socket
import threading
from concurrent.futures import Future
from typing import Any, Dict, List, Tuple

from ._server import Server

Address = Tuple[socket.AddressFamily, Any]


class Resolver:
    """Attempts share a look-up that is under way, so a slow name server neither piles
    up threads nor makes each attempt start over."""

    def __init__(self) -> None:
        self._lookups: Dict[Server, Future[List[Address]]] = {}

    def resolve(self, server: Server) -> Future[List[Address]]:
        lookup = self._lookups.get(server)
        if lookup is not None and not lookup.done():
            return lookup
        lookup = Future()
        lookup.set_running_or_notify_cancel()  # so that no caller can cancel it
        if _is_numeric(server.host):
            _look_up(server, lookup)
        else:
            threading.Thread(
                target=_look_up, args=(server, lookup), name="kvs resolver", daemon=True
            ).start()
            self._lookups[server] = lookup
        return lookup


def _is_numeric(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def _look_up(server: Server, lookup: Future[List[Address]]) -> None:
    try:
        found = socket.getaddrinfo(server.host, server.port, type=socket.SOCK_STREAM)
    except OSError as error:
        lookup.set_exception(error)
    except UnicodeError as error:  # a label is empty or too long
        lookup.set_exception(OSError(f"invalid host name: {error}"))
    else:
        found.sort(key=lambda entry: server.rank_of(str(entry[4][0])))
        lookup.set_result([(family, address) for family, *_, address in found])
