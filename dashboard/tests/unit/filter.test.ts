/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import { testsExistence } from '../../src/lib/items/filter.ts';

test.each([
  '@.spam',
  ' ( @.spam ) ',
  '@["a == b"]',
  '@.age > 3 && @.spam',
  '@.a == "x" || (@.b == 1 && @.spam)',
  '@.lines[?@.spam]',
  '@.lines[?@.n > 1].spam',
  '@.tags[0]',
])('%s passes a member that is false', (filter) => {
  expect(testsExistence(filter)).toBe(true);
});

test.each([
  '',
  '@.spam == true',
  '@.spam != false',
  '!@.keep',
  '!(!@.spam)',
  '@.a == "x && @.b"',
  '@.tags[?@ == "paper"]',
  '@.lines[?@.n > 9 && !@.kept]',
])('%s does not', (filter) => {
  expect(testsExistence(filter)).toBe(false);
});
