# SPDX-License-Identifier: MIT
"""Many live queries over gRPC, on few connections."""
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[2] / "grpc"))
import frames  # noqa: E402

PER_CONNECTION = 500


def live_streams(stack, server, table, count, window=0x3FFF0000):
    """Returns how many have begun to respond. The others were refused. With the window 0,
    nothing of a response is read."""
    links, begun = [], 0
    for at in range(0, count, PER_CONNECTION):
        link = frames.Connection(f"127.0.0.1:{server.ports['grpc']}", window=window)
        stack.enter_context(link.socket)
        link.send(frames.frame(frames.WINDOW, 0, 0, frames.ALL))
        request = bytes([1 << 3 | 2, len(table)]) + table.encode()
        asked = range(min(PER_CONNECTION, count - at))
        links.append(
            (link, {link.ask(b"/kvs.v1.Documents/Live", request) for _ in asked})
        )
    for link, silent in links:
        for kind, flags, stream, _ in link.frames():
            if kind in (frames.HEADERS, frames.RST) and stream in silent:
                begun += kind == frames.HEADERS and not flags & frames.END_STREAM
                silent.remove(stream)
            if not silent:
                break
    return begun
