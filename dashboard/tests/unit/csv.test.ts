/* SPDX-License-Identifier: MIT */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { Item } from '../../src/api/types.ts';
import { CSV_HEAD, csvLine, csvOf } from '../../src/lib/items/csv.ts';
import { parseExact, stringifyExact } from '../../src/lib/items/json.ts';

const sample = (name: string) =>
  readFileSync(new URL(`../../../tests/data/exports/${name}`, import.meta.url), 'utf8');

test('a field of CSV may hold commas, quotes and line ends', () => {
  expect(csvLine(['a', 'b,c', 'd"e', 'f\ng', 'h;=i'])).toBe('a,"b,c","d""e","f\ng","h;=i"\r\n');
});

test('no cell is a formula', () => {
  for (const text of ['=1+2', '+1', '-1', '@SUM(A1)', ' =1', '＝1', "'a"]) {
    expect(csvOf({ key: text, value: text, content_type: text, version: '1-1' })).toBe(
      `'${text},'${text},'${text},,1-1,,,,,,key value content_type\r\n`,
    );
  }
});

/* The tests of kvsctl import check that these two files contain the same items. */
test('items are written as kvsctl import reads them', () => {
  const lines = sample('items.ndjson').trimEnd().split('\n');
  const items = lines.map((line) => parseExact(line) as Item);

  expect(items.map(stringifyExact)).toEqual(lines);
  expect(CSV_HEAD + items.map(csvOf).join('')).toBe(sample('items.csv'));
});
