/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import type { Event, Severity } from '../../src/api/types.ts';
import { storiesOf, toldOf } from '../../src/lib/cluster/events.ts';

const event = (id: number, subject: string, text = 'was created', severity: Severity = 'info') => ({
  id,
  at: id * 1000,
  subject,
  severity,
  text,
});

test('events come newest first, without the tables that load tests make', () => {
  const events = [
    event(1, 'orders'),
    event(20, 'load-test-0a1b2c3d'),
    event(140, 'load-test-results'),
  ];

  expect(storiesOf(events).map((e) => e.id)).toEqual([140, 1]);
});

test('what outages tell is not repeated as events', () => {
  const events = [
    event(1, 'storage-2', 'was stopped'),
    event(2, 'storage-2', 'is back'),
    event(3, 'storage-2', 'has stopped sending heartbeats', 'warn'),
    event(3, 'orders', 'has new leaders for 1 partition'),
    event(4, 'orders', 'has no leader for 1 of 2 partitions', 'bad'),
    event(5, 'orders', 'has a leader for every partition again'),
    event(6, 'orders', 'has 1 partition led by a replica that may lack writes', 'bad'),
  ];

  expect(storiesOf(events).map((e) => e.id)).toEqual([6, 1]);
});

test('a thousand tables, created one after another, leave room for what happened before', () => {
  const events = [
    event(1, 'storage-2', 'joined the cluster'),
    ...Array.from({ length: 1000 }, (_, i) => event(2 + i, `table-${i}`)),
  ];

  expect(storiesOf(events).map((e) => [e.subject, e.also.length])).toEqual([
    ['table-999', 999],
    ['storage-2', 0],
  ]);
});

test('several subjects are told in one sentence', () => {
  const told = (list: Event[]) => storiesOf(list).map((e) => toldOf(e).join(' '));

  expect(told([{ ...event(1, 'lease', 'was changed'), kind: 'setting' }])).toEqual([
    'Setting lease was changed',
  ]);
  expect(told([1, 2].map((id) => ({ ...event(id, `t${id}`), kind: 'table' })))).toEqual([
    'Tables t1 and t2 were created',
  ]);
  expect(told([event(1, 'a', 'joined the cluster'), event(2, 'b', 'joined the cluster')])).toEqual([
    'a and b joined the cluster',
  ]);
  expect(told(['a', 'b'].map((name, i) => event(i, name, 'had its replicas rebuilt')))).toEqual([
    'a and b had their replicas rebuilt',
  ]);
});

test('a setting and a table that change together stay apart', () => {
  const changed = (id: number, kind: string) => ({ ...event(id, `x${id}`, 'was changed'), kind });

  expect(storiesOf([changed(1, 'setting'), changed(2, 'table')]).map((s) => toldOf(s)[0])).toEqual([
    'Table x2',
    'Setting x1',
  ]);
});
