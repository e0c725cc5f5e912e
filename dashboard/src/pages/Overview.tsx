/* SPDX-License-Identifier: MIT
 *
 * Whether the cluster is healthy. If not: what is wrong, since when, and where to act. Below
 * that, the map of the servers and the charts. */
import { useMemo } from 'preact/hooks';
import { usePoll } from '../api/poll.ts';
import { useHistory } from '../api/history.ts';
import { useOutages } from '../api/outages.ts';
import { useMap, useQuorum } from '../api/servers.ts';
import type { Cluster, ClusterMap, Event } from '../api/types.ts';
import { Charts, type Figures } from '../components/charts/Charts.tsx';
import { marksOf } from '../components/charts/marks.ts';
import { resourcesOf } from '../components/charts/resources.ts';
import { useTitle } from '../components/Head.tsx';
import { Health, Icon } from '../components/Icon.tsx';
import { ServerMap } from '../components/map/ServerMap.tsx';
import { Outages } from '../components/cluster/Outages.tsx';
import { Loaded } from '../components/State.tsx';
import { storiesOf, toldOf, type Story } from '../lib/cluster/events.ts';
import { causes, type Cause } from '../lib/cluster/causes.ts';
import { refuses, verdict } from '../lib/cluster/health.ts';
import { nextSteps } from '../lib/cluster/zones.ts';
import { now } from '../lib/connection.ts';
import { moment, span } from '../lib/format.ts';
import {
  has,
  highest,
  joined,
  linesOf,
  mean,
  requestsOf,
  sum,
  type Past,
} from '../lib/charts/history.ts';
import { incidentsOf, lasting, settledAt } from '../lib/cluster/outages.ts';
import { around, rangeNow } from '../lib/charts/range.ts';

const WORDS = { bad: 'Unavailable:', warn: 'Degraded:', info: 'Healthy:' };

/* Shows the parts of a text that are in backticks as code. */
const typeset = (text: string) =>
  text.split('`').map((part, i) => (i % 2 ? <code key={i}>{part}</code> : part));

function Reason({ cause }: { cause: Cause }) {
  const { severity, subject, text, since, mendsInMs, address, act } = cause;

  return (
    <li>
      <Icon name={severity} label={severity === 'bad' ? 'Unavailable:' : 'Warning:'} />
      <span>
        {since ? `${moment(since, now.value)}: ` : ''}
        {subject && <b>{subject}</b>} {typeset(text)}
        {mendsInMs ? ` Recovers by itself in about ${span(mendsInMs)}.` : ''}
      </span>
      <a href={address}>{act}</a>
    </li>
  );
}

function Verdict({ cluster, map }: { cluster: Cluster; map: ClusterMap | undefined }) {
  const members = useQuorum().data?.members ?? [];
  const v = verdict(
    cluster,
    map,
    members.flatMap((m) => (m.role === 'voter' ? [m.id] : [])),
  );
  const reasons = causes(cluster, map);

  return (
    <>
      <div class="verdict">
        <Health severity={v.severity} label={WORDS[v.severity]} />
        <div>
          <h1>{v.title}</h1>
          <p>{v.text}</p>
        </div>
      </div>
      {reasons.length > 0 && (
        <ul class="reasons">
          {reasons.map((r) => (
            <Reason key={`${r.subject} ${r.address}`} cause={r} />
          ))}
        </ul>
      )}
      {reasons.length === 0 &&
        nextSteps(cluster).map((s) => (
          <p key={s.text} class="quiet next">
            Next: {s.text}: {s.command ? <code>{s.command}</code> : s.advice}
          </p>
        ))}
    </>
  );
}

/* Memory as a percentage of the limits, or in bytes if there are none. */
function memory(past: Past): Figures {
  const used = linesOf(past, 'memory');
  const limits = linesOf(past, 'limit');
  const shares = used.map((line, k) =>
    line.map((v, i) => (v === null || !limits[k]![i] ? null : (v / limits[k]![i]!) * 100)),
  );
  const limited = shares.some(has);
  const lines = limited ? shares : used;

  return {
    title: limited ? 'Memory, percent of the limit' : 'Memory',
    kind: limited ? 'share' : 'bytes',
    lines: [
      ['fullest server', joined(lines, highest)],
      ['average', joined(lines, mean)],
    ],
  };
}

/* Only if requests have failed in the time range. */
function errors(past: Past): Figures[] {
  const lines: Figures['lines'] = [
    ['reads', joined(linesOf(past, 'failed_reads'), sum)],
    ['writes', joined(linesOf(past, 'failed_writes'), sum)],
  ];

  return lines.some(([, line]) => line.some(Boolean))
    ? [{ title: 'Errors', kind: 'rate', lines }]
    : [];
}

const lag = (past: Past): Figures => ({
  title: 'Replication lag of running servers',
  kind: 'lag',
  lines: [
    ['highest', joined(linesOf(past, 'lag'), highest)],
    ['average', joined(linesOf(past, 'lag'), mean)],
  ],
});

/* Metadata servers count requests. Only storage servers know the other figures, which are left out
 * while none of these servers responds. */
function figuresOf(past: Past, only: string | undefined): Figures[] {
  const counts: Figures = {
    title: 'Requests per second',
    kind: 'rate',
    lines: [
      ['reads', requestsOf(past, 'reads')],
      ['writes', requestsOf(past, 'writes')],
    ],
  };

  if (!linesOf(past, 'memory').some(has)) {
    return [counts];
  }
  return [
    counts,
    ...errors(past),
    {
      title: 'p99 latency of the slowest server',
      kind: 'ms',
      lines: [
        ['reads', joined(linesOf(past, 'read_p99'), highest)],
        ['writes', joined(linesOf(past, 'write_p99'), highest)],
      ],
    },
    memory(past),
    ...(only ? resourcesOf(past, only) : [lag(past)]),
  ];
}

function Events({ stories }: { stories: Story[] }) {
  const { until } = rangeNow();

  return (
    <div>
      <h2>{until ? `Events before ${moment(until, now.value)}` : 'Recent events'}</h2>
      <ul class="events">
        {stories.slice(0, 12).map((e) => {
          const [who, what] = toldOf(e);

          return (
            <li key={e.id} data-severity={e.severity}>
              <Icon name={e.severity} />
              <span>
                <b>{who}</b> {what}
              </span>
              <a href={around(e.at, now.value)} title="Show the hour around this event">
                <time dateTime={new Date(e.at).toISOString()}>{moment(e.at, now.value)}</time>
              </a>
            </li>
          );
        })}
      </ul>
    </div>
  );
}

const NONE: Event[] = [];

export function Overview() {
  const cluster = usePoll<Cluster>('/v1/cluster');
  const map = useMap().data;
  const past = useHistory(map).data;
  const only = map?.nodes.length === 1 ? map.nodes[0]!.id : undefined;
  const figures = useMemo(() => (past ? figuresOf(past, only) : []), [past, only]);
  const outages = useOutages(map, past);
  const incidents = useMemo(() => incidentsOf(outages), [outages]);
  const marks = useMemo(
    () => marksOf(incidentsOf([...outages, ...lasting(cluster.data, now.peek())])),
    [outages, past, cluster.data],
  );
  const events = usePoll<{ events: Event[] }>('/v1/events', 5000).data?.events ?? NONE;
  const { until } = rangeNow(); // if set, only events before this time are shown
  const stories = useMemo(
    () => storiesOf(until ? events.filter((e) => e.at < until) : events),
    [events, until],
  );

  const since = until ? 0 : settledAt([...outages, ...lasting(cluster.data, 0)]);

  useTitle('Overview');
  return (
    <Loaded answer={cluster}>
      {(c) => (
        <>
          <Verdict cluster={c} map={map} />
          {map && <ServerMap cluster={c} map={map} />}
          <div class={stories.length > 0 ? 'over' : ''}>
            <div>
              {(until > 0 || !refuses(c)) && <Outages incidents={incidents} />}
              {past && <Charts past={past} figures={figures} marks={marks} since={since} />}
            </div>
            {stories.length > 0 && <Events stories={stories} />}
          </div>
        </>
      )}
    </Loaded>
  );
}
