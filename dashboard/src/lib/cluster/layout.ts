/* SPDX-License-Identifier: MIT
 *
 * What the map on the overview shows: the servers of each zone, and what each one holds. */
import type { Cluster, ClusterMap, Node, Quorum, Table } from '../../api/types.ts';
import { sizeTicks } from '../charts/scale.ts';
import { loadsOf, partitionsOf, standing, type Standing } from './map.ts';

export const COLOURS = 6; // tables with a colour of their own; the smaller ones share one

export type TableBytes = Map<string, number>;

/* What a server gets from the split that is running. */
export interface Portion {
  table: string;
  replicas: number;
  progress: number; // of the whole split
}

export interface Storage {
  isMeasured: boolean; // otherwise its memory is unknown
  bytes: number;
  limit: number; // 0: none
  tables: number[]; // bytes, in the order of Layout.tables
  leaders: number;
  replicas: number;
  arriving: number; // replicas
  leaving: number;
  split: Portion | undefined;
}

export interface Server {
  id: string;
  zone: string;
  standing: Standing;
  down: boolean;
  storage?: Storage;
  vote?: string; // of a metadata server: "voter", "standby", "metadata leader"
}

export interface Zone {
  name: string; // '': the servers that have none
  servers: Server[];
}

export interface Layout {
  zones: Zone[];
  tables: { name: string; bytes: number }[]; // the largest, with all their replicas
  otherBytes: number;
  storageCount: number;
}

export interface Sources {
  map: ClusterMap;
  nodes: Node[];
  quorum: Quorum | undefined;
  memory: Map<string, TableBytes> | undefined; // by server
  splitTable: Table | undefined;
}

const collator = new Intl.Collator('en', { numeric: true });

function tally(names: string[]): Map<string, number> {
  const counts = new Map<string, number>();

  for (const name of names) {
    counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  return counts;
}

/* Sorted by name, so that tables of similar size do not keep swapping colours. */
function largest({ map, memory }: Sources): Layout['tables'] {
  const reports = [...(memory?.values() ?? [])];

  return map.tables
    .map(({ name }) => ({ name, bytes: reports.reduce((n, r) => n + (r.get(name) ?? 0), 0) }))
    .filter((table) => table.bytes > 0)
    .sort((a, b) => b.bytes - a.bytes)
    .slice(0, COLOURS)
    .sort((a, b) => collator.compare(a.name, b.name));
}

function portionOf(table: Table | undefined, id: string): Portion | undefined {
  const split = table?.split;
  const server = split?.servers.find((s) => s.name === id);

  if (!table || !split || !server) {
    return undefined;
  }
  return {
    table: table.name,
    replicas: server.replicas,
    progress: split.state === 'switching' ? 1 : split.progress,
  };
}

function storageServers(
  { map, nodes, memory, splitTable }: Sources,
  tables: Layout['tables'],
): Server[] {
  const loads = loadsOf(partitionsOf(map));
  const arriving = tally(map.partitions.flatMap((p) => p.adding));
  const leaving = tally(map.partitions.flatMap((p) => p.removing));

  return nodes.map((n) => {
    const load = loads.get(n.id) ?? { leads: 0, follows: 0, out: 0 };
    const down = n.state === 'fenced'; // then its figures are old

    return {
      id: n.id,
      zone: n.rack,
      standing: standing(n, load),
      down,
      storage: {
        isMeasured: !down && n.memory_bytes !== undefined,
        bytes: down ? 0 : (n.memory_bytes ?? 0),
        limit: n.memory_limit_bytes ?? 0,
        tables: tables.map((t) => (down ? 0 : (memory?.get(n.id)?.get(t.name) ?? 0))),
        leaders: load.leads,
        replicas: load.leads + load.follows + load.out,
        arriving: arriving.get(n.id) ?? 0,
        leaving: leaving.get(n.id) ?? 0,
        split: portionOf(splitTable, n.id),
      },
    };
  });
}

/* A server that has both services appears once. */
function withMembers(storage: Server[], { map, quorum }: Sources): Server[] {
  const servers = new Map(storage.map((s) => [s.id, s]));

  for (const { id, role, online } of quorum?.members ?? []) {
    const leads = id === quorum?.leader;
    const down = online === false && !leads;
    const server: Server = servers.get(id) ?? {
      id,
      zone: map.members.find((m) => m.id === id)?.rack ?? '',
      standing: down
        ? { severity: 'warn', text: 'Down' }
        : online === null
          ? { severity: 'unknown', text: 'Unknown' }
          : { severity: 'info', text: 'Active' },
      down,
    };

    servers.set(id, { ...server, vote: leads ? 'metadata leader' : role });
  }
  return [...servers.values()];
}

export function layoutOf(sources: Sources): Layout {
  const tables = largest(sources);
  const nodes = sources.nodes.filter((n) => n.state !== 'removed');
  const storage = storageServers({ ...sources, nodes }, tables);
  const servers = withMembers(storage, sources).sort(
    (a, b) => Number(!a.storage) - Number(!b.storage) || collator.compare(a.id, b.id),
  );
  const names = [...new Set(servers.map((s) => s.zone))].sort(
    (a, b) => Number(!a) - Number(!b) || collator.compare(a, b),
  );

  return {
    zones: names.map((name) => ({ name, servers: servers.filter((s) => s.zone === name) })),
    tables,
    otherBytes: storage.reduce((n, s) => n + otherBytes(s.storage!), 0),
    storageCount: storage.length,
  };
}

export const otherBytes = (s: Storage): number =>
  Math.max(0, s.bytes - s.tables.reduce((a, b) => a + b, 0));

/* The bytes that the width of a tile stands for if its server has no limit, or 0 if all have one.
 * Such a bar takes at most half of the width, so that it does not look like a full server. */
export function scaleOf(servers: Pick<Storage, 'bytes' | 'limit'>[]): number {
  const unlimited = servers.filter((s) => s.limit === 0).map((s) => s.bytes);

  return unlimited.length > 0 ? 2 * sizeTicks(Math.max(1, ...unlimited)).at(-1)! : 0;
}

export function toleranceText({ tolerates, nodes }: Cluster): string {
  if (!tolerates || nodes.total < 2) {
    return '';
  }
  if (!tolerates.server) {
    return 'Losing one server could stop some writes.';
  }
  return `Writes survive the loss of any one ${tolerates.zone ? 'server or zone' : 'server'}.`;
}
