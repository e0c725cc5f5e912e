/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import type { Cluster, ClusterMap, Reason } from '../../src/api/types.ts';
import { causes } from '../../src/lib/cluster/causes.ts';
import { asResponding } from '../../src/lib/cluster/leaderless.ts';
import { partitionsOf, partitionsText } from '../../src/lib/cluster/map.ts';
import { troubledServers, verdict } from '../../src/lib/cluster/health.ts';

const healthy: Cluster = {
  status: 'healthy',
  reasons: [],
  version: '1',
  nodes: { total: 3, active: 3 },
  tables: { total: 1 },
  partitions: { total: 72, offline: 0, under_replicated: 0, under_min_isr: 0, moving: 0 },
};
const trouble = (p: Partial<Cluster['partitions']>, active = 3): Cluster => ({
  ...healthy,
  nodes: { total: 3, active },
  partitions: { ...healthy.partitions, ...p },
});
const reason = (subject: string, code: string, rest: Partial<Reason> = {}): Reason => ({
  severity: 'warn',
  subject,
  code,
  text: 'is so',
  ...rest,
});

/* Tables with the replicas in sync of each partition. The first leads; two are needed. */
function tablesOf(tables: Record<string, string[][]>) {
  const list = Object.entries(tables);

  return {
    tables: list.map(([name, isr], id) => ({
      id,
      name,
      partitions: isr.length,
      min_in_sync_replicas: 2,
      acks: 'all',
    })),
    partitions: list.flatMap(([, all], table) =>
      all.map((isr, partition) => ({
        table,
        partition,
        leader: isr[0] ?? null,
        replicas: ['s1', 's2', 's3'],
        isr,
        elr: [],
        adding: [],
      })),
    ),
  } as unknown as Pick<ClusterMap, 'tables' | 'partitions'>;
}

test('the overview opens with the cause, then with what it does', () => {
  const map = {
    nodes: [
      { id: 's1', state: 'active' },
      { id: 's4', state: 'fenced' },
      { id: 's3', state: 'fenced' },
      { id: 's2', state: 'active' },
    ],
    ...tablesOf({ carts: [[], []], orders: [['s1'], ['s1', 's2']], users: [['s1', 's2']] }),
  } as ClusterMap;

  expect(verdict(healthy)).toMatchObject({ severity: 'info', title: 'The cluster is healthy' });
  expect(verdict(trouble({ under_replicated: 5 }, 1), map)).toMatchObject({
    severity: 'warn',
    title: 's3 and s4 are down',
  });
  expect(verdict(trouble({ offline: 30, under_min_isr: 40 }, 1), map)).toMatchObject({
    severity: 'bad',
    title: 's3 and s4 are down',
    text: 'Reads and writes fail in table carts (1 of 3). Some writes fail in table orders (1 of 3). The other table, users, works. If one more server fails, writes to tables orders and users stop. If s1 fails, reads of table orders stop.',
  });
  expect(verdict(trouble({ under_replicated: 5 }, 2)).title).toBe('1 of 3 storage servers is down');
  expect(verdict(trouble({ under_min_isr: 1 }))).toMatchObject({
    severity: 'bad',
    title: 'One partition refuses writes',
  });
  expect(verdict({ ...trouble({}, 2), reasons: [reason('s1', 'draining')] }).title).toBe(
    's1 is being drained',
  );
  expect(verdict(trouble({ under_replicated: 5 })).severity).toBe('warn');
  expect(verdict({ ...healthy, nodes: { total: 0, active: 0 } }).severity).toBe('bad');
});

test('a full disk stands first, and is bad only where nobody else can take the writes', () => {
  const full = { severity: 'bad' } as const;
  const map = (...isr: string[]) =>
    ({ nodes: [{ id: 's1' }], ...tablesOf({ orders: [isr, ['s2', 's3']] }) }) as ClusterMap;
  const disk = {
    ...healthy,
    reasons: [reason('s1', 'draining'), reason('s2', 'behind'), reason('s1', 'disk_full', full)],
  };
  const memory = { ...healthy, reasons: [reason('s1', 'memory', full)] };

  expect(verdict(disk, map('s1', 's2'))).toMatchObject({
    severity: 'warn',
    title: 's1 has a full disk',
    text: expect.stringMatching(
      /^Other servers have taken over the writes. All reads and writes work./,
    ),
  });
  expect(verdict(disk, map('s1'))).toMatchObject({
    severity: 'bad',
    text: expect.stringMatching(/^Some writes fail in table orders. Reads and deletes still work./),
  });
  expect(causes(disk, undefined).map((c) => c.subject)).toEqual(['s1', 's2']);
  expect(troubledServers(disk)).toEqual({ n: 1, severity: 'bad' });
  expect(verdict(memory, map('s1', 's2'))).toMatchObject({
    severity: 'bad',
    title: 's1 has reached its memory limit',
  });
});

function responding(map: ClusterMap, up: string, down: string): ClusterMap {
  const all = (ids: string, is: boolean) =>
    (ids.match(/\w+/g) ?? []).map((id) => [id, is] as const);

  return asResponding(map, new Map([...all(up, true), ...all(down, false)]));
}

test('without a metadata leader, only what the servers say themselves counts', () => {
  const servers = ['s1', 's2', 's3'].map((id) => ({ id, endpoints: [`https://kvs-${id}:9200`] }));
  const tables = tablesOf({ orders: [['s1', 's2', 's3']], carts: [['s2', 's1']] });
  const map = { nodes: servers, members: servers, ...tables } as unknown as ClusterMap;
  const c = { ...healthy, reasons: [reason('cluster', 'no_quorum'), reason('s1', 'member_lost')] };

  expect(verdict(c, responding(map, '', '')).text).toMatch(/^It is not known yet/);
  expect(verdict(c, responding(map, 's1', 's2 s3'))).toMatchObject({
    title: 's2 and s3 are down',
    text: expect.stringMatching(/^Reads and writes fail in all 2 tables/),
  });
  expect(causes(c, responding(map, 's1', 's2 s3')).map((r) => r.subject)).toEqual([
    's2 and s3',
    '2 partitions',
  ]);
  expect(verdict(c, responding(map, 's1 s3', 's2')).text).toMatch(
    /^Reads and writes fail in table carts .* Writes fail in table orders/,
  );
  expect(causes(c, responding(map, 's1', 's2'))[0]!.text).toContain(
    'On kvs-s2, run `sudo systemctl restart kvs@join`',
  );
});

test('a replica that a job is filling is no warning', () => {
  const copying = reason('s3', 'behind', { text: 'is copying 1 new replica for a job' });
  const c = { ...trouble({ under_replicated: 1, moving: 1 }), reasons: [copying] };

  expect([verdict(c).severity, causes(c)]).toEqual(['info', []]);
});

test('a metadata server that is down is no good day', () => {
  const members = ['m1', 'm2'].map((id) => ({ id, endpoints: [] }));
  const map = { nodes: [{ id: 's1' }], members, ...tablesOf({}) } as unknown as ClusterMap;
  const seen = responding(map, 's1', 'm1 m2');
  const one = { ...healthy, reasons: [reason('m2', 'member_lost')] };
  const all = { ...healthy, reasons: [reason('cluster', 'no_quorum', { severity: 'bad' })] };

  expect(verdict(one)).toMatchObject({
    severity: 'warn',
    title: 'm2 is down',
    text: 'All reads and writes work, because most metadata servers are up.',
  });
  expect(causes(one, map)).toMatchObject([{ subject: 'm2', address: '#metadata' }]);
  expect(verdict(all)).toMatchObject({
    severity: 'bad',
    title: 'The metadata servers have no leader',
  });
  expect(verdict(all, seen).title).toBe('m1 and m2 are down');
  expect(causes(all, map)).toMatchObject([{ severity: 'bad', address: '#metadata' }]);
  expect(causes(all, seen)).toMatchObject([{ severity: 'bad', subject: 'm1 and m2' }]);
});

test('a server that is down comes with the commands that bring it back and say why', () => {
  const down = (code: string, ...names: string[]) =>
    causes({ ...healthy, reasons: names.map((name) => reason(name, code)) })[0]!.text;

  expect(down('lost', 's2')).toBe(
    'went down. On s2, run `sudo systemctl restart kvs@storage`. Log: `sudo journalctl -u kvs@storage`.',
  );
  expect(down('member_lost', 'm1', 'm2')).toBe(
    'went down. On m1 and m2, run `sudo systemctl restart kvs@metadata`. Log: `sudo journalctl -u kvs@metadata`.',
  );
});

test('in Kubernetes, which its address shows, a server is restarted by deleting its pod', () => {
  const at = (id: string, scheme: string) => ({
    id,
    endpoints: [`${scheme}://${id}.kvs.prod.svc:9300`],
  });
  const map = {
    nodes: [at('kvs-storage-0', 'grpc')],
    members: [at('kvs-metadata-0', 'https'), at('kvs-metadata-1', 'https')],
  } as ClusterMap;
  const down = (code: string, ...names: string[]) =>
    causes({ ...healthy, reasons: names.map((name) => reason(name, code)) }, map)[0]!.text;

  expect(down('lost', 'kvs-storage-0')).toBe(
    'went down. Log: `kubectl logs kvs-storage-0`. Restart: `kubectl delete pod kvs-storage-0`.',
  );
  expect(down('member_lost', 'kvs-metadata-0', 'kvs-metadata-1')).toBe(
    'went down. Log: `kubectl logs NAME`. Restart: `kubectl delete pod NAME`.',
  );
});

test('a full disk comes with what helps, and with what one more failure would stop', () => {
  const c = { ...healthy, reasons: [reason('s1', 'disk_full')] };
  const map = {
    nodes: [{ id: 's1' }, { id: 's2' }, { id: 's3' }],
    ...tablesOf({ orders: [['s2', 's1', 's3']] }),
  } as ClusterMap;

  expect(verdict(c, map).text).toMatch(/ If one more server fails, writes to table orders stop\.$/);
  expect(causes(c, map)[0]!.text).toBe(
    'has a full disk. Free up space on the disk (never delete files in data_dir), enlarge it, or delete items.',
  );
});

test('who catches up, says in which tables', () => {
  const map = {
    nodes: [{ id: 's3' }],
    ...tablesOf({
      orders: [
        ['s1', 's2'],
        ['s1', 's2', 's3'],
      ],
      users: [['s1', 's2', 's3']],
    }),
  } as ClusterMap;
  const behind = reason('s3', 'behind', { text: 'is catching up: 7 records behind' });

  expect(causes({ ...healthy, reasons: [behind] }, map)[0]!.text).toBe(
    'is catching up: 7 records behind. Affected: orders (1 of 2).',
  );
});

test('a reason leads to the page where one acts', () => {
  const map = { nodes: [{ id: 'storage-5' }] } as ClusterMap;
  const reasons = [reason('orders/17', 'no_leader'), reason('storage-5', 'behind')];

  expect(causes({ ...healthy, reasons }, map).map((c) => c.address)).toEqual([
    '#partitions?find=orders%2F17',
    '#storage?server=storage-5',
  ]);
});

test('servers that failed one after the other are in that order, each with its time', () => {
  const at = new Date(2026, 11, 24, 21, 23).getTime();
  const reasons = [
    reason('s1', 'lost', { since_at: at + 60_000 }),
    reason('s2', 'lost', { since_at: at }),
  ];
  const [row] = causes({ ...healthy, reasons }, undefined);

  expect(row!.subject).toMatch(/^s2 \(.*21:23.*\) and s1 \(.*21:24.*\)$/);
  expect(row!.since).toBeUndefined();
});

test('without a metadata leader, the server that failed first keeps its own time', () => {
  const at = new Date(2026, 11, 24, 21, 23).getTime();
  const reasons = [
    reason('cluster', 'no_quorum', { severity: 'bad', since_at: at + 60_000 }),
    reason('m2', 'member_lost', { severity: 'bad', since_at: at }),
  ];
  const map = { nodes: [], members: [], ...tablesOf({}) } as unknown as ClusterMap;
  const rows = causes({ ...healthy, reasons }, responding(map, '', 'm1 m2'));

  expect(rows).toHaveLength(1);
  expect(rows[0]!.subject).toMatch(/^m2 \(.*21:23.*\) and m1 \(.*21:24.*\)$/);
});

test('a partition without a leader names the servers that can bring it back', () => {
  const text = (...able: string[][]) => {
    const partitions = able.map((elr, partition) => ({
      ...{ table: 0, partition, leader: null, replicas: ['s1', 's2', 's3'], isr: [], elr },
    }));
    const map = { nodes: [], tables: [{ id: 0, name: 'orders' }], partitions };

    return causes(healthy, map as unknown as ClusterMap)[0]!.text;
  };

  expect(text(['s3', 's2'])).toBe('has no leader. To bring it back, start s2 or s3.');
  expect(text(['s2', 's3'], ['s3', 's2'])).toMatch(/ To bring them back, start s2 or s3\. /);
  expect(text(['s2'], ['s3'])).toMatch(/ To bring them back, start s2 and s3\. /);
  expect(text(['s2'], [])).toMatch(/ To bring some of them back, start s2\. /);
  expect(text([])).toMatch(
    / You can elect one that is out of sync, but recent writes may be lost\.$/,
  );
});

/* Two of three servers are down, and 500 tables have one partition each. */
test('much that is wrong at once is few rows: servers first, partitions by table', () => {
  const tables = Array.from({ length: 500 }, (_, id) => ({
    id,
    name: `table-${String(id).padStart(3, '0')}`,
    partitions: 1,
    min_in_sync_replicas: 2,
  }));
  const map = {
    nodes: ['s1', 's2', 's3'].map((id) => ({ id, endpoints: [] })),
    tables,
    partitions: tables.map(({ id }) => ({
      table: id,
      partition: 0,
      leader: id % 2 ? null : 's1',
      replicas: ['s1', 's2', 's3'],
      isr: id % 2 ? [] : ['s1'],
      elr: id % 2 ? ['s3'] : ['s2'],
      adding: [],
    })),
  } as unknown as ClusterMap;
  const reasons = [
    ...tables.slice(0, 20).map((t) => reason(`${t.name}/0`, 'no_leader', { since_at: 7 })),
    reason('cluster', 'more'),
    reason('s2', 'lost', { severity: 'bad', since_at: 5 }),
    reason('s3', 'lost', { severity: 'bad', since_at: 6 }),
    reason('s1', 'memory'),
    reason('s2', 'memory'),
  ];
  const rows = causes({ ...healthy, reasons }, map);

  expect(rows.map((r) => [r.subject, r.since])).toEqual([
    ['s2 and s3', 5],
    ['250 partitions', 7],
    ['250 partitions', undefined],
    ['s1 and s2', undefined],
  ]);
  expect(rows[0]!.text).toMatch(/^went down/);
  expect(rows[1]!.text).toBe(
    'have no leader. To bring them back, start s3. Affected: table-001, table-003, table-005 and 247 more tables.',
  );
  expect(rows[1]!.address).toBe('#partitions?show=offline');
});

test('a second history in the archive is named, and leads to its page', () => {
  const c = { ...healthy, reasons: [reason('m1', 'archive_forked')] };

  expect(verdict(c).title).toBe('The archive has a second history');
  expect(causes(c)).toMatchObject([{ address: '#archive', act: 'Show the archive' }]);
});

test('servers that are catching up are not called down because the map is older', () => {
  const nodes = ['b', 'c'].map((id) => ({ id, state: 'fenced' }));
  const map = { ...tablesOf({}), nodes } as unknown as ClusterMap;
  const reasons = [reason('b', 'behind'), reason('c', 'behind')];
  const lost = [...reasons, reason('a', 'lost'), reason('d', 'lost')];

  expect(verdict({ ...healthy, reasons }, map).title).toBe('b and c are catching up');
  expect(verdict({ ...trouble({}, 1), reasons: lost }, map).title).toBe('a and d are down');
});

test('it does not say that all requests work while some may fail', () => {
  const told = (code: string) => verdict({ ...healthy, reasons: [reason('s1', code)] });

  expect(told('clients_refused').title).toBe('s1 refuses new clients');
  expect(told('certificate_expired').text).toBe('Some requests may fail.');
  expect(told('settings_invalid').text).toBe('All reads and writes work.');
});

test('without a leader, a partition is not in sync until its servers have responded', () => {
  const map = { nodes: [], ...tablesOf({ t: [['s1', 's2', 's3']] }) } as unknown as ClusterMap;
  const told = (...up: string[]) =>
    partitionsText(partitionsOf(asResponding(map, new Map(up.map((id) => [id, true])))));

  expect(told('s1', 's2')).toMatch(/1 is in an unknown state/);
  expect(told('s1', 's2', 's3')).toMatch(/all in sync/);
});
