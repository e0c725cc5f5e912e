/* SPDX-License-Identifier: MIT */
import { expect, test } from 'vitest';
import type { Job, PartitionStatus } from '../../src/api/types.ts';
import { copyOf, isMovedBy, progressOf } from '../../src/lib/cluster/jobs.ts';

const job = { kind: 'remove', node: 'a', created_at: 0, progress: { total: 4, left: 3 } } as Job;
const moving = {
  leader: 'a',
  replicas: ['a', 'b'],
  adding: ['b'],
  replica_status: [
    { node: 'a', bytes: 1000 },
    { node: 'b', bytes: 600 },
  ],
} as PartitionStatus;

test('a replica that is partly copied counts towards the time left', () => {
  expect(copyOf(moving)).toEqual({ done: 600, total: 1000 });
  expect(progressOf(job, [copyOf(moving)], 40_000)).toEqual({ share: 0.4, leftMs: 60_000 });
  expect(progressOf({ ...job, progress: { total: 4, left: 4 } }, [], 40_000)).toEqual({ share: 0 });
});

test('a job counts only its own moves', () => {
  const move = { kind: 'reassign', table: 't', partition: 0 } as Job;

  expect(
    [job, { ...job, node: 'c' }, move, { ...move, partition: 1 }].map((j) =>
      isMovedBy(j, 't', 0, moving),
    ),
  ).toEqual([true, false, true, false]);
});
