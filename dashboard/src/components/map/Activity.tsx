/* SPDX-License-Identifier: MIT */
import { usePoll } from '../../api/poll.ts';
import type { Job } from '../../api/types.ts';
import { many } from '../../lib/format.ts';
import { CancelJob, JobName, JobProgress } from '../cluster/Jobs.tsx';

const SHOWN = 3;

/* The jobs that are running. */
export function Activity() {
  const jobs = usePoll<{ jobs: Job[] }>('/v1/jobs').data?.jobs ?? [];
  const running = jobs.filter((j) => j.state === 'running');

  return (
    <ul class="activity" aria-label="Running jobs">
      {running.slice(0, SHOWN).map((job) => (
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
      {running.length > SHOWN && (
        <li>
          <a href="#jobs">{many(running.length - SHOWN, 'more job')}</a>
        </li>
      )}
    </ul>
  );
}
