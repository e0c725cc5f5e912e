# SPDX-License-Identifier: MIT
"""Refusals: the gRPC status must be the one in the README's table, and the problem the same as over REST. Also
checks access rights. See status.sh.

    status.py TARGET DESCRIPTORS README OPERATOR VIEWER      the last two are tokens"""
import re
import sys

import grpc
from client import Client, problem

target, descriptors, readme, operator, viewer = sys.argv[1:]
c = Client(target, descriptors)
ITEMS, TABLES = 'kvs.v1.Items/', 'kvs.v1.Tables/'
MEMBERS = {'type', 'title', 'status', 'code', 'detail', 'instance', 'retryable'}


def documented():
    """The table as {'404': 5, '409 exists': 6, ..}"""
    codes = {}
    with open(readme) as f:
        for line in f:
            cells = [cell.strip() for cell in line.strip().strip('|').split('|')]
            for rest, code in zip(cells[::2], cells[1::2]):
                if re.fullmatch(r'\d+ [A-Z_]+', code):
                    codes.update({word.strip(): int(code.split()[0]) for word in rest.split(',')})
    return codes


def call(path, token=operator, **fields):
    return c.unary(path, metadata=token and [('authorization', 'Bearer ' + token)], **fields)


def refused(status, code, outcome, path, token=operator, **fields):
    try:
        call(path, token, **fields)
    except grpc.RpcError as e:
        p = problem(e)
        what = f'{path}: {e.code()} {p}'
        row = f'{status} exists' if code in ('exists', 'already_exists') else str(status)
        assert (p['status'], p['code'], p.get('outcome')) == (status, code, outcome), what
        assert e.code().value[0] == CODES[row], what
        assert MEMBERS <= set(p) and e.details() == p['detail'], what
        return p
    raise AssertionError(f'{path} succeeded, expected {status} {code}')


CODES = documented()
NOTHING = 'not_applied'
call(TABLES + 'Create', spec=dict(name='t', partitions=8, max_value_bytes='1KiB'))
call(TABLES + 'Create', spec=dict(name='full', partitions=1, max_items='1'))
call(ITEMS + 'Put', table='full', key=b'one')
one = dict(table='t', key=b'k')

refused(400, 'malformed', NOTHING, ITEMS + 'Put', table='t', key=b'')
refused(400, 'malformed', None, ITEMS + 'Get', table='t', key=b'')
refused(401, 'unauthenticated', None, ITEMS + 'Get', token=None, **one)
refused(401, 'unauthenticated', NOTHING, ITEMS + 'Put', token='nobody', **one)
p = refused(403, 'forbidden', NOTHING, ITEMS + 'Put', token=viewer, **one)
assert (p['role'], p['needs']) == ('viewer', 'writer'), p
refused(403, 'forbidden', None, ITEMS + 'Get', token=viewer, table='full', key=b'one')
refused(404, 'not_found', None, ITEMS + 'Get', token=viewer, **one)
refused(404, 'table_not_found', NOTHING, ITEMS + 'Put', table='none', key=b'k')
refused(409, 'already_exists', NOTHING, TABLES + 'Create', spec=dict(name='t'))
refused(409, 'patch_failed', NOTHING, 'kvs.v1.Transactions/Commit', operations=[
    dict(op='OP_PUT', table='t', key=b'text', value=b'v'), dict(op='OP_PATCH', table='t', key=b'text', merge='{}')])
refused(412, 'precondition_failed', NOTHING, ITEMS + 'Put', if_version='1-1', **one)
assert refused(413, 'too_large', NOTHING, ITEMS + 'Put', value=bytes(2000), **one)['limit'] == 1024
call(ITEMS + 'Put', value=b'1', idempotency_key=b'once', **one)
refused(422, 'idempotency_reused', NOTHING, ITEMS + 'Put', value=b'2', idempotency_key=b'once', **one)
refused(507, 'table_full', NOTHING, ITEMS + 'Put', table='full', key=b'two')
assert call(ITEMS + 'Get', token=viewer, **one).value == b'1'
assert call('grpc.health.v1.Health/Check', token=None).status == 1

# An open stream ends when its token becomes invalid.
watch = c.stream('kvs.v1.Cluster/Watch', metadata=[('authorization', 'Bearer ' + viewer)])
next(watch)
print('watching', flush=True)
try:
    for _ in watch:  # the server may change the map by itself
        pass
    raise AssertionError('a stream continues without a valid token')
except grpc.RpcError as e:
    assert e.code() == grpc.StatusCode.UNAUTHENTICATED, e
