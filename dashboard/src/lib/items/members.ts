/* SPDX-License-Identifier: MIT
 *
 * The members of an index. A path that begins with $ lists them, separated by commas. Any other
 * index has one member. The server checks the syntax. */
import type { Index } from '../../api/types.ts';

export interface Member {
  path: string;
  type: string;
}

const QUOTED = String.raw`'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"`; // such a name may contain commas
const MEMBER = new RegExp(`(?:${QUOTED}|[^,])+`, 'g');
const STEP = new RegExp(String.raw`\.([^.[]+)|\[\s*(${QUOTED}|[^\]\s]+)\s*\]`, 'g');

export function membersOf({ path = '', type }: Pick<Index, 'path' | 'type'>): Member[] {
  const paths = path.startsWith('$') ? path.match(MEMBER)! : [path];
  const types = type.split(',');

  return paths.map((one, i) => ({ path: one.trim(), type: types[i] ?? 'string' }));
}

export const isCompound = (index: Index) => membersOf(index).length > 1;

/* Whether the first member of an index is the value at this JSON pointer. */
export function beginsWith(index: Index, pointer: string): boolean {
  const { path } = membersOf(index)[0]!;

  if (!path.startsWith('$')) {
    return path !== '' && path === pointer;
  }
  const steps = [...path.matchAll(STEP)].map((step) => (step[1] ?? step[2])!);
  const names = pointer
    .split('/')
    .slice(1)
    .map((name) => name.replaceAll('~1', '/').replaceAll('~0', '~'));

  return (
    steps.length === names.length &&
    steps.every((step, i) => step === '*' || step.replace(/^['"](.*).$/, '$1') === names[i])
  );
}
