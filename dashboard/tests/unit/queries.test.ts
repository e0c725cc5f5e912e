/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import { listPath } from '../../src/api/items.ts';
import { beginsWith, membersOf } from '../../src/lib/items/members.ts';
import { criteriaOf } from '../../src/lib/items/question.ts';

test('commas separate the members of an index, except in quotes and pointers', () => {
  expect(membersOf({ path: `$['a,\\'b'], $.c[*],$["d,"]`, type: 'string,number' })).toEqual([
    { path: `$['a,\\'b']`, type: 'string' },
    { path: '$.c[*]', type: 'number' },
    { path: '$["d,"]', type: 'string' },
  ]);
  expect(membersOf({ path: '/a,b', type: 'number' })).toEqual([{ path: '/a,b', type: 'number' }]);
  expect(membersOf({ type: 'string' })).toHaveLength(1);
});

test.each([
  ['$.a.b,$.c', '/a/b', true],
  ['$.a.b,$.c', '/c', false],
  ['$.lines[*].sku', '/lines/3/sku', true],
  [`$['a/b'][0]`, '/a~1b/0', true],
  ['$.a', '/a/b', false],
  ['/lines/*', '/lines/0', false],
  ['/a', '/a', true],
])('the index %s and the value at %s', (path, pointer, covered) => {
  expect(beginsWith({ name: 'i', type: 'string', path }, pointer)).toBe(covered);
});

test('an address becomes the parameters of a list or a query', () => {
  expect(
    listPath('t', { by: 'i', eq: 'a', eq2: 'b', prefix: 'c', where: 'w', order: 'desc' }),
  ).toBe('/v1/tables/t/indexes/i/items?limit=50&order=desc&eq=a&eq=b&prefix=c&where=w');
  expect(criteriaOf({ by: 'i', eq: 'a', eq3: 'c' })).toEqual(['eq=a']);
  expect(criteriaOf({ eq: 'a', from: 'b', select: 's', where: 'w' })).toEqual(['where=w']);
});
