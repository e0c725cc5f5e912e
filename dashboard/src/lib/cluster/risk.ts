/* SPDX-License-Identifier: MIT
 *
 * What one more failure would stop, while servers or replicas are missing. */
import type { ClusterMap } from '../../api/types.ts';
import { firstOf, listed } from '../format.ts';
import { partitionsOf, type Partition } from './map.ts';

const TABLES_MAX = 2;
const ANY = 'one more server';

/* Which requests a partition refuses if it loses one more in-sync replica; '': none. */
function lossOf({ leader, isr, needed }: Partition, writable: string[]): string {
  if (leader === null) {
    return '';
  }
  return isr.length === 1
    ? writable.length < needed
      ? 'reads of'
      : 'all requests to'
    : writable.length === needed
      ? 'writes to'
      : '';
}

/* full: servers that refuse writes, because their disks are full. */
function storageRisk(map: ClusterMap, full: string[]): string {
  const all = partitionsOf(map);
  const able = map.nodes.flatMap(({ id, state }) =>
    state === 'fenced' || full.includes(id) ? [] : [id],
  );
  const weak = able.length < map.nodes.length || all.some((p) => p.severity !== 'info');
  const losses = new Map<string, { tables: Set<string>; whose: Set<string> }>();

  for (const p of weak ? all : []) {
    const writable = p.isr.filter((id) => !full.includes(id));
    const loss = lossOf(p, writable);

    if (loss) {
      const { tables, whose } = losses.get(loss) ?? { tables: new Set(), whose: new Set() };
      const ids = p.isr.length === 1 ? p.isr : writable;

      tables.add(p.table);
      whose.add(able.every((id) => ids.includes(id)) ? ANY : [...ids].sort().join(' or '));
      losses.set(loss, { tables, whose });
    }
  }
  const sure = [...losses.values()].every(({ whose }) => whose.size === 1);
  const stops = new Map<string, string[]>(); // by the server whose failure has this effect

  for (const [loss, { tables, whose }] of losses) {
    const who = sure ? [...whose][0]! : ANY;
    const what = `${loss} table${tables.size > 1 ? 's' : ''} ${firstOf([...tables].sort(), TABLES_MAX)}`;

    stops.set(who, [...(stops.get(who) ?? []), what]);
  }
  return [...stops]
    .sort(([a], [b]) => Number(b === ANY) - Number(a === ANY))
    .map(([who, what]) => `If ${who} fails, ${listed(what)} ${sure ? 'stop' : 'can stop'}.`)
    .join(' ');
}

/* Failovers need a metadata leader, which needs a majority. lost: the voters that are down. */
export function riskText(
  map: ClusterMap,
  { lost, voters }: { lost: number; voters: number },
  full: string[],
): string {
  const last = lost > 0 && 2 * (voters - lost - 1) <= voters;

  return [storageRisk(map, full), last ? 'If one more voter fails, there can be no failover.' : '']
    .filter(Boolean)
    .join(' ');
}
