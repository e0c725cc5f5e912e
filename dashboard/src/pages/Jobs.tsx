/* SPDX-License-Identifier: MIT
 *
 * Moves of replicas between servers: their progress, and how to stop them. */
import { usePoll } from '../api/poll.ts';
import type { Job } from '../api/types.ts';
import { Head } from '../components/Head.tsx';
import { Icon } from '../components/Icon.tsx';
import { CancelJob, JobName, JobProgress } from '../components/cluster/Jobs.tsx';
import { Empty, Loaded } from '../components/State.tsx';
import { moment } from '../lib/format.ts';

const STATES = { running: 'Running', done: 'Done', failed: 'Failed', canceled: 'Cancelled' };
const ICONS = { running: 'info', done: 'good', failed: 'warn', canceled: 'info' };

export function Jobs() {
  const answer = usePoll<{ jobs: Job[] }>('/v1/jobs');
  const running = answer.data?.jobs.filter((j) => j.state === 'running').length ?? 0;

  return (
    <>
      <Head
        title="Jobs"
        text={answer.data && (running > 0 ? `${running} running.` : 'Nothing is being moved.')}
      />
      <Loaded answer={answer}>
        {({ jobs }) =>
          jobs.length === 0 ? (
            <Empty title="No jobs yet">
              When you drain or remove a server, or move a partition, you can follow the progress
              here.
            </Empty>
          ) : (
            <table>
              <thead>
                <tr>
                  <th>Job</th>
                  <th>State</th>
                  <th>Progress</th>
                  <th>Started</th>
                  <th />
                </tr>
              </thead>
              <tbody>
                {[...jobs].reverse().map((j) => (
                  <tr key={j.id}>
                    <td>
                      <JobName job={j} />
                    </td>
                    <td data-l="State">
                      <Icon name={ICONS[j.state]} /> {STATES[j.state]}
                    </td>
                    <td data-l="Progress">
                      <JobProgress job={j} />
                    </td>
                    <td data-l="Started">{moment(j.created_at)}</td>
                    <td class="num">
                      <CancelJob job={j} />
                    </td>
                  </tr>
                ))}
              </tbody>
            </table>
          )
        }
      </Loaded>
    </>
  );
}
