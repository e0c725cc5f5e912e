/* SPDX-License-Identifier: MIT
 *
 * How far a job has come. The cluster counts only whole replicas, so the bytes of those that are
 * being copied come from their servers. */
import type { Job, PartitionState, PartitionStatus } from '../../api/types.ts';

export interface Copy {
  done: number; // bytes
  total: number;
}

/* Whether a partition gets a new replica because of this job. */
export const isMovedBy = (job: Job, table: string, id: number, p: PartitionState) =>
  job.kind !== 'drain' &&
  p.adding.length > 0 &&
  (job.table ?? table) === table &&
  (job.partition ?? id) === id &&
  (!job.node || p.replicas.includes(job.node));

export function copyOf({ leader, adding, replica_status }: PartitionStatus): Copy {
  const bytesOn = (id: string | null) => replica_status.find((r) => r.node === id)?.bytes ?? 0;
  const size = bytesOn(leader);

  return {
    done: adding.reduce((sum, id) => sum + Math.min(size, bytesOn(id)), 0),
    total: size * adding.length,
  };
}

/* The share of the job that is done, and the time that the rest takes at that speed. */
export function progressOf(
  job: Job,
  copies: Copy[],
  now: number,
): { share: number; leftMs?: number } {
  const { total, left } = job.progress;
  const partly = copies.reduce((sum, c) => sum + (c.total ? c.done / c.total : 0), 0);
  const share = total ? Math.min(1, (total - left + partly) / total) : 0;
  const leftMs = share > 0 ? ((now - job.created_at) * (1 - share)) / share : 0;

  return leftMs >= 1000 ? { share, leftMs } : { share };
}
