/* SPDX-License-Identifier: MIT */
import type { Plan } from '../../api/plans.ts';
import { refresh, type Answer } from '../../api/poll.ts';
import { useAction } from '../../lib/action.ts';
import { sentence } from '../../lib/format.ts';
import { go, href } from '../../lib/route.ts';
import { useWorker } from '../../lib/work.ts';
import { Trouble } from '../State.tsx';
import { Warnings } from '../Warnings.tsx';

const ROOM = ['memory_limit', 'no_space']; // the usual texts of these are about writes

/* Sums up the plan that the map shows, and starts it. */
export function PlanBox({ answer: { data, error } }: { answer: Answer<Plan> }) {
  const action = useAction();
  const worker = useWorker();
  const trouble = error ?? action.error;
  const start = error ? undefined : data?.start;

  return (
    <div class="plan">
      {!error && (
        <p role="status">
          <b>Plan.</b> {data?.text ?? 'Calculating …'}
        </p>
      )}
      {!error && <Warnings texts={data?.warnings ?? []} />}
      <Trouble
        error={trouble}
        text={trouble && ROOM.includes(trouble.code) ? sentence(trouble.message) : undefined}
      />
      <div class="acts">
        {start && (
          <button
            class="btn main"
            disabled={action.busy}
            onClick={() =>
              void action.run(async () => {
                const task = () => start.run().then(() => 'The page Jobs shows its progress.');

                if (await worker.run('The start of the plan', task)) {
                  go(href('overview'), true);
                }
                refresh('/v1/');
              })
            }
          >
            {action.busy ? 'Starting …' : start.label}
          </button>
        )}
        <a class="btn" href={href('overview')}>
          Close
        </a>
      </div>
    </div>
  );
}
