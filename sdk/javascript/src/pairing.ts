// SPDX-License-Identifier: MIT
// Finds the stored element from which a schema has made each element of an
// array. The schema may have sorted, dropped or changed some. See "Updates" in
// sdk/client/protocol.md.

import type { Part } from './merge.js';

/** The scalars of an element, by their paths. */
type Leaves = Map<string, string>;

const TIME = /^"\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)"$/;

/** Returns the stored element for each one of the base for which it is certain. */
export function pair(stored: Part[], base: Part[]): Map<Part, Part> {
  const olds = stored.map((part) => new Map(leavesOf(part, '')));
  const reads = base.map((part) => new Map(leavesOf(part, '')));
  const paths = new Set(reads.flatMap((read) => [...read.keys()]));
  const fits = (old: Leaves, at: number) =>
    [...old].every(
      ([path, leaf]) => !paths.has(path) || reads[at]!.get(path) === leaf,
    );
  if (olds.length === reads.length && olds.every(fits))
    return new Map(base.map((part, at) => [part, stored[at]!]));

  // Only the members that the schema has left as they were identify an element.
  const supply = groupBy(
    olds.flatMap((old) => [...old]),
    String,
  );
  for (const leaf of reads.flatMap((read) => [...read])) {
    if (!supply.get(String(leaf))?.pop()) paths.delete(leaf[0]);
  }
  const keyOf = (leaves: Leaves) =>
    [...leaves]
      .filter(([path]) => paths.has(path))
      .sort()
      .join();
  const sources = groupBy(stored, (_, at) => keyOf(olds[at]!));
  const pairs = new Map<Part, Part>();
  for (const [key, alike] of groupBy(base, (_, at) => keyOf(reads[at]!))) {
    const found = sources.get(key) ?? [];
    if (found.length < alike.length) continue;
    if (found.some(({ json }) => json !== found[0]!.json)) continue;
    alike.forEach((part, at) => pairs.set(part, found[at]!));
  }
  return pairs;
}

/** Numbers and times have one form, whoever has written them. */
function* leavesOf(
  { json, parts }: Part,
  path: string,
): Generator<[string, string]> {
  for (const [name, part] of parts)
    yield* leavesOf(part, path + JSON.stringify(name));
  if (/^[-\d]/.test(json)) yield [path, String(Number(json))];
  else if (TIME.test(json)) yield [path, `at ${Date.parse(json.slice(1, -1))}`];
  else if (/^["tf]/.test(json)) yield [path, json];
}

export function groupBy<T>(
  all: T[],
  keyOf: (one: T, at: number) => string,
): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  all.forEach((one, at) => {
    const key = keyOf(one, at);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key)!.push(one);
  });
  return groups;
}
