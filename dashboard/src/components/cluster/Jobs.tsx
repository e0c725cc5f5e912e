/* SPDX-License-Identifier: MIT */
import { callJson } from '../../api/http.ts';
import type { Job } from '../../api/types.ts';
import { may } from '../../lib/access.ts';
import { count, many } from '../../lib/format.ts';
import { Act } from '../Act.tsx';

const UNITS: Record<string, string> = {
  drain: 'leadership',
  replicate: 'partition',
  balance: 'partition',
};

export function JobProgress({ job }: { job: Job }) {
  const { total, left } = job.progress;
  const unit = UNITS[job.kind] ?? 'replica';

  return (
    <>
      {total === 0
        ? `There was no ${unit} to move`
        : `${count(total - left)} of ${many(total, unit)} moved`}
      {job.state === 'running' && (
        <div class="progress">
          <i style={{ width: `${total ? ((total - left) / total) * 100 : 0}%` }} />
        </div>
      )}
    </>
  );
}

export function CancelJob({ job }: { job: Job }) {
  return job.state === 'running' && may('operator') ? (
    <Act onAct={() => callJson('POST', `/v1/jobs/${job.id}/cancel`)}>Cancel</Act>
  ) : null;
}
