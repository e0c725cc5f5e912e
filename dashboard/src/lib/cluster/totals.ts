/* SPDX-License-Identifier: MIT
 *
 * The size of a table and its request rates, from what its servers report. */
import type { PartitionStatus, Usage } from '../../api/types.ts';
import { building } from '../items/indexes.ts';

export type Counters = Map<string, number>; // one counter for each replica or partition

export interface Totals {
  building: Map<string, number>; // progress of the indexes that are being built, by name
  leftOut: Map<string, number>; // items with a value that an index cannot hold, by its name
  whole: boolean; // every leader has reported its size
  items: number;
  memory: number;
  reads: Counters; // of each replica, since its server started
  records: Counters; // ever written, of each partition
}

/* Sizes are those of the leaders, so that each item counts once. Reads are those of all replicas.
 */
export function totals(partitions: PartitionStatus[]): Totals {
  const sums: Totals = {
    building: building(partitions),
    leftOut: new Map(),
    whole: partitions.every((p) =>
      p.replica_status.some((r) => r.node === p.leader && r.items !== undefined),
    ),
    items: 0,
    memory: 0,
    reads: new Map(),
    records: new Map(),
  };

  for (const p of partitions) {
    for (const r of p.replica_status) {
      if (r.reads !== undefined) {
        sums.reads.set(`${p.id} ${r.node}`, r.reads);
      }
      if (r.node === p.leader) {
        sums.items += r.items ?? 0;
        sums.memory += r.memory_bytes ?? 0;
        for (const { index, items } of r.left_out ?? []) {
          sums.leftOut.set(index, (sums.leftOut.get(index) ?? 0) + items);
        }
        if (r.leo !== undefined) {
          sums.records.set(`${p.id}`, r.leo);
        }
      }
    }
  }
  return sums;
}

/* The increase per second; null if no counter was reported twice. A counter that is new, or was
 * reset by a restart, is included from its next report. */
export function rate(before: Counters, after: Counters, milliseconds: number): number | null {
  let grown: number | null = null;

  for (const [who, n] of after) {
    const last = before.get(who);

    if (last !== undefined && n >= last) {
      grown = (grown ?? 0) + n - last;
    }
  }
  return grown === null ? null : (grown * 1000) / milliseconds;
}

export type Rates = Omit<Usage, 'node' | 'operations' | 'operation_errors'>;

const withCommands = (u: Usage): Rates => ({
  ...u,
  requests: u.operations,
  errors: u.operation_errors,
});

/* The usage of a table per second, over all servers; null until one of them has reported twice. */
export function usageRates(before: Usage[], after: Usage[], milliseconds: number): Rates | null {
  const of = (what: keyof Rates) => {
    const counters = (list: Usage[]) => new Map(list.map((u) => [u.node, withCommands(u)[what]]));

    return rate(counters(before), counters(after), milliseconds);
  };
  const requests = of('requests');

  return requests === null
    ? null
    : {
        requests,
        errors: of('errors') ?? 0,
        received_bytes: of('received_bytes') ?? 0,
        sent_bytes: of('sent_bytes') ?? 0,
        hits: of('hits') ?? 0,
        misses: of('misses') ?? 0,
        evictions: of('evictions') ?? 0,
      };
}
