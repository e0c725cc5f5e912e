# SPDX-License-Identifier: MIT
"""Gives each setting in the server's schema another value than its default, and expects it back from every program
that has its own list of them. A new setting is found by itself. See table_settings.sh.

    table_settings.py TARGET DESCRIPTORS URL KVSCTL FOLDER"""
import json
import subprocess
import sys
import time
import urllib.request

from client import PATIENCE, Client
from google.protobuf import json_format

target, descriptors, url, kvsctl, work = sys.argv[1:]
c = Client(target, descriptors)
TABLES = 'kvs.v1.Tables/'
# Values that the schema cannot suggest. With one server, the numbers of replicas have only one.
VALUES = dict(ttl='5h', index='hash', compression='zlib', replication_factor=1, min_in_sync_replicas=1, check='@.left >= 0',
              leader_zone='east')
NO_SETTINGS = {'name', 'first_epoch', 'roots', 'seed', 'indexes', 'add_indexes', 'drop_indexes', 'scan_indexes'}
A_SPLIT = {'partitions', 'servers'}  # as a change, they start a job
OPTIONS = dict(index='keys')  # of kvsctl, if they are not named after their setting


def rest(path, body=None, kind='application/json'):
    request = urllib.request.Request(url + path, body, {'Content-Type': kind} if body else {})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE) as response:
        return response.read()


def ctl(*words, check=True):
    done = subprocess.run([kvsctl, '--endpoint', url, *words], capture_output=True, text=True, timeout=PATIENCE)
    assert done.returncode == 0 or not check, f'kvsctl {words}: {done.stdout}{done.stderr}'
    return done


def unusual(name, schema):
    if name in VALUES:
        return VALUES[name]
    if 'enum' in schema:
        return next(word for word in reversed(schema['enum']) if word != usual.get(name))
    if schema.get('type') == 'boolean':
        return not usual.get(name)
    assert 'integer' in json.dumps(schema), f'add a value for {name} to VALUES'
    return 3 if name == 'partitions' else 777 + len(name)


def has(table, wanted, what):
    got = json.loads(rest('/v1/tables/' + table))
    wrong = {name: got.get(name) for name in wanted if got.get(name) != wanted[name]}
    assert not wrong, f'{what} has lost settings: {wrong}'


def for_grpc(message, settings):
    fields, words = c.pool.FindMessageTypeByName('kvs.v1.' + message).fields_by_name, {}
    for name, value in settings.items():
        assert name in fields, f'{message} of tables.proto lacks {name}'
        if fields[name].enum_type is not None:
            value = f'{name}_{value}'.upper()
        words[name] = str(value) if fields[name].type == fields[name].TYPE_STRING else value
    return words


def options(settings):
    return [f'--{OPTIONS.get(name, name).replace("_", "-")}={str(value).lower()}' for name, value in settings.items()]


schemas = json.loads(rest('/openapi.json'))['components']['schemas']
usual = json.loads(rest('/v1/tables', b'{"name": "usual", "partitions": 1}'))  # more would fix `slots`
ALL = {name: unusual(name, s) for name, s in schemas['TableSpec']['properties'].items() if name not in NO_SETTINGS}
LATER = {name: ALL[name] for name in schemas['TablePatch']['properties'] if name not in NO_SETTINGS | A_SPLIT}
del LATER['replication_factor']  # it cannot change together with other settings

reply = c.unary(TABLES + 'Create', spec=dict(for_grpc('TableSpec', ALL), name='first'))
has('first', ALL, 'Create of gRPC')
shown = json_format.MessageToDict(reply, preserving_proto_field_name=True)
assert all(str(shown.get(name)) == str(value) for name, value in for_grpc('Table', ALL).items()), shown
c.unary(TABLES + 'Create', spec=dict(name='patched', partitions=1))
c.unary(TABLES + 'Alter', table='patched', patch=for_grpc('TablePatch', LATER))
has('patched', LATER, 'Alter of gRPC')

ctl('tables', 'create', 'made', *options(ALL))
has('made', ALL, 'kvsctl tables create')
ctl('tables', 'change', 'usual', *options(LATER))
has('usual', LATER, 'kvsctl tables change')
text = ctl('tables', 'show', 'made', '-o', 'table').stdout
assert all(name in text for name in ALL), f'kvsctl tables show leaves out a setting: {text}'

saved = rest('/v1/tables/first/backup', b'')
rest('/v1/restore?table=over-http', saved, 'application/octet-stream')
has('over-http', ALL, 'POST /v1/restore')
with open(work + '/first.backup', 'wb') as f:
    f.write(saved)
ctl('restore', work + '/first.backup', 'first=from-file')
has('from-file', ALL, 'a restore from a file')
ctl('backup', work + '/folder', 'first')
ctl('restore', work + '/folder', 'first=from-folder')
has('from-folder', ALL, 'a restore from a folder')
end = time.monotonic() + PATIENCE
while ctl('restore', work + '/archive', 'first=from-archive', '--dry-run', check=time.monotonic() > end).returncode != 0:
    time.sleep(0.2)
ctl('restore', work + '/archive', 'first=from-archive')
has('from-archive', ALL, 'a restore from an archive')
