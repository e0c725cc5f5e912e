# SPDX-License-Identifier: MIT
"""Calls each method of the descriptors with each role. A new method fails until it is in NEEDS. See rights.sh.

    rights.py TARGET DESCRIPTORS ROOT_TOKEN LIMITED_TOKEN.."""
import itertools
import sys
from pathlib import Path

import grpc
from client import PATIENCE, Client
from google.protobuf import descriptor_pb2

target, descriptors, root, *limited = sys.argv[1:]
c = Client(target, descriptors)
ROLES = ['none', 'viewer', 'writer', 'operator', 'admin', 'peer']
NEEDS = {'kvs.v1.' + method: role for role, methods in {
    'viewer': 'Documents/Page Documents/Read Documents/Live Items/Get Items/List Items/Query Items/Changes Items/ReadProcedure Tables/List Tables/Get Tables/Partitions '
              'Transactions/Read Cluster/Get Cluster/Nodes Cluster/Quorum Cluster/Configuration Cluster/Watch',
    'writer': 'Documents/Write Items/Put Items/Delete Items/Batch Items/Pipeline Items/RunProcedure Transactions/Commit',
    'operator': 'Tables/Alter Tables/Drop Tables/Create',
    'peer': 'Peer/Call Peer/Calls',
}.items() for method in methods.split()}


def fields_of(path: str, table: str) -> dict[str, object]:
    samples = dict(table=table, key=b'k', index='i', procedure='p', spec=dict(name=table, partitions=1), patch=dict(ttl='1h'), method='tables.list',
                   put=dict(table=table, key=b'k'), operations=[dict(op='OP_PUT', key=b'k')], gets=[dict(key=b'k')], version=1)
    if 'Transactions' in path:
        return dict(operations=[dict(op='OP_GET' if 'Read' in path else 'OP_PUT', table=table, key=b'k')])
    return {name: value for name, value in samples.items() if name in c.method(path).input_type.fields_by_name}


def answer(path: str, table: str, token: str) -> str | None:
    """The first reply as text, or None for a refusal. On the wire, every call is a stream."""
    call = c.call(path, 'stream_stream')(iter([c.request(path, fields_of(path, table))]), timeout=PATIENCE,
                                         metadata=[('authorization', 'Bearer ' + token)] if token else None)
    try:
        reply = next(call, '')
        return None if getattr(reply, 'status', 0) in (401, 403) else str(reply)
    except grpc.RpcError as e:
        return None if e.code() in (grpc.StatusCode.UNAUTHENTICATED, grpc.StatusCode.PERMISSION_DENIED) else str(e.details())
    finally:
        call.cancel()


files = descriptor_pb2.FileDescriptorSet.FromString(Path(descriptors).read_bytes()).file
paths = {f'{f.package}.{s.name}/{m.name}' for f in files for s in f.service for m in s.method if f.package.startswith('kvs.')}
assert paths == set(NEEDS), f'correct NEEDS: {paths ^ set(NEEDS)}'
for name in ('own', 'hidden'):
    assert 'active' in (answer('kvs.v1.Tables/Create', name, root) or '')
wrong = []
for (rank, token), path, table in itertools.product(enumerate(['', *limited]), NEEDS, ('own', 'hidden')):
    may = rank >= ROLES.index(NEEDS[path]) and 'hidden' not in str(fields_of(path, table))
    text = answer(path, table, token)
    if may != (text is not None) or 'hidden' in (text or ''):
        wrong.append(f'{ROLES[rank]}: {path} on {table}: {text}')
assert not wrong, '\n'.join(wrong)
