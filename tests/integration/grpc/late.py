# SPDX-License-Identifier: MIT
"""A request whose headers stay incomplete, so that it has no method when its time is up; see python.sh.

    late.py TARGET DESCRIPTORS"""
import sys

from client import Client
from frames import END_STREAM, HEADERS, Connection, frame, header

raw = Connection(sys.argv[1])
raw.send(frame(HEADERS, 0, 1, header(b':method', b'POST')))
flags, _ = raw.wait(HEADERS, 1)
assert flags & END_STREAM
assert Client(sys.argv[1], sys.argv[2]).unary('grpc.health.v1.Health/Check').status == 1
