# SPDX-License-Identifier: MIT
"""Links between regions, with delay, jitter and a limited rate.

Each region has a bridge of its own. A process carries Ethernet frames between the
bridges, because not every kernel has netem. The workstation is near every region,
and also reaches one that is cut off, as the programs in that region would."""
import fcntl
import heapq
import itertools
import json
import os
import random
import select
import struct
import subprocess
import sys
import time

TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454CA, 0x1002
WORKSTATION = "switch"  # its bridge
QUEUE_S = 0.2  # a link drops what would wait for longer


def link_of(a, b):
    return "".join(sorted((a, b)))


class Regions:
    """`machines` has the machines of each region, whose name is one letter."""

    def __init__(self, cluster, machines):
        self.process = subprocess.Popen(
            [sys.executable, __file__, WORKSTATION, *machines],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        self.cluster, self.names = cluster, list(machines)
        self.links = {"trips_s": {}, "cut": [], "bytes_per_second": 1e10}
        self.change()
        cluster.sh(f"ip link set to-{WORKSTATION} master {WORKSTATION} up")
        for region, hosts in machines.items():
            cluster.sh(
                f"""ip link add region-{region} up type bridge
                ip link set to-{region} master region-{region} up"""
            )
            for host in hosts:
                cluster.sh(f"ip link set {host} master region-{region}")

    def change(self, **links):
        self.links |= links
        self.process.stdin.write(json.dumps(self.links).encode() + b"\n")
        self.process.stdin.flush()
        self.carried = json.loads(self.process.stdout.readline())

    def bytes_between(self, a, b):
        """Returns what the link has carried so far."""
        self.change()
        return self.carried.get(link_of(a, b), 0)

    def cut_off(self, region):
        self.change(cut=[link_of(region, other) for other in self.names])

    def close(self):
        self.process.communicate()
        for region in self.names:
            self.cluster.sh(f"ip link delete region-{region}")


class Carrier:
    def __init__(self, names):
        self.taps = {name: self.open(f"to-{name}") for name in names}
        self.links = {}
        self.carried = {}  # bytes, by link
        self.homes = {}  # by Ethernet address
        self.frames, self.order = [], itertools.count()  # a heap
        self.free_at, self.last_at = {}, {}  # by direction

    @staticmethod
    def open(name):
        tap = os.open("/dev/net/tun", os.O_RDWR)
        request = struct.pack("16sH22x", name.encode(), TAP_WITHOUT_HEADER)
        fcntl.ioctl(tap, TUNSETIFF, request)
        return tap

    def carry(self, source, target, frame):
        now, link, way = time.monotonic(), link_of(source, target), (source, target)
        at = now
        if WORKSTATION not in way:
            begins = max(now, self.free_at.get(way, 0))
            if link in self.links["cut"] or begins - now > QUEUE_S:
                return
            self.carried[link] = self.carried.get(link, 0) + len(frame)
            self.free_at[way] = begins + len(frame) / self.links["bytes_per_second"]
            delay = self.links["trips_s"].get(link, 0) / 2 * random.uniform(0.95, 1.05)
            at = max(self.free_at[way] + delay, self.last_at.get(way, 0))
            self.last_at[way] = at
        heapq.heappush(self.frames, (at, next(self.order), target, frame))

    def take(self, source):
        frame = os.read(self.taps[source], 1 << 16)
        self.homes[frame[6:12]] = source
        known = self.homes.get(frame[:6])
        for target in [known] if known else self.taps:
            if target != source:
                self.carry(source, target, frame)

    def deliver(self):
        """Returns the time until the next frame is due, or None."""
        while self.frames:
            if (wait_s := self.frames[0][0] - time.monotonic()) > 0:
                return wait_s
            *_, target, frame = heapq.heappop(self.frames)
            try:
                os.write(self.taps[target], frame)
            except OSError:  # its interface is not up yet
                pass

    def run(self):
        while True:
            watched = [sys.stdin, *self.taps.values()]
            ready, *_ = select.select(watched, [], [], self.deliver())
            if sys.stdin in ready:
                if not (line := sys.stdin.readline()):
                    return
                self.links = json.loads(line)
                print(json.dumps(self.carried), flush=True)
            for name, tap in self.taps.items():
                if tap in ready:
                    self.take(name)


if __name__ == "__main__":
    Carrier(sys.argv[1:]).run()
