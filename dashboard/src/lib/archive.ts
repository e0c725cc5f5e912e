/* SPDX-License-Identifier: MIT
 *
 * What can be restored from an archive, under which name, and together with what. */
import type { Archive, ArchivedTable } from '../api/types.ts';
import { zoned } from './format.ts';

const NAME_MAX = 64;

export interface Restorable extends ArchivedTable {
  id: string; // several tables may have had one name
  isDeleted: boolean;
  until: number;
}

export function restorablesOf({ tables, deleted_tables: deleted = [] }: Archive): Restorable[] {
  const idOf = (t: ArchivedTable) =>
    deleted.some((other) => other.name === t.name && other.until! > t.until!)
      ? `${t.name} (deleted, until ${zoned(t.until!)})`
      : `${t.name} (deleted)`;

  return [
    ...tables.filter((t) => t.from).map((t) => ({ ...t, id: t.name, isDeleted: false })),
    ...deleted.map((t) => ({ ...t, id: idOf(t), isDeleted: true })),
  ] as Restorable[];
}

/* "orders_before", or else "orders_before2" and so on. */
export function copyName(name: string, taken: string[]): string {
  for (let n = 1; ; n++) {
    const suffix = `_before${n > 1 ? n : ''}`;
    const copy = name.slice(0, NAME_MAX - suffix.length) + suffix;

    if (!taken.includes(copy)) {
      return copy;
    }
  }
}

/* The other tables that transactions link with this one, also by way of a third. */
export function linkedWith({ tables }: Archive, name: string): string[] {
  const all = new Set([name]);

  for (const next of all) {
    tables.find((t) => t.name === next)?.shares_transactions_with?.forEach((n) => all.add(n));
  }
  return [...all].slice(1).sort();
}
