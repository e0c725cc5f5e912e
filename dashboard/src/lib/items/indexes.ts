/* SPDX-License-Identifier: MIT */
import type { Index, PartitionStatus, Table } from '../../api/types.ts';
import type { Facts } from '../asSeen.ts';

/* Whether the keys of the table are ordered, so that they can be listed and found by prefix. */
export const isSorted = (table: Table) => table.index !== 'hash';

/* An index in the form that the API accepts, without what the server added. */
export const plain = (x: Index) => ({
  name: x.name,
  type: x.type,
  ...(x.path ? { path: x.path } : {}),
  ...(x.unique ? { unique: x.unique } : {}),
});

/* What follows the description of an index if it is unique. */
export const uniqueness = (x: Index) =>
  x.unique ? { table: ', unique', partition_key: ', unique in each partition key' }[x.unique] : '';

/* The definitions by the labels of the indexes, to compare them. */
export const indexFacts = (list: Index[]): Facts =>
  Object.fromEntries(
    list.map((x) => [indexLabel(x), `${x.path ?? ''} ${x.type}${uniqueness(x)}`.trim()]),
  );

const indexLabel = (x: Index) => `The index ${x.name}`;

/* Applies what the user has done to the list `seen` to the present list. Returns the result, and
 * what the user saw of the indexes that they have added, changed or removed. */
export function indexesEdited(seen: Index[], edited: Index[], present: Index[]) {
  const [before, after] = [indexFacts(seen), indexFacts(edited)];
  const isTouched = (x: Index) => before[indexLabel(x)] !== after[indexLabel(x)];
  const labels = [...seen, ...edited].filter(isTouched).map(indexLabel);

  return {
    list: [...present.filter((x) => !isTouched(x)), ...edited.filter(isTouched)],
    touched: Object.fromEntries(labels.map((label) => [label, before[label] ?? ''])),
  };
}

/* For PATCH. An index can change under its name only if the whole list is given. */
export function indexChanges(before: Index[], after: Index[]) {
  const same = (a: Index, b: Index) =>
    a.name === b.name &&
    a.type === b.type &&
    (a.path ?? '') === (b.path ?? '') &&
    a.unique === b.unique;
  const added = after.filter((a) => !before.some((b) => same(a, b))).map(plain);
  const dropped = before.filter((b) => !after.some((a) => same(a, b))).map((b) => b.name);

  if (added.some((a) => dropped.includes(a.name))) {
    return { indexes: after.map(plain) };
  }
  return {
    ...(added.length > 0 ? { add_indexes: added } : {}),
    ...(dropped.length > 0 ? { drop_indexes: dropped } : {}),
  };
}

/* Indexes that are still being built, by name, and their progress from 0 to 1. */
export function building(partitions: PartitionStatus[]): Map<string, number> {
  const leaders = partitions.flatMap((p) => p.replica_status.filter((r) => r.node === p.leader));
  const items = leaders.reduce((n, r) => n + (r.items ?? 0), 0);
  const left = new Map<string, number>();

  for (const r of leaders) {
    for (const { index, done } of r.building ?? []) {
      left.set(index, (left.get(index) ?? 0) + (r.items ?? 0) - done);
    }
  }
  return new Map([...left].map(([index, n]) => [index, items === 0 ? 0 : 1 - n / items]));
}
