/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import { highest, sum, type Past } from '../../src/lib/charts/history.ts';
import { latencyAxis, ticks, shareAxis } from '../../src/lib/charts/scale.ts';
import { hitShare, tableLine } from '../../src/lib/charts/tables.ts';
import { scaleOf } from '../../src/lib/cluster/layout.ts';
import { perSecond } from '../../src/lib/format.ts';

test('an axis fits its data', () => {
  for (let max = 3; max < 1e7; max *= 1.1) {
    expect(max / ticks(max).at(-1)!).toBeGreaterThan(0.49);
  }
  expect(latencyAxis([0.4, 5.5]).marks).toEqual([2, 4, 6]);
  expect(latencyAxis([]).marks).toEqual([1, 2, 3]);

  const { marks, at } = latencyAxis([0.02, 3000]);

  expect(marks).toEqual([10_000, 100, 1]);
  expect([0, 10, 10_000].map(at)).toEqual([0, 0.5, 1]);
});

test('a rare event does not look like none', () => {
  expect([0, 0.02, 2.54, 2170.2].map(perSecond)).toEqual(['0/s', '< 0.1/s', '2.5/s', '2,170/s']);
});

test('only servers without a limit need a scale', () => {
  expect(scaleOf([{ bytes: 28, limit: 900 }])).toBe(0);
  expect(scaleOf([{ bytes: 28, limit: 0 }])).toBe(60);
});

test('a share ends at 100 %', () => {
  expect([[20], [91], [100.4]].map((v) => shareAxis(v).marks.at(-1))).toEqual([24, 100, 100]);
  expect(shareAxis([100.4]).at(100.4)).toBe(1);
});

test('a table has the sum of its servers, and a gap before it existed', () => {
  const memory = { 'kvs_table_memory_bytes{table="a"}': [null, 5, 5] };
  const busy = {
    ...memory,
    'kvs_table_seconds{table="a",kind="read"}:rate': [null, null, 8],
    'kvs_table_seconds{table="a",kind="read"}:p99': [null, null, 0.002],
    'kvs_table_hits_total{table="a"}:rate': [null, null, 6],
    'kvs_table_misses_total{table="a"}:rate': [null, null, 2],
  };
  const servers = new Map(Object.entries({ idle: memory, busy, down: null }));
  const past: Past = { from: 0, step: 1, count: 3, servers };

  expect(tableLine(past, 'a', 'memory', sum)).toEqual([null, 10, 10]);
  expect(tableLine(past, 'a', 'reads', sum)).toEqual([null, 0, 8]);
  expect(tableLine(past, 'a', 'read_p99', highest)).toEqual([null, null, 2]);
  expect(hitShare(past, 'a')).toEqual([null, null, 75]);
});
