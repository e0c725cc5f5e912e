/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import { hexRows, nameOf, percent, readable, typed, unpercent } from '../../src/lib/items/keys.ts';
import { breaksOf, fromField, toField } from '../../src/lib/items/lines.ts';

const bytes = (...list: number[]) => Uint8Array.from(list);

test('every byte survives an address and back', () => {
  const all = Uint8Array.from({ length: 256 }, (_, i) => i);

  expect(unpercent(percent(all))).toEqual(all);
  expect(percent(all)).toMatch(/^[A-Za-z0-9._~%-]+$/);
});

test('what people read can be typed back, also when it looks like an escape', () => {
  for (const key of [
    'cart:eu:7',
    'C:\\x41',
    'a\\b',
    'héllo 🐘',
    'tab\there',
    '100 %41',
    '\ufeffid',
  ]) {
    const raw = new TextEncoder().encode(key);

    expect(typed(readable(raw)), key).toEqual(raw);
  }
  expect(readable(bytes(0xef, 0xbb, 0xbf, 0x41))).toBe('\\xef\\xbb\\xbfA');
  for (const raw of [bytes(0, 255, 1), bytes(0x5c, 0x78, 0x34, 0x31, 0xff)]) {
    expect(typed(readable(raw))).toEqual(raw);
  }
});

test('a key comes as text or as base64', () => {
  expect(nameOf('a/b', undefined)).toBe('a%2Fb');
  expect(nameOf(undefined, 'AP8B')).toBe('%00%FF%01');
});

test('bytes are shown in rows of sixteen, at most as many as asked', () => {
  expect(hexRows(bytes(0x41, 0), 9)[0]).toMatch(/^000000 {2}41 00 +A\.$/);
  expect(hexRows(new Uint8Array(100), 2)).toHaveLength(2);
});

test('line breaks survive a text field, and a new one is like the others', () => {
  for (const [text, added] of [
    ['a\nb␍', '\n'],
    ['\ufeffa\r\n\r\nb␍', '\r\n'],
    ['a\rb', '\r'],
    ['a\r\nb\nc\r\r\n', '\n'],
  ] as const) {
    const breaks = breaksOf(text)!;

    expect(toField(text, breaks)).not.toContain('\r');
    expect(fromField(`${toField(text, breaks)}\n`, breaks)).toBe(text + added);
  }
  expect(breaksOf('a\r\nb\n␍')).toBeNull();
});
