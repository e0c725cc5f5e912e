/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import type { ClusterMap, Outage } from '../../src/api/types.ts';
import { period } from '../../src/lib/format.ts';
import { incidentsOf, lasting, settledAt, withGaps } from '../../src/lib/cluster/outages.ts';

const MINUTE = 60_000;
const T = new Date(2026, 11, 24, 21, 23).getTime();

/* In minutes since T. */
const outage = (
  code: string,
  subject: string,
  from: number,
  to: number,
  rest: Partial<Outage> = {},
): Outage => ({ code, subject, began_at: T + from * MINUTE, ended_at: T + to * MINUTE, ...rest });

const told = (list: Outage[]) =>
  incidentsOf(list).map((i) => [
    i.severity,
    i.causes.map((c) => `${c.names} ${c.text} ${(c.to - c.from) / MINUTE}`).join(),
    i.effects.join(' '),
  ]);

test('an outage says who was down, from when to when, and what failed', () => {
  const orders = { partitions: 12, table_count: 1, tables: ['orders'] };

  expect(
    told([
      outage('lost', 'storage-3', 0, 4),
      outage('too_few_in_sync', 'cluster', 0, 4, orders),
      outage('lost', 'storage-2', 0, 4.1),
      outage('lost', 'storage-1', 5, 6),
    ]),
  ).toEqual([
    ['warn', 'storage-1 was down 1', 'Other servers took over within seconds.'],
    [
      'bad',
      'storage-2 and storage-3 were down 4.1',
      'Writes to 12 partitions of table orders failed for 4 min. Reads kept working.',
    ],
  ]);
});

test('charts tell how many were down, and since when requests failed', () => {
  const [one] = incidentsOf([
    outage('lost', 'storage-2', 0, 9),
    outage('lost', 'storage-3', 3, 9),
    outage('too_few_in_sync', 'cluster', 3, 8, { partitions: 12 }),
  ]);

  expect(one).toMatchObject({
    short: '2 servers down',
    failed: [T + 3 * MINUTE, T + 8 * MINUTE],
  });
});

test('problems that overlap are one outage, each with its own time', () => {
  const refused = { partitions: 3, table_count: 20, tables: ['a', 'b', 'c', 'd'] };

  expect(
    told([
      outage('lost', 'storage-2', 0, 30),
      outage('disk_full', 'storage-3', 20, 25, { partitions: 0 }),
      outage('no_leader', 'cluster', 1, 2, refused),
      outage('no_leader', 'cluster', 4, 5, { ...refused, partitions: 7 }),
    ]),
  ).toEqual([
    [
      'bad',
      'storage-2 was down 30,storage-3 had a full disk 5',
      'Reads and writes in 7 partitions of tables a, b, c and 17 more failed for 2 min.',
    ],
  ]);
});

test('metadata servers that nobody could record are known by the gaps in their histories', () => {
  const map = {
    members: [{ id: 'm1' }, { id: 'm2' }],
    nodes: [{ id: 's1' }, { id: 's2' }],
    partitions: [],
  } as unknown as ClusterMap;
  const gap = (server: string) => ({ server, from: T, to: T + 4 * MINUTE });
  const quorum = outage('no_quorum', 'cluster', 0.1, 3.9);

  expect(told([quorum])).toEqual([
    [
      'bad',
      'The metadata servers had no leader 3.8',
      'For 3 min, there was no quorum: nothing could fail over, and it is unknown which reads and writes failed.',
    ],
  ]);
  expect(told(withGaps([quorum], [gap('m1'), gap('m2'), gap('s1')], map))).toEqual([
    ['bad', 'm1 and m2 were down 4', expect.stringMatching(/^For 3 min, /)],
  ]);

  const known = [outage('disk_full', 'm1', 1, 2)]; // it could not write its history

  expect(withGaps(known, [gap('m1')], map)).toEqual(known);
});

test('what nobody has recorded is never said to have worked', () => {
  const refusal = { ...outage('too_few_in_sync', 'cluster', 3, 4), partitions: 2 };

  expect(told([outage('no_quorum', 'cluster', 0, 3), refusal])[0]![2]).toMatch(/at least 1 min.$/);
  expect(told([outage('crashed', 'a', 0, 1)])[0]![2]).toMatch(/is unknown/);
});

test('while the only server was down, everything failed', () => {
  const map = {
    members: [{ id: 'a' }],
    nodes: [{ id: 'a' }],
    partitions: [{}, {}],
  } as unknown as ClusterMap;

  expect(told(withGaps([], [{ server: 'a', from: T, to: T + 10 * MINUTE }], map))).toEqual([
    ['bad', 'a was down 10', 'Reads and writes in 2 partitions failed for 10 min.'],
  ]);
});

test('what persists is marked until now', () => {
  const reasons = [
    { severity: 'bad', code: 'lost', subject: 's1', text: '', since_at: T },
    { severity: 'warn', code: 'behind', subject: 's2', text: '', since_at: T },
  ];

  expect(lasting({ reasons } as never, T + MINUTE)).toEqual([outage('lost', 's1', 0, 1)]);
});

test('figures are of the present state some seconds after its last change', () => {
  const reasons = [{ severity: 'bad', code: 'lost', subject: 's1', text: '', since_at: T }];
  const now = lasting({ reasons } as never, 0);

  expect(settledAt([])).toBeLessThan(T);
  expect(settledAt([outage('lost', 's2', -9, -5), ...now])).toBe(T + 5000);
  expect(settledAt([outage('lost', 's2', -9, 2), ...now])).toBe(T + 2 * MINUTE + 5000);
});

test('times are as exact as one needs them', () => {
  expect(period(T, T + 4 * MINUTE, T)).toBe('21:23 to 21:27');
  expect(period(T, T + 7000, T)).toBe('21:23:00 to 21:23:07');
  expect(period(T, T + 600 * MINUTE, T + 600 * MINUTE)).toBe(
    '2026-12-24 21:23 to 2026-12-25 07:23',
  );
});

test('a crash that nobody saw begins where the metrics of its server end', () => {
  const crash = {
    code: 'crashed',
    subject: 'a',
    began_at: 99_000,
    ended_at: 100_000,
    began_earlier: true,
  };
  const cause = (gaps: { server: string; from: number; to: number }[]) =>
    incidentsOf(withGaps([crash], gaps, undefined))[0]!.causes[0]!;

  expect(cause([]).beganEarlier).toBe(true);
  expect(cause([{ server: 'a', from: 60_000, to: 100_000 }])).toEqual({
    names: 'a',
    text: 'crashed',
    from: 60_000,
    to: 100_000,
  });
});
