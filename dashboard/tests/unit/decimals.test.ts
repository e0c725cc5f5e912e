/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import { addDecimals } from '../../src/lib/items/decimals.ts';

test.each([
  ['0.1', '0.2', '0.3'],
  ['15', '0.10', '15.10'],
  ['-0.5', '0.25', '-0.25'],
  ['12345678901234567890', '1', '12345678901234567891'],
  ['1e3', '2.5E-2', '1000.025'],
  ['1.5e+2', '-150', '0'],
])('%s and %s make %s', (a, b, sum) => {
  expect(addDecimals(a, b)).toBe(sum);
});
