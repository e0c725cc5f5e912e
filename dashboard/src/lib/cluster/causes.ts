/* SPDX-License-Identifier: MIT
 *
 * The reasons for the verdict: servers first, then the effect on partitions, by table. Each reason is
 * one row, however many servers or tables it concerns. */
import type { Cluster, ClusterMap, Reason, Severity } from '../../api/types.ts';
import { restart } from '../advice.ts';
import { firstOf, listed, many, moment, sentence, stopped } from '../format.ts';
import { href } from '../route.ts';
import { NAMES_MAX, mainReasons, subjectsOf, verb } from './health.ts';
import { silentOf } from './leaderless.ts';
import { partitionsOf, type Partition } from './map.ts';

export interface Cause {
  severity: Severity;
  subject: string;
  text: string; // the rest of the sentence after `subject`; commands are in backticks
  since?: number;
  mendsInMs?: number;
  address: string;
  act: string; // what its link says
}

interface Text {
  one?: string; // default: the text from the server
  many?: string;
}

/* Texts by the code of a reason, or by its severity and code. Several servers with the same reason
 * share one text. */
const TEXTS: Record<string, Text> = {
  lost: {}, // see restartText
  member_lost: {},
  archive_late: {
    one: 'is late with the archive: recent changes or backups are missing from it.',
    many: 'are late with their archives: recent changes or backups are missing from them.',
  },
  archive_forked: {
    one: 'has a second history in its archive. If a copy of this cluster writes to it, give the copy another archive.',
    many: 'have second histories in their archives. If a copy of this cluster writes to them, give the copy another archive.',
  },
  behind: { many: 'are catching up.' },
  draining: { many: 'are being drained.' },
  'warn memory': {
    many: 'are close to their memory limits, at which they refuse writes. Delete items, add a server, or raise memory_limit.',
  },
  'bad memory': {
    many: 'have reached their memory limits and refuse writes. Delete items, add a server, or raise memory_limit.',
  },
  slow_disk: {
    many: 'have slow disks. Look for failing disks, throttled volumes, or other programs that use them.',
  },
  slow_replica: {
    many: 'are much slower than the other replicas. Check their networks, processors and disks.',
  },
  flapping: {
    many: 'keep losing contact. Check whether their machines swap or are paused, and their networks.',
  },
  cut_off: {
    many: 'are cut off from other storage servers. Check the firewalls and proxies between them.',
  },
  disk_full: {
    one: 'has a full disk. Free up space on the disk (never delete files in data_dir), enlarge it, or delete items.',
    many: 'have full disks. Free up space on the disks (never delete files in data_dir), enlarge them, or delete items.',
  },
};

/* The systemd service of a server. Of those that have both roles, the first one is called as in
 * standalone.yaml, and the others have joined it. */
function unitOf(id: string, code: string, map: ClusterMap | undefined): string {
  const has = (servers: { id: string }[] = []) => servers.some((s) => s.id === id);

  if (has(map?.nodes) && has(map?.members)) {
    return id.startsWith('standalone') ? 'kvs@standalone' : 'kvs@join';
  }
  return code === 'lost' ? 'kvs@storage' : 'kvs@metadata';
}

/* In Kubernetes, a server has the name of its pod and an address such as
 * NAME.kvs-storage.default.svc:9300. A pod's log is deleted with it, so the log comes first. */
function restartText(code: string, names: string[], map: ClusterMap | undefined): string {
  const servers = [...(map?.nodes ?? []), ...(map?.members ?? [])];
  const hostOf = (id: string) =>
    /\/\/(.*):\d+/.exec(servers.find((s) => s.id === id)?.endpoints?.[0] ?? '')?.[1] ?? id;
  const machineOf = (id: string) =>
    /^(127\.|localhost$|\[::1])/.test(hostOf(id)) ? id : hostOf(id);
  const pod = names.length > 1 ? 'NAME' : names[0];
  const steps = [...new Set(names.map((id) => unitOf(id, code, map)))].map((unit) => {
    const machines = names.filter((id) => unitOf(id, code, map) === unit).map(machineOf);

    return `On ${firstOf([...new Set(machines)], NAMES_MAX)}, ${restart(unit)}`;
  });

  return names.some((id) => /\.svc(\.|$)/.test(hostOf(id)))
    ? `went down. Log: \`kubectl logs ${pod}\`. Restart: \`kubectl delete pod ${pod}\`.`
    : `went down. ${steps.join(' ')}`;
}

/* A voter that was removed as a storage server must not be restarted, so it keeps its own text. */
const kindOf = (r: Reason) =>
  r.advice?.includes('quorum remove')
    ? undefined
    : [r.code ?? '', `${r.severity} ${r.code}`].find((kind) => TEXTS[kind]);

function pageOf({ code, subject }: Reason, map: ClusterMap | undefined) {
  if (code === 'archive_late' || code === 'archive_forked') {
    return 'archive';
  }
  if (code === 'no_quorum' || code === 'member_lost') {
    return 'metadata';
  }
  if (!subject || code === 'no_nodes' || map?.nodes.some((n) => n.id === subject)) {
    return 'storage';
  }
  return map?.members?.some((m) => m.id === subject) ? 'metadata' : 'partitions';
}

/* "Affected: orders (3 of 8), carts and 12 more tables." */
function affected(list: Partition[]): string {
  const tables = new Map<string, { hit: number; of: number }>();

  for (const { table, siblings } of list) {
    tables.set(table, { hit: (tables.get(table)?.hit ?? 0) + 1, of: siblings });
  }
  const names = [...tables]
    .sort(([a, x], [b, y]) => y.hit - x.hit || (a < b ? -1 : 1))
    .map(([table, { hit, of }]) => (hit === of ? table : `${table} (${hit} of ${of})`));

  return `Affected: ${firstOf(names, NAMES_MAX, 'table')}.`;
}

const lacks = (p: Partition, id: string) => p.replicas.includes(id) && !p.isr.includes(id);

/* A command at the end of an advice is shown as code, and so is not capitalized. */
const adviceText = (advice: string) => sentence(advice.replace(/(?<=^|: )kvsctl .*/, '`$&`'));

const DOWN = /^(member_)?lost$/;
const SAME_MS = 15_000; // servers notice the same problem seconds apart

function causeOf(reasons: Reason[], map: ClusterMap | undefined, list: Partition[]): Cause {
  const first = reasons[0]!;
  const named = reasons.filter((r) => r.subject && r.subject !== 'cluster');
  const names = named.map((r) => r.subject!).sort();
  const page = pageOf(first, map);
  const kind = kindOf(first) ?? '';
  const known = DOWN.test(kind)
    ? restartText(kind, names, map)
    : TEXTS[kind]?.[names.length > 1 ? 'many' : 'one'];
  const text =
    known ?? [sentence(first.text), ...(first.advice ? [adviceText(first.advice)] : [])].join(' ');
  const late = first.code === 'behind' ? list.filter((p) => names.some((id) => lacks(p, id))) : [];
  const one = names.length === 1 ? names[0] : undefined;
  const name = { archive: '', metadata: '', storage: 'server', partitions: 'find' }[page];
  const since = reasons.flatMap((r) => r.since_at ?? []);
  const apart = Math.max(...since) - Math.min(...since) > SAME_MS; // then each shows its time
  const told = apart
    ? named
        .sort((a, b) => (a.since_at ?? 0) - (b.since_at ?? 0))
        .map((r) => `${r.subject}${r.since_at ? ` (${moment(r.since_at)})` : ''}`)
    : names;

  return {
    severity: first.severity,
    subject: told.length > 0 ? firstOf(told, 2 * NAMES_MAX) : first.subject ? 'The cluster' : '',
    text:
      (first.subject && !known ? text.charAt(0).toLowerCase() + text.slice(1) : text) +
      (late.length > 0 ? ` ${affected(late)}` : ''),
    since: since.length > 0 && !apart ? Math.min(...since) : undefined,
    mendsInMs: first.mends_in_ms,
    address: href(page, one && name ? { [name]: one } : {}),
    act:
      page === 'archive'
        ? 'Show the archive'
        : `Show ${one ?? (page === 'partitions' ? 'partitions' : `${page} servers`)}`,
  };
}

/* Which servers could lead again once they are started: "start storage-2 or storage-3" if each of
 * them could lead all these partitions. */
function startText(list: Partition[]): string {
  const able = list.map((p) => [...p.isr, ...p.elr]);
  const all = [...new Set(able.flat())].sort();
  const names = able.every((ids) => ids.length === all.length)
    ? listed(all, 'or')
    : firstOf(all, NAMES_MAX, 'server');
  const them = able.some((ids) => ids.length === 0) ? 'some of them' : 'them';

  return all.length === 0
    ? 'No in-sync replica is left. You can elect one that is out of sync, but recent writes may be lost.'
    : `To bring ${verb(list.length, 'it', them)} back, start ${names}.`;
}

/* Returns a cause for the partitions without a leader, and one for those that refuse writes. */
function harms(
  all: Partition[],
  since: (code: string) => number | undefined,
  hasQuorum: boolean,
): Cause[] {
  const row = (list: Partition[], text: string, code: string, show: string): Cause[] => {
    const [one] = list;
    const alone = list.length === 1;
    const find = alone
      ? one!.name
      : list.every((p) => p.table === one!.table)
        ? `${one?.table}/`
        : '';

    return one
      ? [
          {
            severity: 'bad',
            subject: alone ? one.name : many(list.length, 'partition'),
            text: alone ? text : `${text} ${affected(list)}`,
            since: since(code),
            address: href('partitions', { find, show }),
            act: 'Show partitions',
          },
        ]
      : [];
  };
  const offline = all.filter((p) => p.leader === null);
  const refuse = all.filter((p) => p.leader !== null && p.severity === 'bad');

  return [
    ...row(
      offline,
      `${verb(offline.length, 'has', 'have')} no leader.${hasQuorum ? ` ${startText(offline)}` : ''}`,
      'no_leader',
      'offline',
    ),
    ...row(
      refuse,
      `${verb(refuse.length, 'refuses', 'refuse')} writes: too few replicas are in sync.`,
      'too_few_in_sync',
      'refusing',
    ),
  ];
}

/* One cause for each partition that tables wait for. It names all of them. */
function holds(reasons: Reason[]): Cause[] {
  return [...new Set(reasons.flatMap((r) => r.waits_for ?? []))].map((home) => {
    const all = reasons.filter((r) => r.waits_for === home);
    const { severity, text, advice = '', since_at: since } = all[0]!;

    return {
      severity,
      subject: listed(all.map((r) => r.subject!).sort()),
      text: `${stopped(text.replace(/^has/, verb(all.length, 'has', 'have')))} ${adviceText(advice)}`,
      since,
      address: href('partitions', { find: home }),
      act: `Show ${home}`,
    };
  });
}

const FIRST = /^(no_quorum|no_nodes|lost|member_lost|disk_full)$/;
const EFFECT = /^(draining|behind)$/; // not shown if the server's disk is full, which causes them

/* Returns the reasons of the cluster, with one for each server that is down. Without a metadata
 * leader, these are the servers that do not respond. They replace that reason, as its cause. */
function reasonsOf(c: Cluster, map: ClusterMap | undefined): Reason[] {
  const lost = subjectsOf(c, 'lost');
  const known = [...lost, ...subjectsOf(c, 'member_lost')];
  const silent = map ? silentOf(map) : [];
  const codeOf = (id: string) => (map?.nodes.some((n) => n.id === id) ? 'lost' : 'member_lost');
  const isNeedless = ({ code = '', subject = '' }: Reason) =>
    (code === 'member_lost' && lost.includes(subject)) ||
    (DOWN.test(code) && map?.responses?.get(subject));

  return mainReasons(c).flatMap((r) => {
    if (typeof r === 'string') {
      return [{ severity: 'warn', text: r }];
    }
    if (r.code === 'no_quorum' && silent.length > 0) {
      return silent
        .filter((id) => !known.includes(id))
        .map((subject) => ({ ...r, code: codeOf(subject), subject }));
    }
    return isNeedless(r) ? [] : [r];
  });
}

/* Returns servers that are down first, then the effect on partitions, then the rest. The partitions
 * are taken from the map, because the reasons in `c` name only some of them. */
export function causes(c: Cluster, map?: ClusterMap): Cause[] {
  const reasons = reasonsOf(c, map);
  const full = subjectsOf(c, 'disk_full');
  const since = (code: string) =>
    reasons.flatMap((r) => (r.code === code && r.since_at ? [r.since_at] : [])).sort()[0];
  const list = map?.partitions ? partitionsOf(map) : [];
  const partitions = harms(list, since, map?.responses === undefined);
  const groups = new Map<string, Reason[]>();

  for (const r of reasons) {
    const told = EFFECT.test(r.code ?? '') && full.includes(r.subject ?? '');
    const isOfMap = r.code !== 'transaction_stuck' && pageOf(r, map) === 'partitions';

    if (!told && !r.waits_for && (partitions.length === 0 || !isOfMap)) {
      const key = kindOf(r) ?? `${r.subject} ${r.text}`;

      groups.set(key, [...(groups.get(key) ?? []), r]);
    }
  }
  const rows = (first: boolean) =>
    [...groups.values()]
      .filter(([r]) => FIRST.test(r!.code ?? '') === first)
      .map((group) => causeOf(group, map, list));

  return [...rows(true), ...partitions, ...holds(reasons), ...rows(false)];
}
