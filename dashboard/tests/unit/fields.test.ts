/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import { apiDuration } from '../../src/lib/fields.ts';
import { parseDuration, parseZoned, span, zoned } from '../../src/lib/format.ts';
import { indexesEdited } from '../../src/lib/items/indexes.ts';

test('a field takes each duration as a page shows it', () => {
  for (const ms of [30_000, 300_000, 8_100_000, 7 * 86_400_000]) {
    expect(parseDuration(span(ms))).toBe(ms);
  }
  expect(['', '5', 'h', '5 months', '1h x'].map(parseDuration)).toEqual(Array(5).fill(null));
  expect(['2h', '2 h 15 min', '0.5 s', 'never', 'soon', ''].map(apiDuration)).toEqual([
    '2h',
    '8100s',
    '500ms',
    'none',
    'soon',
    '',
  ]);
});

test('a time with its zone is read back as it is shown', () => {
  const at = Date.UTC(2026, 2, 2, 14, 2, 10);

  expect([zoned(at), '2026-03-02T14:02:10Z', '2026-03-02 19:32:10 +05:30'].map(parseZoned)).toEqual(
    [at, at, at],
  );
  expect(['', 'yesterday', '2026-13-02 10:00'].map(parseZoned)).toEqual([null, null, null]);
});

test('an edit of indexes keeps those that others have added or changed', () => {
  const index = (name: string, path = `$.${name}`) => ({ name, type: 'string', path });
  const { list, touched } = indexesEdited(
    [index('a'), index('b'), index('c')],
    [index('a', '$.z'), index('c')],
    [index('a'), index('b'), index('c', '$.y'), index('d')],
  );

  expect(list).toEqual([index('c', '$.y'), index('d'), index('a', '$.z')]);
  expect(touched).toEqual({ 'The index a': '$.a string', 'The index b': '$.b string' });
});
