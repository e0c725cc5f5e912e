/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import type { ClusterMap, Node } from '../../src/api/types.ts';
import {
  loadsOf,
  partitionsOf,
  partitionsText,
  secondChoices,
  standing,
} from '../../src/lib/cluster/map.ts';

const partition = (n: number, leader: string | null, isr: string[]) => ({
  table: 1,
  partition: n,
  leader,
  leader_epoch: 1,
  partition_epoch: 1,
  replicas: ['a', 'b', 'c'],
  isr,
  elr: [],
  adding: [],
  removing: [],
});
const map = {
  tables: [{ id: 1, name: 'orders', min_in_sync_replicas: 2 }],
  partitions: [
    partition(10, 'a', ['a', 'b', 'c']),
    partition(2, 'b', ['a', 'b', 'c']),
    partition(3, 'a', ['a', 'b']),
    partition(4, null, []),
    partition(5, 'a', ['a']),
  ],
} as unknown as ClusterMap;

test('partitions in trouble come first, the others in the order of their numbers', () => {
  expect(partitionsOf(map).map((p) => [p.name, p.severity])).toEqual([
    ['orders/4', 'bad'],
    ['orders/5', 'bad'],
    ['orders/3', 'warn'],
    ['orders/2', 'info'],
    ['orders/10', 'info'],
  ]);
});

test('each replica of a server leads, follows, or is out of sync', () => {
  const loads = loadsOf(partitionsOf(map));

  expect(loads.get('a')).toMatchObject({ leads: 3, follows: 1, out: 1 });
  expect(loads.get('c')).toMatchObject({ leads: 0, follows: 2, out: 3 });
});

test('a preferred leader can be elected only while it is active and in sync', () => {
  const list = partitionsOf({
    ...map,
    partitions: [partition(0, 'b', ['a', 'b']), partition(1, 'b', ['b', 'c'])],
  } as ClusterMap);
  const ready = (state: Node['state']) =>
    secondChoices(list, [{ id: 'a', state } as Node]).ready.map((p) => p.name);

  expect(secondChoices(list, []).second).toHaveLength(2);
  expect(ready('active')).toEqual(['orders/0']);
  expect(ready('draining')).toEqual([]);
});

test('a leader zone makes its first replica in sync the preferred one', () => {
  const nodes = ['a', 'b', 'c'].map((id) => ({ id, rack: `zone-${id}`, state: 'active' }) as Node);
  const preferred = (own: string, isr: string[]) =>
    partitionsOf({
      ...map,
      nodes,
      settings: { leader_zone: 'zone-b' },
      tables: [{ ...map.tables[0]!, leader_zone: own }],
      partitions: [partition(0, 'a', isr)],
    })[0]!.preferred;

  expect(preferred('', ['a', 'b', 'c'])).toBe('b');
  expect(preferred('zone-c', ['a', 'b', 'c'])).toBe('c');
  expect(preferred('', ['a', 'c'])).toBe('a');
});

test('a server that is down is worse than one that is low on memory', () => {
  const node = { id: 'a', state: 'active', memory_bytes: 90, memory_limit_bytes: 100 } as Node;

  expect(standing(node, undefined).text).toBe('Low on memory');
  expect(standing({ ...node, state: 'fenced', heard_ms_ago: 5000 }, undefined)).toEqual({
    severity: 'warn',
    text: 'Down for 5 s',
  });
  expect(standing({ ...node, memory_bytes: 10 }, { leads: 1, follows: 0, out: 2 }).text).toBe(
    '2 replicas not in sync',
  );
});

test('partitions in trouble are counted once, by the worst of it', () => {
  const list = partitionsOf(map);

  expect(partitionsText(list)).toBe(
    '5 partitions with 3 replicas each. 1 has no leader, 1 refuses writes, 1 is under-replicated.',
  );
  expect(partitionsText(list.slice(3))).toBe('2 partitions with 3 replicas each, all in sync.');
});
