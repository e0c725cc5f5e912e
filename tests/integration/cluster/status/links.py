# SPDX-License-Identifier: MIT
"""Puts a proxy in front of each listener of a cluster, so that links can be cut."""
import subprocess

from harness import RAFT
from ports import reserve

KINDS = "raft", "rest", "grpc"


class Links:
    """The servers advertise the proxies. The test itself calls them directly."""

    def __init__(self, c):
        self.c, self.sockets, self.program = c, {}, c.build + "/tests/proxy"
        for s in c.servers:
            self.move(s)
            for kind, scheme in ("rest", "http"), ("grpc", "grpc"):
                address = self.put_before(s, kind, s.ports[kind])
                s.settings.append(
                    f"plugins.transport.{kind}.advertise=[{scheme}://{address}]"
                )

    def put_before(self, s, kind, port):
        address = f"127.0.0.1:{reserve()}"
        socket = self.sockets[s, kind] = f"{self.c.folder}/{port}.socket"
        words = [self.program, "-l", address, "-t", f"127.0.0.1:{port}", "-c", socket]
        proxy = self.c.stack.enter_context(
            subprocess.Popen(words, stdout=subprocess.PIPE)
        )
        self.c.stack.callback(proxy.terminate)
        assert proxy.stdout.readline()
        return address

    def move(self, s):
        """From its next start on, the server has another address for Raft."""
        if (s, "raft") in self.sockets:
            self.tell(s, "raft", "heal")  # or it would keep dead connections open
        port = reserve()
        s.raft = self.put_before(s, "raft", port)
        s.settings = [x for x in s.settings if not x.startswith(RAFT + "listen")]
        s.settings.append(f"{RAFT}listen=127.0.0.1:{port}")

    def tell(self, s, kind, *words):
        command = [self.program, "ctl", self.sockets[s, kind], *map(str, words)]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def cut(self, one, other, kinds=KINDS):
        """Bytes are lost without any error, until one of the two restarts."""
        for s, sender in (one, other), (other, one):
            for kind in kinds:
                self.tell(s, kind, "from", sender.process.pid, "drop", "both")

    def heal(self):
        for s, kind in self.sockets:
            self.tell(s, kind, "heal")
