/* SPDX-License-Identifier: MIT
 *
 * The state of a table's partitions. Components that need the same table share one poll and an
 * index by partition number. */
import { usePoll, type Answer } from './poll.ts';
import type { PartitionStatus, Usage } from './types.ts';

const EVERY_MS = 5000; // not often, because the server asks every replica

export interface Partitions {
  partitions: PartitionStatus[];
  usage: Usage[];
}

const found = new WeakMap<Partitions, Map<number, PartitionStatus>>();

export function usePartitions(table: string | null): Answer<Partitions> {
  return usePoll<Partitions>(table && `/v1/tables/${table}/partitions`, EVERY_MS);
}

export function statusOf(answer: Partitions, id: number): PartitionStatus | undefined {
  let byId = found.get(answer);

  if (!byId) {
    byId = new Map(answer.partitions.map((p) => [p.id, p]));
    found.set(answer, byId);
  }
  return byId.get(id);
}
