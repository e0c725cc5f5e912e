/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import type { PartitionStatus, ReplicaStatus, Usage } from '../../src/api/types.ts';
import { rate, totals, usageRates } from '../../src/lib/cluster/totals.ts';

const partition = (id: number, leader: string | null, replicas: Partial<ReplicaStatus>[]) =>
  ({ id, leader, replica_status: replicas }) as PartitionStatus;
const told = (reads: number, leo: number) => ({ reads, leo, items: 10, memory_bytes: 100 });

test('copies of items do not count, reads of every replica do', () => {
  const sums = totals([
    partition(0, 'a', [
      { node: 'a', ...told(5, 20) },
      { node: 'b', ...told(2, 19) },
    ]),
    partition(1, 'b', [{ node: 'a' }, { node: 'b', ...told(1, 7) }]),
    partition(2, null, [{ node: 'c' }]),
  ]);

  expect(sums).toMatchObject({ whole: false, items: 20, memory: 200 });
  expect([...sums.reads.values()]).toEqual([5, 2, 1]);
  expect([...sums.records.values()]).toEqual([20, 7]);
});

test('a sum is whole only if every leader told its part', () => {
  const here = partition(0, 'a', [{ node: 'a', ...told(5, 20) }]);
  const silent = partition(1, 'b', [{ node: 'a', ...told(5, 20) }, { node: 'b' }]);

  expect(totals([here]).whole).toBe(true);
  expect(totals([here, silent]).whole).toBe(false);
});

test('a server that goes, comes back or starts anew neither hides a rate nor makes one up', () => {
  const both = new Map([
    ['a', 1000],
    ['b', 50],
  ]);
  const one = new Map([['a', 1500]]);

  expect(rate(both, one, 5000)).toBe(100);
  expect(rate(one, new Map([...one, ['b', 9000]]), 5000)).toBe(0);
  expect(
    rate(
      both,
      new Map([
        ['a', 3],
        ['b', 60],
      ]),
      1000,
    ),
  ).toBe(10);
  expect(rate(new Map(), one, 5000)).toBeNull();
});

test('the usage of a table counts Redis commands', () => {
  const after = (n: number) =>
    [{ node: 'a', requests: n, errors: n, operations: 64 * n, operation_errors: 3 * n }] as Usage[];

  expect(usageRates(after(1), after(2), 1000)).toMatchObject({ requests: 64, errors: 3 });
});
