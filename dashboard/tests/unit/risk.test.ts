/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import type { ClusterMap } from '../../src/api/types.ts';
import { riskText } from '../../src/lib/cluster/risk.ts';

interface Told {
  min: number; // replicas in sync that a write needs
  isr: string[][]; // of each partition
  copies?: number;
}

/* Servers s1 to s4, of which only `up` are up. full: those with a full disk. */
function risk(up: number, tables: Record<string, Told>, full: string[] = []): string {
  const list = Object.entries(tables);

  return riskText(
    {
      nodes: [1, 2, 3, 4].map((i) => ({ id: `s${i}`, state: i <= up ? 'active' : 'fenced' })),
      tables: list.map(([name, { min, isr }], id) => ({
        ...{ id, name, partitions: isr.length, min_in_sync_replicas: min },
      })),
      partitions: list.flatMap(([, { isr, copies = 3 }], table) =>
        isr.map((in_sync, partition) => ({
          ...{ table, partition, isr: in_sync, leader: in_sync[0] ?? null },
          replicas: ['s1', 's2', 's3', 's4'].slice(0, copies),
          adding: [],
        })),
      ),
    } as unknown as ClusterMap,
    { lost: 0, voters: 1 },
    full,
  );
}

test('the next failure stops writes that need all replicas that are left', () => {
  expect(risk(2, { orders: { min: 2, isr: [['s1', 's2']] } })).toBe(
    'If one more server fails, writes to table orders stop.',
  );
  expect(risk(3, { orders: { min: 2, isr: [['s1', 's2']] } })).toBe(
    'If s1 or s2 fails, writes to table orders stop.',
  );
  expect(
    risk(3, {
      orders: {
        min: 2,
        isr: [
          ['s1', 's2'],
          ['s2', 's3'],
        ],
      },
    }),
  ).toBe('If one more server fails, writes to table orders can stop.'); // which ones depends on the server
});

test('a server that must not fail is named', () => {
  expect(
    risk(2, {
      carts: { min: 1, isr: [['s1']], copies: 2 },
      orders: { min: 2, isr: [['s1', 's2']] },
    }),
  ).toBe(
    'If one more server fails, writes to table orders stop. If s1 fails, all requests to table carts stop.',
  );
});

test('a server with a full disk is missing for writes, not for reads', () => {
  const orders = { min: 2, isr: [['s2', 's1', 's3']] };

  expect(risk(4, { orders })).toBe('');
  expect(risk(4, { orders }, ['s1'])).toBe('If s2 or s3 fails, writes to table orders stop.');
  expect(risk(4, { orders: { min: 1, isr: [['s1']] } }, ['s1'])).toBe(
    'If s1 fails, reads of table orders stop.',
  );
});

test('the last replica in sync answers reads, too', () => {
  expect(
    risk(1, {
      carts: { min: 1, isr: [['s1']], copies: 2 },
      gone: { min: 1, isr: [[]] },
      orders: { min: 2, isr: [['s1']] },
    }),
  ).toBe('If one more server fails, reads of table orders and all requests to table carts stop.');
});

test('nothing is said when nothing would break, or nothing is missing', () => {
  expect(risk(3, { orders: { min: 1, isr: [['s1', 's2']] } })).toBe('');
  expect(risk(4, { orders: { min: 3, isr: [['s1', 's2', 's3']] } })).toBe('');
});

test('metadata servers need a majority', () => {
  const members = (n: number, lost: number) =>
    riskText(
      {
        nodes: [],
        tables: [],
        partitions: [],
      } as unknown as ClusterMap,
      { lost, voters: n },
      [],
    );
  const text = 'If one more voter fails, there can be no failover.';

  expect([members(3, 0), members(3, 1), members(5, 1), members(5, 2)]).toEqual([
    '',
    text,
    '',
    text,
  ]);
});
