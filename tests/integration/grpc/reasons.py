# SPDX-License-Identifier: MIT
"""The health of a cluster without a storage server; see reasons.sh.

    reasons.py TARGET DESCRIPTORS"""
import sys

from client import Client

cluster = Client(sys.argv[1], sys.argv[2]).unary('kvs.v1.Cluster/Get')
assert cluster.status == 'unavailable', cluster
assert list(cluster.reasons) == ['cluster has no storage server'], cluster
