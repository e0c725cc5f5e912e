/* SPDX-License-Identifier: MIT */
import { usePoll } from '../../api/poll.ts';
import type { Job } from '../../api/types.ts';
import { many } from '../../lib/format.ts';
import { CancelJob, JobName, JobProgress } from '../cluster/Jobs.tsx';

const SHOWN = 3;
const FAILED_MS = 10 * 60_000;

/* The jobs that are running, or have just failed. */
export function Activity() {
  const jobs = usePoll<{ jobs: Job[] }>('/v1/jobs').data?.jobs ?? [];
  const current = jobs.filter(
    (j) => j.state === 'running' || (j.failure && (j.finished_at ?? 0) > Date.now() - FAILED_MS),
  );

  return (
    <ul class="activity" aria-label="Jobs">
      {current.slice(0, SHOWN).map((job) => (
        <li key={job.id}>
          <b>
            <JobName job={job} />
          </b>
          <div class="quiet">
            <JobProgress job={job} />
          </div>
          <CancelJob job={job} />
        </li>
      ))}
      {current.length > SHOWN && (
        <li>
          <a href="#jobs">{many(current.length - SHOWN, 'more job')}</a>
        </li>
      )}
    </ul>
  );
}
