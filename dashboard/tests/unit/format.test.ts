/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import {
  bytes,
  exactBytes,
  latency,
  listed,
  many,
  parseSize,
  short,
  span,
} from '../../src/lib/format.ts';
import { compact, faultOf, parseJson, placeOf, pretty, preview } from '../../src/lib/items/json.ts';
import { behind, nearest, sizeTicks, ticks, timeTicks } from '../../src/lib/charts/scale.ts';
import { inLabels } from '../../src/lib/terms.ts';

test('lists read like sentences', () => {
  expect(listed([])).toBe('');
  expect(listed(['a', 'b'])).toBe('a and b');
  expect(listed(['a', 'b', 'c'])).toBe('a, b and c');
});

test('numbers and sizes', () => {
  expect(many(1, 'partition')).toBe('1 partition');
  expect(many(1234, 'partition')).toBe('1,234 partitions');
  expect([short(0), short(60_000), short(2_500_000)]).toEqual(['0', '60 k', '2.5 M']);
  expect([bytes(100), bytes(1536), bytes(7.04 * 1024 ** 3)]).toEqual([
    '100 B',
    '1.5 KiB',
    '7.0 GiB',
  ]);
  expect([0.05, 3.871, 25, 235.5, 1240, 12_000].map(latency)).toEqual([
    '0.05 ms',
    '3.87 ms',
    '25 ms',
    '236 ms',
    '1.24 s',
    '12 s',
  ]);
});

test('a form gives back the size it was given', () => {
  const sizes = [0, 100, 1500, 1024, 1024 ** 2, 150 * 1024 ** 2 + 1, 2 * 1024 ** 4];

  expect(sizes.map((n) => parseSize(exactBytes(n)))).toEqual(sizes);
  expect(exactBytes(1024 ** 2)).toBe('1 MiB');
});

test('spans name their two largest units', () => {
  const minute = 60_000;

  expect([51_900, 6 * minute, 135 * minute, 120 * minute, 72 * 60 * minute].map(span)).toEqual([
    '51 s',
    '6 min',
    '2 h 15 min',
    '2 h',
    '3 days',
  ]);
  expect(span(-5)).toBe('0 s');
});

test('sizes as people type them', () => {
  expect(['1,000,000', '4 KiB', '1M', '1.5k'].map(parseSize)).toEqual([
    1_000_000, 4096, 1_000_000, 1500,
  ]);
  expect(['', 'many', '-1', '4 kb', '4 constructor', '1,5 GiB'].map(parseSize)).toEqual([
    null,
    null,
    null,
    null,
    null,
    null,
  ]);
});

test('lag has one axis from nothing to ten million', () => {
  expect([0, 500, 1000, 10_000, 1e7, 1e9].map(behind)).toEqual([0, 0.1, 0.2, 0.4, 1, 1]);
});

test('ticks are round and reach the highest value', () => {
  expect(ticks(55_000)).toEqual([20_000, 40_000, 60_000]);
  expect(ticks(11.2)).toEqual([4, 8, 12]);
  expect(sizeTicks(115 * 1024 ** 2).map(bytes)).toEqual(['40 MiB', '80 MiB', '120 MiB']);
  for (const max of [0.01, 1, 3, 7.7, 999, 123_456]) {
    expect(ticks(max).at(-1)).toBeGreaterThanOrEqual(max * 0.999);
  }
});

test('times on an axis are round, and the one next to the pointer is found', () => {
  const noon = new Date(2026, 6, 1, 12).getTime() / 1000;

  expect(timeTicks([noon - 700, noon + 900], 250)).toEqual(
    [-600, -300, 0, 300, 600, 900].map((s) => noon + s),
  );
  expect(timeTicks([noon - 100_000, noon], 40_000)).toEqual(
    [noon - 86_400 - 43_200, noon - 43_200].slice(1),
  );
  expect(timeTicks([0, 47], 11, true)).toEqual([0, 15, 30, 45]);
  expect(timeTicks([], 1)).toHaveLength(1);
  expect([nearest([1, 2, 9], 6), nearest([1, 2, 9], -1), nearest([], 1)]).toEqual([2, 0, null]);
});

test('editing does not change what JavaScript cannot hold', () => {
  const large = '{"n":9007199254740993}';

  expect(pretty(large)).toBe(large);
  expect(compact(pretty('{"a":[1,2]}'))).toBe('{"a":[1,2]}');
  expect(compact('{\n  "a \\" b": 1.0, "2": 3\n}')).toBe('{"a \\" b":1.0,"2":3}');
  expect(compact('{ no JSON }')).toBe('{ no JSON }');
  expect(parseJson('nonsense')).toBeUndefined();
  expect(preview('{"a":"b","c":1}')).toBe('a: b, c: 1');
  expect(preview('{"a":{"b":[1]}}')).toBe('a: {b: [1]}');
  expect(preview('{"a":"https://b.c/d, e","f":1}')).toBe('a: https://b.c/d, e, f: 1');
});

test('a large value has few lines in a form, and comes back as it was', () => {
  const text = JSON.stringify({
    empty: {},
    list: Array.from({ length: 9000 }, (_, id) => ({ id, tags: ['a'] })),
  });

  const rows = JSON.stringify((JSON.parse(text) as { list: object[] }).list);

  expect([text, rows].map((t) => pretty(t).split('\n').length)).toEqual([9005, 9002]);
  expect([text, rows].map((t) => compact(pretty(t)))).toEqual([text, rows]);
});

test('what the API refuses is told with the labels of the form', () => {
  expect(inLabels("'min_in_sync_replicas' (3) must not be above 'replication_factor' (2)")).toBe(
    '“Replicas that must be in sync for writes” (3) must not be above “Replicas” (2)',
  );
  expect(inLabels("ttl must be a duration such as '30s', or none")).toBe(
    "“Expires after” must be a duration such as '30s', or none",
  );
  expect(inLabels("'session_timeout' must be above all keys")).toBe(
    "'session_timeout' must be above all keys",
  );
});

test('a typing error in JSON has a place', () => {
  const text = '{"a": 1,\n "b" 2}';

  expect(faultOf('{"a":1}')).toBeNull();
  expect(placeOf(text, faultOf(text)!)).toBe('line 2, column 6');
  expect(faultOf('[1')).toBe(2);
});
