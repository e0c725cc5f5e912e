/* SPDX-License-Identifier: MIT
 *
 * Whether the cluster is faster than in the last test, and for which requests. */
import { usePoll } from '../api/poll.ts';
import type { LoadTest } from '../api/types.ts';
import { Head } from '../components/Head.tsx';
import { LoadForm } from '../components/LoadForm.tsx';
import { LoadResult } from '../components/LoadResult.tsx';
import { Empty, Loaded } from '../components/State.tsx';
import { mayManage } from '../lib/access.ts';
import { count, latency, moment } from '../lib/format.ts';
import { dataText, earlierOf, loadText, missedRate } from '../lib/loadtest.ts';
import { href, route, text } from '../lib/route.ts';

function Earlier({
  runs,
  shown,
  other,
}: {
  runs: LoadTest[];
  shown: LoadTest;
  other: LoadTest | undefined;
}) {
  return (
    <section>
      <table>
        <thead>
          <tr>
            <th>All runs</th>
            <th>Load</th>
            <th class="num">Average per second</th>
            <th class="num">Reads p99</th>
            <th class="num">Writes p99</th>
            <th />
          </tr>
        </thead>
        <tbody>
          {runs.map((r) => (
            <tr key={r.id}>
              <td>
                <a href={href('load', { run: String(r.id) })} aria-current={r === shown}>
                  Run {r.id}
                </a>
                <small>{moment(r.started_at)}</small>
              </td>
              <td data-l="Load">
                {loadText(r.settings)}
                <small>{dataText(r.settings)}</small>
              </td>
              <td class="num" data-l="Average per second">
                {count(r.per_second)}
                {missedRate(r) && <small>target missed</small>}
              </td>
              <td class="num" data-l="Reads p99">
                {r.reads.count > 0 && !missedRate(r) && latency(r.reads.p99_ms)}
              </td>
              <td class="num" data-l="Writes p99">
                {r.writes.count > 0 && !missedRate(r) && latency(r.writes.p99_ms)}
              </td>
              <td class="num">
                {r === shown ? (
                  'Shown'
                ) : r === other ? (
                  'Compared'
                ) : (
                  <a href={href('load', { run: String(shown.id), with: String(r.id) })}>Compare</a>
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}

export function LoadTests() {
  const answer = usePoll<{ loadtests: LoadTest[] }>('/loadtests', 1000);
  const byId = (id: string) => answer.data?.loadtests.find((r) => String(r.id) === id);
  const runs = answer.data?.loadtests ?? [];
  const shown = byId(text(route.value, 'run')) ?? runs[0];
  const other = byId(text(route.value, 'with')) ?? (shown && earlierOf(runs, shown));

  return (
    <>
      <Head
        title="Load test"
        text="Load tests run on the dashboard server, so you can close this page."
      />
      <div class={mayManage('operator') ? 'load' : ''}>
        {mayManage('operator') && answer.data && (
          <LoadForm running={runs.find((r) => r.state === 'running')} last={runs[0]} />
        )}
        <div id="run">
          <Loaded answer={answer}>
            {() =>
              shown ? (
                <>
                  <div class="result">
                    <LoadResult run={shown} other={other} />
                  </div>
                  <Earlier runs={runs} shown={shown} other={other} />
                </>
              ) : (
                <Empty title="No run yet">
                  Set the load and start. Results are kept for comparison.
                </Empty>
              )
            }
          </Loaded>
        </div>
      </div>
    </>
  );
}
