/* SPDX-License-Identifier: MIT */
import { callJson } from '../../api/http.ts';
import type { Partitions } from '../../api/partitions.ts';
import { usePoll } from '../../api/poll.ts';
import type { ClusterMap, Job } from '../../api/types.ts';
import { mayForCluster } from '../../lib/access.ts';
import { copyOf, isMovedBy, progressOf, type Copy } from '../../lib/cluster/jobs.ts';
import { now } from '../../lib/connection.ts';
import { bytes, count, listed, many, span, stopped } from '../../lib/format.ts';
import { href } from '../../lib/route.ts';
import { Act } from '../Act.tsx';
import { StillLeads } from './StillLeads.tsx';

const countsPercent = (job: Job) => job.kind === 'split' || job.kind === 'restore';

const UNITS: Record<string, string> = {
  drain: 'leadership',
  replicate: 'partition',
  balance: 'partition',
};

const HOLDUPS = { lost: 'is down', disk_full: 'has a full disk', memory: 'lacks memory' };

async function loadCopies(job: Job): Promise<Copy[]> {
  const map = await callJson<ClusterMap>('GET', '/v1/metadata');
  const names = new Map(map.tables.map((t) => [t.id, t.name]));
  const moved = map.partitions.filter((p) => isMovedBy(job, names.get(p.table)!, p.partition, p));
  const copies = [...new Set(moved.map((p) => names.get(p.table)!))].map(async (table) => {
    const { partitions } = await callJson<Partitions>('GET', `/v1/tables/${table}/partitions`);

    return partitions.filter((p) => isMovedBy(job, table, p.id, p)).map(copyOf);
  });

  return (await Promise.all(copies)).flat();
}

function Running({ job }: { job: Job }) {
  const key = countsPercent(job) ? null : `copies of ${job.id}`;
  const copies = usePoll(key, 2000, () => loadCopies(job)).data ?? [];
  const { share, leftMs } = progressOf(job, copies, now.value);
  const sum = (what: keyof Copy) => copies.reduce((n, c) => n + c[what], 0);

  return (
    <>
      {sum('total') > 0 && `; now copying ${bytes(sum('done'))} of ${bytes(sum('total'))}`}
      {job.waits_for
        ? `; waiting for ${job.waits_for.node}, which ${HOLDUPS[job.waits_for.cause]}`
        : leftMs && `; about ${span(leftMs)} left`}
      <div class="progress">
        <i style={{ width: `${share * 100}%` }} />
      </div>
    </>
  );
}

export function JobName({ job }: { job: Job }) {
  if (job.kind === 'reassign') {
    const name = `${job.table}/${job.partition}`;

    return (
      <>
        Move{' '}
        {job.table ? (
          <a href={href('partitions', { find: name })}>{name}</a>
        ) : (
          `partition ${job.partition} of a deleted table`
        )}
        <small>to {listed(job.replicas ?? [])}</small>
      </>
    );
  }
  if (job.kind === 'replicate') {
    return <>Change the replicas of {job.table ?? 'a deleted table'}</>;
  }
  if (job.kind === 'split') {
    return (
      <>
        Split {job.table ?? 'a deleted table'} into {job.partitions} partitions
      </>
    );
  }
  if (job.kind === 'restore') {
    return <>Restore {job.table ?? 'a table'}</>;
  }
  if (job.kind === 'balance') {
    return <>Balance the servers</>;
  }
  return (
    <>
      {job.kind === 'remove'
        ? 'Remove'
        : job.kind === 'repair'
          ? 'Replace the replicas of'
          : 'Drain'}{' '}
      <a href={href('storage', { server: job.node })}>{job.node}</a>
    </>
  );
}

export function JobProgress({ job }: { job: Job }) {
  const { total, left } = job.progress;
  const unit = UNITS[job.kind] ?? 'replica';

  if (job.failure) {
    return <span class="bad">Failed: {stopped(job.failure)}</span>;
  }
  /* Earlier releases did not record how far a job had come, and a cancelled copy is deleted. */
  if (job.state !== 'running' && job.state !== 'done' && (left === 0 || countsPercent(job))) {
    return <>Ended before it was complete</>;
  }
  return (
    <>
      {countsPercent(job)
        ? `${total - left} % copied`
        : total === 0
          ? `There was no ${unit} to move`
          : `${count(total - left)} of ${many(total, unit)} moved`}
      {job.state === 'running' && <Running job={job} />}
      {job.kind === 'drain' && job.state === 'done' && <StillLeads id={job.node} />}
    </>
  );
}

export function CancelJob({ job }: { job: Job }) {
  return job.state === 'running' && mayForCluster('operator') ? (
    <Act onAct={() => callJson('POST', `/v1/jobs/${job.id}/cancel`)}>Cancel</Act>
  ) : null;
}
