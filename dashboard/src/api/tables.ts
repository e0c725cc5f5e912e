/* SPDX-License-Identifier: MIT
 *
 * The size of tables and their number of requests. Each component asks for the table it shows. All
 * tables are requested, four at a time, only while the list is sorted by one of these figures. */
import { bytes, count } from '../lib/format.ts';
import { rate, totals, usageRates, type Rates, type Totals } from '../lib/cluster/totals.ts';
import { callJson } from './http.ts';
import { usePartitions, type Partitions } from './partitions.ts';
import { usePoll, type Answer } from './poll.ts';
import type { Table, Usage } from './types.ts';

const EVERY_MS = 10_000;
const AT_ONCE = 4;

export interface Figures {
  sums: Totals;
  at: number;
  reads: number | null; // per second; null: not known yet
  writes: number | null;
  usage: Usage[];
  rates: Rates | null;
}

/* The previous figures of each table, from which rates are calculated. Single tables and all tables
 * are requested at different times, so their figures are kept apart. */
const ofOne = new Map<string, Figures>();
const ofAll = new Map<string, Figures>();

export function figuresOf(
  table: string,
  { partitions, usage }: Partitions,
  at: number,
  last = ofOne,
): Figures {
  const before = last.get(table);

  if (before?.at === at) {
    return before;
  }
  const sums = totals(partitions);
  const passed = at - (before?.at ?? at);
  const figures = {
    sums,
    at,
    reads: before ? rate(before.sums.reads, sums.reads, passed) : null,
    writes: before ? rate(before.sums.records, sums.records, passed) : null,
    usage,
    rates: usageRates(before?.usage ?? [], usage, passed),
  };

  last.set(table, figures);
  return figures;
}

/* "unknown": a partition has no leader. "…": the value is not known yet; a rate needs two
 * answers. */
export function figureText(
  f: Figures | undefined,
  what: 'items' | 'memory' | 'reads' | 'writes',
): string {
  if (f && !f.sums.whole) {
    return 'unknown';
  }
  const n = what === 'items' || what === 'memory' ? f?.sums[what] : f?.[what];

  return n === undefined || n === null ? '…' : what === 'memory' ? bytes(n) : count(n);
}

export function useFigures(table: string | null): Figures | undefined {
  const { data, at } = usePartitions(table);

  return table && data ? figuresOf(table, data, at) : undefined;
}

export async function loadAll(): Promise<Map<string, Figures>> {
  const { tables } = await callJson<{ tables: Table[] }>('GET', '/v1/tables');
  const names = tables.map((t) => t.name);
  const all = new Map<string, Figures>();

  const work = async () => {
    for (let name = names.pop(); name; name = names.pop()) {
      const path = `/v1/tables/${name}/partitions`;
      const answer = await callJson<Partitions>('GET', path).catch(() => null); // table may be gone

      if (answer) {
        all.set(name, figuresOf(name, answer, Date.now(), ofAll));
      }
    }
  };

  await Promise.all(Array.from({ length: AT_ONCE }, work));
  return all;
}

export const useAllFigures = (wanted: boolean): Answer<Map<string, Figures>> =>
  usePoll(wanted ? 'figures of all tables' : null, EVERY_MS, loadAll);

/* Asks the cluster now, since a polled list may be old. Returns null if there is no such table. */
export async function findTable(name: string): Promise<Table | null> {
  const { tables } = await callJson<{ tables: Table[] }>('GET', '/v1/tables');

  return tables.find((table) => table.name === name) ?? null;
}

/* A table that has the new name becomes `keepAs`; if that is empty, the name must be free. With the
 * id, a repeated request changes nothing. */
export const rename = (table: Pick<Table, 'id' | 'name'>, name: string, keepAs: string) =>
  callJson<Table>('POST', `/v1/tables/${table.name}/rename`, {
    json: { name, id: table.id, keep_as: keepAs || undefined },
  });
