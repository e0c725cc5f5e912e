/* SPDX-License-Identifier: MIT
 *
 * Sorts tables by a column: numbers in descending order, names in ascending order with those
 * that have problems first. */
import type { Figures } from '../api/tables.ts';
import type { Severity, Table } from '../api/types.ts';
import { RANK } from './cluster/map.ts';

export type Column = 'name' | 'replicas' | 'partitions' | 'items' | 'memory' | 'reads' | 'writes';

const VALUES: Record<
  Exclude<Column, 'name'>,
  (t: Table, f?: Figures) => number | null | undefined
> = {
  replicas: (t) => t.replication_factor,
  partitions: (t) => t.partitions,
  items: (_, f) => f?.sums.items,
  memory: (_, f) => f?.sums.memory,
  reads: (_, f) => f?.reads,
  writes: (_, f) => f?.writes,
};

export const needsFigures = (column: Column) =>
  !['name', 'replicas', 'partitions'].includes(column);

export function sorted(
  tables: Table[],
  column: Column,
  worst: Map<string, Severity>,
  figures?: Map<string, Figures>,
): Table[] {
  const rank = (t: Table) => RANK[worst.get(t.name) ?? 'info'];
  const byName = (a: Table, b: Table) => a.name.localeCompare(b.name, 'en', { numeric: true });

  if (column === 'name') {
    return [...tables].sort((a, b) => rank(a) - rank(b) || byName(a, b));
  }
  const value = new Map(
    tables.map((t) => [t, VALUES[column](t, figures?.get(t.name)) ?? -1] as const),
  );

  return [...tables].sort((a, b) => value.get(b)! - value.get(a)! || byName(a, b));
}
