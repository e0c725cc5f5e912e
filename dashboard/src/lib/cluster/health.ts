/* SPDX-License-Identifier: MIT
 *
 * The first sentences of the overview: what is wrong, what fails because of it, what still works, and
 * what one more failure would stop. */
import type { Cluster, ClusterMap, Reason, Severity } from '../../api/types.ts';
import { startStorage } from '../advice.ts';
import { count, firstOf, listed, many, manyFirst } from '../format.ts';
import { silentOf } from './leaderless.ts';
import { partitionsOf, type Partition } from './map.ts';
import { riskText } from './risk.ts';

export interface Verdict {
  severity: Severity;
  title: string;
  text: string;
}

export const NAMES_MAX = 3;

export const verb = (n: number, one: string, more: string) => (n === 1 ? one : more);
const bad = (title: string, text: string): Verdict => ({ severity: 'bad', title, text });
const warn = (title: string, text: string): Verdict => ({ severity: 'warn', title, text });

/* A server that only lacks the replicas that a job is giving it. */
const isPlanned = (r: Reason) => r.code === 'behind' && r.text.startsWith('is copying');

/* Without these, and the reasons of partitions that repeat the one of their table. */
export const mainReasons = (c: Cluster) =>
  c.reasons.filter((r) => typeof r === 'string' || !(r.part_of || isPlanned(r)));
const reasonsOf = (c: Cluster) => mainReasons(c).filter((r): r is Reason => typeof r !== 'string');
const withCode = (c: Cluster, codes: string[]) =>
  reasonsOf(c).filter((r) => codes.includes(r.code ?? ''));
export const subjectsOf = (c: Cluster, ...codes: string[]) => [
  ...new Set(withCode(c, codes).map((r) => r.subject ?? '')),
];

/* "storage-2", "storage-2 and storage-3", "5 of 9 storage servers", "All 9 storage servers" */
const who = (c: Cluster, names: string[], n = names.length) =>
  names.length === n && n < NAMES_MAX
    ? listed(names.sort())
    : `${n === c.nodes.total && n > 1 ? 'All' : `${n} of`} ${many(c.nodes.total, 'storage server')}`;

function downText(c: Cluster, map: ClusterMap | undefined, n: number): string {
  const lost = subjectsOf(c, 'lost'); // the map may be older, and name servers that are back
  const names =
    lost.length > 0
      ? lost
      : (map?.nodes.filter((node) => node.state === 'fenced').map((node) => node.id) ?? []);

  return `${who(c, names, n)} ${verb(n, 'is', 'are')} down`;
}

const membersText = (names: string[]) =>
  `${firstOf(names, NAMES_MAX, 'metadata server')} ${verb(names.length, 'is', 'are')} down`;

/* Whether requests fail, which is possible even if all servers are up. */
export const refuses = (c: Cluster) =>
  c.partitions.offline + c.partitions.under_min_isr > 0 || subjectsOf(c, 'no_quorum').length > 0;

/* "Writes fail in table orders (1 of 2)." If some partitions of these tables are not affected, it
 * begins with "Some writes". */
function failing(what: string, list: Partition[], map: ClusterMap): string {
  const tables = new Set(list.map((p) => p.table));
  const hit = map.tables.filter((t) => tables.has(t.name));
  const some = list.length < hit.reduce((n, t) => n + t.partitions, 0);
  const total = map.tables.length;
  const where =
    hit.length > 1
      ? `${hit.length === total ? 'all' : `${count(hit.length)} of`} ${count(total)} tables`
      : `table ${hit[0]?.name}${total > 1 ? ` (1 of ${count(total)})` : ''}`;

  return `${some ? `Some ${what}` : what.charAt(0).toUpperCase() + what.slice(1)} fail in ${where}.`;
}

/* What to say about one server and about several. If there are full disks, servers that are out of
 * memory are not mentioned. */
const FULL: Record<string, [string, string]> = {
  disk_full: ['has a full disk', 'have full disks'],
  memory: ['has reached its memory limit', 'have reached their memory limits'],
};
const ALL_WORK = 'All reads and writes work.';
/* Reasons for which requests may fail although all partitions have their replicas. */
const MAY_FAIL = /^(certificate_(expired|early)|ca_expired|trail_refusing|plugin_missing)$/;

/* A leader with a full disk hands over to a replica that has space, so writes fail only if there is
 * none. A leader without memory continues to lead, and refuses writes. */
function fullVerdict(c: Cluster, map: ClusterMap | undefined): Verdict | undefined {
  const reasons = reasonsOf(c).filter((r) => r.severity !== 'info' && FULL[r.code ?? '']);
  const full = reasons.filter((r) => r.code === 'disk_full' || r.severity === 'bad');
  const code = full.map((r) => r.code ?? '').sort()[0];

  if (code === undefined) {
    return undefined;
  }
  const names = full.flatMap((r) => (r.code === code && r.subject ? [r.subject] : []));
  const isFull = (id: string | null) => names.includes(id ?? '');
  const refuse = (map ? partitionsOf(map) : []).filter(
    (p) => isFull(p.leader) && (code === 'memory' || p.isr.every(isFull)),
  );
  const title = `${who(c, names)} ${verb(names.length, ...FULL[code]!)}`;

  return map && refuse.length > 0
    ? bad(title, `${failing('writes', refuse, map)} Reads and deletes still work.`)
    : warn(
        title,
        code === 'memory' ? ALL_WORK : `Other servers have taken over the writes. ${ALL_WORK}`,
      );
}

/* What fails, and for which tables. */
function failures(map: ClusterMap): string[] {
  const hit = partitionsOf(map).filter((p) => p.severity === 'bad');
  const offline = hit.filter((p) => p.leader === null);
  const refuse = hit.filter((p) => p.leader !== null);
  const named = new Set(offline.map((p) => p.table));

  return [
    ...(offline.length > 0 ? [failing('reads and writes', offline, map)] : []),
    ...(refuse.length === 0
      ? []
      : refuse.every((p) => named.has(p.table))
        ? ['Other partitions refuse writes.']
        : [failing('writes', refuse, map)]),
  ];
}

/* The tables with items that a transaction holds. Servers of 0.11.0 name themselves instead. */
const heldOf = (c: Cluster, map: ClusterMap | undefined): string[] =>
  subjectsOf(c, 'transaction_stuck')
    .filter((name) => map?.tables.some((t) => t.name === name))
    .sort();

const heldText = (held: string[]) =>
  `Unfinished transactions hold items of ${firstOf(held, NAMES_MAX, 'table')}, so requests for those items fail.`;

/* The same, and what works. */
function harmText(c: Cluster, map: ClusterMap | undefined): string {
  if (!map) {
    return '';
  }
  const hit = partitionsOf(map).filter((p) => p.severity === 'bad');
  const held = heldOf(c, map);
  const tables = new Set([...hit.map((p) => p.table), ...held]);
  const rest = map.tables.filter((t) => !tables.has(t.name));
  const works =
    held.length === 0 && hit.every((p) => p.leader !== null)
      ? ['All reads work.']
      : rest.length > 0
        ? [
            `The other ${rest.length === 1 ? `table, ${rest[0]!.name}, works` : `${count(rest.length)} tables work`}.`,
          ]
        : [];

  return [...failures(map), ...(held.length > 0 ? [heldText(held)] : []), ...works].join(' ');
}

function leaderless(map: ClusterMap | undefined): Verdict {
  const silent = map ? silentOf(map) : [];
  const title =
    silent.length > 0
      ? `${firstOf(silent, NAMES_MAX, 'server')} ${verb(silent.length, 'is', 'are')} down`
      : 'The metadata servers have no leader';
  const harm = map ? failures(map) : [];

  if (harm.length > 0) {
    return bad(title, `${harm.join(' ')} No server takes over until most voters are up again.`);
  }
  return bad(
    title,
    map?.responses && map.nodes.every((n) => n.doubt !== 'unknown')
      ? 'Writes still work, and so do reads of partitions with two replicas in sync. If a storage server fails now, no other takes over.'
      : 'It is not known yet which servers are up, and which requests fail.',
  );
}

function warning(c: Cluster, map: ClusterMap | undefined, down: number): Verdict {
  const members = subjectsOf(c, 'member_lost');
  const refusing = subjectsOf(c, 'clients_refused');
  const held = heldOf(c, map);

  if (held.length > 0) {
    return warn('A transaction cannot finish', heldText(held));
  }
  if (refusing.length > 0) {
    return warn(
      `${firstOf(refusing, NAMES_MAX, 'server')} ${verb(refusing.length, 'refuses', 'refuse')} new clients`,
      'Clients that are already connected are served.',
    );
  }
  if (down > 0) {
    return warn(downText(c, map, down), ALL_WORK);
  }
  if (members.length > 0) {
    return warn(
      membersText(members),
      'All reads and writes work, because most metadata servers are up.',
    );
  }
  for (const [code, one, several, effect] of [
    ['cut_off', 'is cut off', 'are cut off', 'Some storage servers cannot reach each other.'],
    ['slow_replica', 'is slow', 'are slow', 'Writes are slow only where a slow server is needed.'],
    ['flapping', 'keeps losing contact', 'keep losing contact', 'The other servers do the work.'],
    [
      'slow_disk',
      'has a slow disk',
      'have slow disks',
      'Writes are slow only where a slow disk is needed.',
    ],
  ] as const) {
    const names = subjectsOf(c, code);

    if (names.length > 0) {
      return warn(`${who(c, names)} ${verb(names.length, one, several)}`, effect);
    }
  }
  for (const [code, text] of [
    ['draining', 'being drained'],
    ['behind', 'catching up'],
  ] as const) {
    const names = subjectsOf(c, code);

    if (names.length > 0) {
      return warn(`${who(c, names)} ${verb(names.length, 'is', 'are')} ${text}`, ALL_WORK);
    }
  }
  if (subjectsOf(c, 'archive_forked').length > 0) {
    return warn('The archive has a second history', ALL_WORK);
  }
  if (subjectsOf(c, 'archive_late').length > 0) {
    return warn('The archive is late', ALL_WORK);
  }
  if (reasonsOf(c).some((r) => r.severity === 'bad' || MAY_FAIL.test(r.code ?? ''))) {
    return warn('The cluster has a problem', 'Some requests may fail.');
  }
  return warn('The cluster works, but there is a warning', ALL_WORK);
}

function judge(c: Cluster, map: ClusterMap | undefined): Verdict {
  const p = c.partitions;
  const down = Math.max(0, c.nodes.total - c.nodes.active - subjectsOf(c, 'draining').length);

  if (subjectsOf(c, 'no_quorum').length > 0) {
    return leaderless(map);
  }
  if (c.nodes.total === 0) {
    return bad(
      'No storage server has joined yet',
      `Start one with ${startStorage()}. It appears here automatically.`,
    );
  }
  if (p.offline > 0 || p.under_min_isr > 0) {
    const n = Math.max(p.offline, p.under_min_isr);

    return bad(
      down > 0
        ? downText(c, map, down)
        : p.offline > 0
          ? `${manyFirst(p.offline, 'partition')} ${verb(p.offline, 'has', 'have')} no leader`
          : `${manyFirst(n, 'partition')} ${verb(n, 'refuses', 'refuse')} writes`,
      harmText(c, map),
    );
  }
  return (
    fullVerdict(c, map) ??
    (down > 0 || p.under_replicated > p.moving || reasonsOf(c).some((r) => r.severity !== 'info')
      ? warning(c, map, down)
      : {
          severity: 'info',
          title: 'The cluster is healthy',
          text:
            c.nodes.total === 1
              ? `One server, no replication. It has ${many(p.total, 'partition')}.`
              : `${many(p.total, 'partition')}, ${p.moving > 0 ? `${count(p.moving)} being moved` : 'all replicas in sync'}. All ${c.nodes.total} storage servers are up.`,
        })
  );
}

export function verdict(c: Cluster, map?: ClusterMap, voters: string[] = []): Verdict {
  const v = judge(c, map);
  const told = v.severity === 'info' || !map || subjectsOf(c, 'no_quorum').length > 0;
  const lost = subjectsOf(c, 'member_lost').filter((id) => voters.includes(id)).length;
  const risk = told
    ? ''
    : riskText(map, { lost, voters: voters.length }, subjectsOf(c, 'disk_full'));

  return risk ? { ...v, text: `${v.text} ${risk}` } : v;
}

const TROUBLES = [
  'lost',
  'draining',
  'disk_full',
  'slow_disk',
  'cut_off',
  'slow_replica',
  'flapping',
  'memory',
  'unreachable',
  'same_id',
  'wrong_secret',
];

/* Storage servers that need attention, apart from those that are only catching up. */
export function troubledServers(c: Cluster): { n: number; severity: Severity } {
  const worst = withCode(c, TROUBLES).some((r) => r.severity === 'bad');

  return { n: subjectsOf(c, ...TROUBLES).length, severity: worst ? 'bad' : 'warn' };
}
