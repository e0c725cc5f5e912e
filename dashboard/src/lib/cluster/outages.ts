/* SPDX-License-Identifier: MIT
 *
 * Outages that are over: what failed, from when to when, and what users noticed. Problems that
 * overlap in time are one outage; others never are. */
import type { Cluster, ClusterMap, Outage, Severity } from '../../api/types.ts';
import { firstOf, many, span } from '../format.ts';
import type { Gap } from '../charts/history.ts';
import { mainReasons } from './health.ts';

export interface Cause {
  names: string;
  text: string; // continues where the names end
  from: number;
  to: number;
  beganEarlier?: boolean; // than `from`; it is not known when
}

export interface Incident {
  from: number; // Unix milliseconds
  to: number;
  severity: Severity; // bad: requests failed
  failed?: [from: number, to: number];
  short: string; // "storage-2 down"
  causes: Cause[];
  effects: string[];
}

const DOWN = { one: 'was down', many: 'were down', short: 'down' };

/* What happened to one server, to several, and the label in charts. */
const CAUSES: Record<string, typeof DOWN> = {
  lost: DOWN,
  member_lost: DOWN,
  crashed: { one: 'crashed', many: 'crashed', short: 'crashed' },
  disk_full: { one: 'had a full disk', many: 'had full disks', short: 'disk full' },
  slow_disk: { one: 'had a slow disk', many: 'had slow disks', short: 'slow disk' },
  slow_replica: { one: 'was slow to replicate', many: 'were slow to replicate', short: 'slow' },
  cut_off: {
    one: 'was cut off from other servers',
    many: 'were cut off from other servers',
    short: 'cut off',
  },
  memory: {
    one: 'had reached its memory limit',
    many: 'had reached their memory limits',
    short: 'out of memory',
  },
};

const NAMES_MAX = 3;
const SAME_MS = 15_000; // servers notice the same problem seconds apart

const near = (a: number, b: number) => Math.abs(a - b) < SAME_MS;
const earliest = (list: Outage[]) => Math.min(...list.map((o) => o.began_at));
const latest = (list: Outage[]) => Math.max(...list.map((o) => o.ended_at));

/* Servers to which the same happened at the same time are one cause. */
function causesOf(list: Outage[]): Cause[] {
  const groups: Outage[][] = [];

  for (const o of list.filter(({ code }) => CAUSES[code])) {
    const same = groups.find(
      ([g]) =>
        CAUSES[g!.code] === CAUSES[o.code] &&
        near(g!.began_at, o.began_at) &&
        near(g!.ended_at, o.ended_at),
    );

    same ? same.push(o) : groups.push([o]);
  }
  return groups.map((group) => {
    const names = [...new Set(group.map((o) => o.subject))].sort();
    const { one, many } = CAUSES[group[0]!.code]!;

    return {
      names: firstOf(names, NAMES_MAX, 'server'),
      text: names.length > 1 ? many : one,
      from: earliest(group),
      to: latest(group),
      ...(group.some((o) => o.began_earlier) && { beganEarlier: true }),
    };
  });
}

/* For how long there was at least one of these outages. They must be sorted by their beginning. */
function covered(list: Outage[]): number {
  let sum = 0;
  let end = 0;

  for (const o of list) {
    sum += Math.max(0, o.ended_at - Math.max(end, o.began_at));
    end = Math.max(end, o.ended_at);
  }
  return sum;
}

/* "Writes to 12 partitions of table orders failed for 4 min." */
function effectsOf(list: Outage[]): string[] {
  const lost = list.filter((o) => o.code === 'no_quorum');
  const refused = list.filter((o) => o.partitions);
  const reads = lost.length > 0 || refused.some((o) => o.code === 'no_leader');
  const groups = new Map<string, Outage[]>();

  for (const o of refused) {
    const what = o.code === 'no_leader' ? 'Reads and writes in' : 'Writes to';

    groups.set(what, [...(groups.get(what) ?? []), o]);
  }
  return [
    ...(lost.length > 0
      ? [
          `For ${span(covered(lost))}, there was no quorum: nothing could fail over, and it is unknown which reads and writes failed.`,
        ]
      : []),
    ...[...groups].map(([what, group]) => {
      const tables = [...new Set(group.flatMap((o) => o.tables ?? []))].sort();
      const total = Math.max(tables.length, ...group.map((o) => o.table_count ?? 0));
      const most = Math.max(...group.map((o) => o.partitions!));
      const names =
        total > 0
          ? ` of table${total > 1 ? 's' : ''} ${firstOf(tables, NAMES_MAX, '', total)}`
          : '';

      return `${what} ${many(most, 'partition')}${names} failed for ${lost.length > 0 ? 'at least ' : ''}${span(covered(group))}.`;
    }),
    ...(!reads && refused.length > 0 ? ['Reads kept working.'] : []),
  ];
}

/* When no partition was recorded as refusing requests. */
function lesserEffect(list: Outage[]): string {
  return list.some((o) => o.code === 'lost')
    ? 'Other servers took over within seconds.'
    : 'No partition was recorded as unavailable; whether single requests failed is unknown.';
}

/* What happened first, and to how many. */
function shortOf(list: Outage[]): string {
  const kind = CAUSES[list.find((o) => CAUSES[o.code])?.code ?? ''];
  const names = new Set(list.filter((o) => kind && CAUSES[o.code] === kind).map((o) => o.subject));

  return kind
    ? `${names.size > 1 ? `${names.size} servers` : [...names][0]} ${kind.short}`
    : list.some((o) => o.code === 'no_quorum')
      ? 'no metadata leader'
      : 'requests refused';
}

function incidentOf(list: Outage[]): Incident {
  const causes = causesOf(list);
  const effects = effectsOf(list);
  const [from, to] = [earliest(list), latest(list)];
  const failed = list.filter((o) => o.partitions || o.code === 'no_quorum');

  if (causes.length === 0 && list.some((o) => o.code === 'no_quorum')) {
    causes.push({ names: 'The metadata servers', text: 'had no leader', from, to });
  }
  return {
    from,
    to,
    severity: effects.length > 0 ? 'bad' : 'warn',
    ...(failed.length > 0 ? { failed: [earliest(failed), latest(failed)] } : {}),
    short: shortOf(list),
    causes,
    effects: effects.length > 0 ? effects : [lesserEffect(list)],
  };
}

/* Newest first. */
export function incidentsOf(outages: Outage[]): Incident[] {
  const groups: Outage[][] = [];

  for (const o of [...outages].sort((a, b) => a.began_at - b.began_at)) {
    const last = groups.at(-1);

    last && o.began_at <= latest(last) ? last.push(o) : groups.push([o]);
  }
  return groups.map(incidentOf).reverse();
}

const REFUSALS = ['no_leader', 'too_few_in_sync'];

/* Problems that persist, as outages that end now, for the charts. */
export const lasting = (c: Cluster | undefined, now: number): Outage[] =>
  (c ? mainReasons(c) : []).flatMap((r) => {
    const { code = '', subject = '', since_at } = typeof r === 'string' ? {} : r;
    const refused = REFUSALS.includes(code);

    return since_at && (CAUSES[code] || refused || code === 'no_quorum')
      ? [{ code, subject, began_at: since_at, ended_at: now, partitions: refused ? 1 : undefined }]
      : [];
  });

const SETTLES_MS = 5000; // until requests that waited for the end of an outage are complete

/* The time from which figures describe the current state again: shortly after the end of the last
 * outage. For an outage that persists, the end must be 0, and its beginning counts. */
export const settledAt = (outages: Outage[]) =>
  SETTLES_MS + Math.max(0, ...outages.map((o) => o.ended_at || o.began_at));

const isDown = (o: Outage) => o.code === 'crashed' || CAUSES[o.code] === DOWN;

/* Adds times when a metadata server was down and no other could record it. They are found as gaps
 * in the server's own metrics. If the cluster has only one server, all requests failed at these
 * times. */
export function withGaps(outages: Outage[], gaps: Gap[], map: ClusterMap | undefined): Outage[] {
  const members = new Set(map?.members.map((m) => m.id));
  const only = map?.nodes.length === 1 ? map.nodes[0]!.id : undefined;

  return gaps.reduce((all, { server, from, to }) => {
    const isSame = (o: Outage) =>
      o.subject === server && o.began_at < to + SAME_MS && o.ended_at > from - SAME_MS;
    const known = all.some(isSame);
    const partitions = server === only ? map?.partitions.length : 0;

    /* Without a metadata leader, nobody saw the server go down. Its own metrics show when it did. */
    const corrected = (o: Outage): Outage =>
      isSame(o) && isDown(o) && from < o.began_at - (o.began_earlier ? 0 : SAME_MS)
        ? { ...o, began_at: from, began_earlier: false }
        : o;

    return known || !members.has(server)
      ? all.map(corrected)
      : [
          ...all,
          { code: 'member_lost', subject: server, began_at: from, ended_at: to },
          ...(partitions
            ? [{ code: 'no_leader', subject: 'cluster', began_at: from, ended_at: to, partitions }]
            : []),
        ];
  }, outages);
}
