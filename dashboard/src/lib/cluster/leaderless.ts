/* SPDX-License-Identifier: MIT
 *
 * What is true of a cluster whose metadata servers have no leader. Its map no longer changes: no
 * other replica takes over from a server that is down, and writes keep waiting for that server.
 * Leases end, so a leader with followers serves only while one that is in sync confirms it. */
import type { ClusterMap, Node, Responses } from '../../api/types.ts';

export function nodeAsResponding(n: Node, responses: Responses): Node {
  const responds = responses.get(n.id);

  if (n.state === 'removed') {
    return n;
  }
  if (responds === undefined) {
    return n.state === 'fenced' ? n : { ...n, doubt: 'unknown' };
  }
  if (!responds) {
    return { ...n, state: 'fenced' };
  }
  return n.state === 'fenced' ? { ...n, state: 'active', doubt: 'waiting' } : n;
}

export function asResponding(map: ClusterMap, responses: Responses): ClusterMap {
  const isUp = (id: string) => responses.get(id) !== false;
  const waitsForAll = new Set(map.tables.flatMap((t) => (t.acks === 'all' ? [t.id] : [])));

  return {
    ...map,
    responses,
    nodes: map.nodes.map((n) => nodeAsResponding(n, responses)),
    partitions: map.partitions.map((p) => {
      const isr = p.isr.filter(isUp);
      const isConfirmed = isr.length > 1 || p.replicas.length === 1;
      const leader = p.leader !== null && isUp(p.leader) && isConfirmed ? p.leader : null;

      return isr.length === p.isr.length
        ? { ...p, leader }
        : { ...p, leader, isr, awaited: waitsForAll.has(p.table) ? p.isr.length : 0 };
    }),
  };
}

export const silentOf = ({ responses }: ClusterMap): string[] =>
  [...(responses ?? [])].flatMap(([id, responds]) => (responds ? [] : [id])).sort();
