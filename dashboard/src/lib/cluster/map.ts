/* SPDX-License-Identifier: MIT
 *
 * Conclusions from the map: which partitions have problems, and the load of each server. */
import type { ClusterMap, Node, Quorum, Severity } from '../../api/types.ts';
import { count, many, sentence, span } from '../format.ts';

export interface Partition {
  name: string;
  table: string;
  siblings: number; // partitions of the table, this one included
  index: number;
  leader: string | null;
  leaderEpoch: number;
  partitionEpoch: number;
  replicas: string[];
  preferred: string; // the server that should lead it
  isr: string[];
  elr: string[];
  adding: string[];
  needed: number; // replicas in sync for a write
  severity: Severity;
  isDoubtful?: boolean; // it is unknown whether one of its servers is up
}

export interface Load {
  leads: number;
  follows: number;
  out: number; // replicas that are not in sync
  missed?: boolean; // requests fail because one of them is not in sync
}

type Replicas = Pick<Partition, 'leader' | 'isr' | 'replicas' | 'adding'>;

/* A replica that a job is still filling is not missed. */
export const isBehind = (p: Replicas, id: string) => !p.isr.includes(id) && !p.adding.includes(id);

export const isUnderReplicated = (p: Replicas) => p.replicas.some((id) => isBehind(p, id));

export function partitionSeverity(p: Replicas, needed: number): Severity {
  if (p.leader === null || p.isr.length < needed) {
    return 'bad';
  }
  return isUnderReplicated(p) ? 'warn' : 'info';
}

export const healthOf = (p: Partition) =>
  p.isDoubtful && p.severity === 'info' ? 'unknown' : p.severity;

export const RANK = { bad: 0, warn: 1, info: 2 };

const sorted = new WeakMap<ClusterMap, Partition[]>(); // cached: there may be 10,000 partitions

/* Partitions with problems first, then by name. */
export function partitionsOf(map: ClusterMap): Partition[] {
  const list = sorted.get(map) ?? sort(map);

  sorted.set(map, list);
  return list;
}

function sort(map: ClusterMap): Partition[] {
  const tables = new Map(map.tables.map((t) => [t.id, t]));
  const list: Partition[] = [];
  const isUnknown = (id: string) => map.responses?.has(id) === false;
  const zones = new Map(map.nodes?.map((n) => [n.id, n.state === 'active' ? n.rack : '']));

  for (const p of map.partitions) {
    const table = tables.get(p.table);

    if (table) {
      const needed = Math.max(table.min_in_sync_replicas, p.awaited ?? 0);
      const zone = table.leader_zone || map.settings?.leader_zone;
      const isInZone = (id: string) => zones.get(id) === zone && p.isr.includes(id);
      // If the first replica is elsewhere, the servers of the zone take turns, so any one will do.
      const choices = [p.replicas[0]!, p.leader ?? '', ...p.replicas];

      list.push({
        name: `${table.name}/${p.partition}`,
        table: table.name,
        siblings: table.partitions,
        index: p.partition,
        leader: p.leader,
        leaderEpoch: p.leader_epoch,
        partitionEpoch: p.partition_epoch,
        replicas: p.replicas,
        preferred: (zone && choices.find(isInZone)) || p.replicas[0]!,
        isr: p.isr,
        elr: p.elr,
        adding: p.adding,
        needed,
        severity: partitionSeverity(p, needed),
        isDoubtful: p.isr.some(isUnknown),
      });
    }
  }
  return list.sort(
    (a, b) =>
      RANK[a.severity] - RANK[b.severity] ||
      (a.severity === 'info' ? 0 : a.isr.length - b.isr.length) ||
      (a.table < b.table ? -1 : a.table > b.table ? 1 : a.index - b.index),
  );
}

/* "12 partitions with 3 replicas each. 1 refuses writes, 4 are under-replicated." */
export function partitionsText(list: Partition[]): string {
  const copies = new Set(list.map((p) => p.replicas.length));
  const each =
    copies.size === 1
      ? ` with ${many([...copies][0]!, 'replica')}${list.length > 1 ? ' each' : ''}`
      : '';
  const what = `${many(list.length, 'partition')}${each}`;
  const told = (which: (p: Partition) => boolean, one: string, more: string) => {
    const n = list.filter(which).length;
    const all = n === list.length && n > 1;

    return n === 0 ? [] : [`${all ? 'all' : count(n)} ${n === 1 ? one : more}`];
  };
  const harm = [
    ...told((p) => p.leader === null, 'has no leader', 'have no leader'),
    ...told((p) => p.leader !== null && p.severity === 'bad', 'refuses writes', 'refuse writes'),
    ...told((p) => p.severity === 'warn', 'is under-replicated', 'are under-replicated'),
    ...told((p) => healthOf(p) === 'unknown', 'is in an unknown state', 'are in an unknown state'),
  ];

  const moving = list.filter((p) => p.adding.length > 0).length;

  if (harm.length === 0 && moving > 0) {
    return `${many(list.length, 'partition')}. ${count(moving)} ${moving === 1 ? 'is' : 'are'} getting new replicas.`;
  }
  return harm.length === 0 ? `${what}, all in sync.` : `${what}. ${sentence(harm.join(', '))}`;
}

/* The severity of the worst partition of each table. */
export function worstOf(map: ClusterMap): Map<string, Severity> {
  const worst = new Map<string, Severity>();

  for (const p of partitionsOf(map)) {
    if (!worst.has(p.table)) {
      worst.set(p.table, p.severity); // the worst partition comes first
    }
  }
  return worst;
}

export function loadsOf(partitions: Partition[]): Map<string, Load> {
  const loads = new Map<string, Load>();

  for (const p of partitions) {
    for (const node of p.replicas) {
      const load = loads.get(node) ?? { leads: 0, follows: 0, out: 0 };

      if (node === p.leader) {
        load.leads++;
      } else if (!isBehind(p, node)) {
        load.follows++;
      } else {
        load.out++;
        load.missed ||= p.severity === 'bad';
      }
      loads.set(node, load);
    }
  }
  return loads;
}

/* Partitions that are not led by their preferred server. `ready` has those whose preferred server
 * could lead now. */
export function secondChoices(partitions: Partition[], nodes: Node[]) {
  const active = new Set(nodes.filter((n) => n.state === 'active').map((n) => n.id));
  const second = partitions.filter((p) => p.leader !== null && p.leader !== p.preferred);
  const ready = second.filter((p) => active.has(p.preferred) && p.isr.includes(p.preferred));

  return { second, ready };
}

/* Metadata servers that do not respond to their leader. */
export const downMembers = (q: Quorum | undefined) =>
  q?.members.filter((m) => m.online === false && m.id !== q.leader) ?? [];

export interface Standing {
  severity: Severity | 'unknown';
  text: string;
}

/* The state of a storage server in two or three words. */
export function standing(n: Node, load: Load | undefined): Standing {
  const needed = (n.memory_bytes ?? 0) - (n.evictable_bytes ?? 0);
  const memory = n.memory_limit_bytes ? needed / n.memory_limit_bytes : 0;

  if (n.doubt) {
    return n.doubt === 'unknown'
      ? { severity: 'unknown', text: 'Unknown' }
      : { severity: 'warn', text: 'Waiting to rejoin' };
  }
  if (n.state === 'fenced') {
    const heard = n.heard_ms_ago ?? (n.heartbeat_at ? Date.now() - n.heartbeat_at : null);

    return {
      severity: load?.missed ? 'bad' : 'warn',
      text: heard === null ? 'Down' : `Down for ${span(heard)}`,
    };
  }
  if (n.sidelined?.disk_full) {
    return { severity: 'warn', text: 'Disk full' };
  }
  if (n.sidelined?.flapping) {
    return { severity: 'warn', text: 'Flapping' };
  }
  if (n.sidelined?.slow_replica) {
    return { severity: 'warn', text: 'Slow' };
  }
  if (n.sidelined?.clock) {
    return { severity: 'warn', text: 'Wrong clock' };
  }
  if (n.sidelined) {
    return { severity: 'warn', text: n.sidelined.slow_disk ? 'Slow disk' : 'Cut off' };
  }
  if (n.state === 'draining') {
    return { severity: 'warn', text: 'Draining' };
  }
  if (memory > 0.85) {
    return { severity: 'warn', text: 'Low on memory' };
  }
  if (load && load.out > 0) {
    return { severity: 'warn', text: `${many(load.out, 'replica')} not in sync` };
  }
  return { severity: 'info', text: 'Active' };
}
