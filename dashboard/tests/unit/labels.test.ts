/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import { placeLabels } from '../../src/lib/charts/labels.ts';

/* Each character is 5 pixels wide, and each shape 10. */
const place = (shapes: number[], names: string[]) =>
  placeLabels(shapes, 10, names, (text) => text.length * 5, 300);

test('a label is to the right of its shape, at the edge above it', () => {
  expect(place([100], ['a down'])).toEqual([{ text: 'a down', x: 114, isAbove: false }]);
  expect(place([290], ['a down'])).toEqual([{ text: 'a down', x: 270, isAbove: true }]);
});

test('shapes that touch share the label of the newest outage', () => {
  expect(place([290, 282, 100], ['b down', 'a down', 'c down']).map((l) => l?.text)).toEqual([
    'b down, 1 earlier',
    undefined,
    'c down',
  ]);
});

test('a label that would meet the next shape is above its own, or left out', () => {
  expect(place([290, 240], ['b', 'a'])[1]?.isAbove).toBe(false);
  expect(place([290, 240], ['b', 'a is down for long'])[1]?.isAbove).toBe(true);
  expect(place([290, 240], ['b is down for long', 'a is down for long'])[1]).toBeNull();
});

test('without shapes there are no labels', () => {
  expect(place([], [])).toEqual([]);
});
