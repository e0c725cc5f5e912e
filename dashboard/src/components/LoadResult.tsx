/* SPDX-License-Identifier: MIT
 *
 * Compares two load tests: the rate over time, and latencies as pairs of dots on one scale. */
import { useSignal } from '@preact/signals';
import { useMemo } from 'preact/hooks';
import type { LoadTest } from '../api/types.ts';
import { now } from '../lib/connection.ts';
import { count, latency, many, sentence } from '../lib/format.ts';
import {
  compared,
  lasting,
  latencyScale,
  missedRate,
  PERCENTILES,
  rateLine,
} from '../lib/loadtest.ts';
import { href } from '../lib/route.ts';
import { Chart } from './charts/Chart.tsx';
import { Icon } from './Icon.tsx';
import { Segments } from './Segments.tsx';

interface Props {
  run: LoadTest;
  other: LoadTest | undefined;
}

function status(run: LoadTest): string {
  if (run.written !== undefined && run.state === 'running') {
    return `Writing the items first: ${count(run.written)} of ${count(run.settings.keys)}`;
  }
  if (run.written) {
    return `${run.state === 'failed' ? 'Failed' : 'Stopped'} after writing ${many(run.written, 'item')}`;
  }
  if (run.state === 'stopped' && run.elapsed_ms === 0) {
    return 'Stopped before it started';
  }
  const errors = run.errors === 0 ? 'no errors' : many(run.errors, 'error');

  if (run.state === 'running') {
    return `${lasting(run.elapsed_ms / 1000)} of ${lasting(run.duration_ms / 1000)}, ${errors}`;
  }
  const ended = { done: 'Done', stopped: 'Stopped', failed: 'Failed' }[run.state];

  return `${ended} after ${lasting(run.elapsed_ms / 1000)}, ${count(run.operations)} operations, ${errors}`;
}

const KEPT_MS = 2 * 3_600_000; // the time to live of the items of a test
const PREFIX = 'load-test:';

/* The items that a test has written into a table of the user. Once the load has begun, that is all
 * of its keys. */
function Left({
  run: { settings, written = settings.keys, unknown = 0, ...run },
}: {
  run: LoadTest;
}) {
  const { table } = settings;
  const end = run.started_at + run.elapsed_ms + KEPT_MS;

  return table && written + unknown > 0 && now.value < end ? (
    <p>
      It has left {unknown > 0 && 'up to '}
      <a href={href('items', { table, prefix: PREFIX })}>
        {many(written + unknown, 'item')} in {table}
      </a>
      . Their keys begin with <code>{PREFIX}</code>, and they expire two hours after they were
      written.
    </p>
  ) : null;
}

/* Why a run missed its rate, and what to do. */
function Missed({ run }: { run: LoadTest }) {
  const { clients, rate } = run.settings;
  const each = (clients * 1000) / run.per_second;

  return (
    <div class="trouble mild" role="status">
      <Icon name="warn" />
      <div>
        <p>
          <b>
            {count(run.per_second)} operations per second instead of {count(rate)}.
          </b>{' '}
          {run.errors > 0
            ? `${many(run.errors, 'operation')} failed, and clients waited for them.`
            : `All ${many(clients, 'client')} were always busy, and each response took ${latency(each)} on average. More clients may achieve a higher rate.`}
        </p>
        <p>
          Latencies are not shown: they would mostly be the time for which operations waited for a
          free client. {run.errors === 0 && 'To measure them, lower the target rate.'}
        </p>
      </div>
    </div>
  );
}

function Latency({ run, other }: Props) {
  const chosen = useSignal<'reads' | 'writes' | null>(null);
  const kind = chosen.value ?? (run.settings.read_percent > 0 ? 'reads' : 'writes');
  const known = (r: LoadTest | undefined) =>
    r && r[kind].count > 0 && !missedRate(r) ? r[kind] : undefined;
  const mine = known(run);
  const theirs = known(other);
  const all = PERCENTILES.flatMap(([, p]) => [mine?.[p] ?? 0, theirs?.[p] ?? 0]);
  const scale = latencyScale(all);
  const place = (v: number) => `${scale.at(v) * 100}%`;

  return (
    <section>
      <Segments
        label="Latency of"
        name="latency"
        value={kind}
        options={[
          ['reads', 'Reads'],
          ['writes', 'Writes'],
        ]}
        onChange={(v) => (chosen.value = v)}
      />
      <div class="r h">
        <span>Latency</span>
        <div class="dots-axis">
          <span>{latency(scale.low)}</span>
          <span>{latency(scale.high)}</span>
        </div>
        <span class="num">Run {run.id}</span>
        <span class="num">{theirs && `Run ${other!.id}`}</span>
        <span />
      </div>
      {PERCENTILES.map(([name, p]) => {
        const a = mine?.[p];
        const b = theirs?.[p];
        const both = a !== undefined && b !== undefined;
        const word = both ? compared(a, b) : null;

        return (
          <div class="r" key={p}>
            <span>{name}</span>
            <div class="dots" style={{ '--decade': place(10 * scale.low) }}>
              {both && (
                <u
                  style={{
                    left: place(Math.min(a, b)),
                    width: `${Math.abs(scale.at(a) - scale.at(b)) * 100}%`,
                  }}
                />
              )}
              {b !== undefined && <i class="b" style={{ left: place(b) }} />}
              {a !== undefined && <i style={{ left: place(a) }} />}
            </div>
            <span class="num">{a === undefined ? '' : latency(a)}</span>
            <span class="num faint">{b === undefined ? '' : latency(b)}</span>
            <span class={word?.slower ? 'warn' : word?.text === 'the same' ? 'faint' : ''}>
              {word?.text}
            </span>
          </div>
        );
      })}
    </section>
  );
}

/* The length of the time axis: the whole run, but for a long run in progress at most twice the
 * elapsed time. */
function secondsShown(run: LoadTest, other: LoadTest | undefined): number {
  const whole =
    run.state === 'running'
      ? Math.min(run.duration_ms, Math.max(60_000, 2 * run.elapsed_ms))
      : run.elapsed_ms;

  return Math.max(1, Math.ceil(Math.max(whole, other?.elapsed_ms ?? 0) / 1000));
}

export function LoadResult({ run, other }: Props) {
  const seconds = secondsShown(run, other);
  const done =
    run.written === undefined
      ? run.elapsed_ms / Math.max(1, run.duration_ms)
      : run.written / run.settings.keys;
  const times = useMemo(() => Array.from({ length: seconds + 1 }, (_, i) => i), [seconds]);
  const series = useMemo(
    () => [
      { name: `run ${run.id}`, values: rateLine(run, seconds) },
      ...(other ? [{ name: `run ${other.id}`, values: rateLine(other, seconds) }] : []),
    ],
    [run, other, seconds],
  );

  return (
    <>
      <div class="run-head">
        <h2>Run {run.id}</h2>
        <span class="quiet">{status(run)}</span>
      </div>
      {run.detail && (
        <p class={run.state === 'failed' ? 'bad' : 'quiet'}>
          {run.state === 'failed' ? sentence(run.detail) : `The first error: “${run.detail}”.`}
        </p>
      )}
      {run.state !== 'running' && <Left run={run} />}
      <div class="progress">
        <i style={{ width: `${Math.min(1, done) * 100}%` }} />
      </div>
      <div class="charts single">
        <Chart title="Operations per second" kind="rate" times={times} series={series} elapsed />
      </div>
      {missedRate(run) ? <Missed run={run} /> : <Latency run={run} other={other} />}
    </>
  );
}
