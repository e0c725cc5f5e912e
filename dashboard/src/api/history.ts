/* SPDX-License-Identifier: MIT
 *
 * The history of the metrics of all servers, in the time range of the address. */
import { useRef } from 'preact/hooks';
import { METRICS, trimmed, UP, type Past } from '../lib/charts/history.ts';
import { rangeNow, SPANS, windowOf } from '../lib/charts/range.ts';
import { latestMemory, TABLE_MEMORY, tableMetrics } from '../lib/charts/tables.ts';
import type { TableBytes } from '../lib/cluster/layout.ts';
import { callJson, Problem } from './http.ts';
import { usePoll, type Answer } from './poll.ts';
import type { ClusterMap } from './types.ts';

interface Told {
  from: number;
  step: number;
  figures: Record<string, (number | null)[]>;
}

interface Window {
  from: number;
  to: number;
  step: number;
}

interface Server {
  id: string;
  down: boolean; // not asked, because waiting for it would delay all charts
}

async function load(servers: Server[], { from, to, step }: Window, metrics: string): Promise<Past> {
  const query = new URLSearchParams({
    from: String(Math.round(from)),
    to: String(Math.round(to)),
    step: `${step / 1000}s`,
    figures: metrics,
  });
  const told = await Promise.all(
    servers.map(({ id, down }) =>
      down
        ? new Problem({ code: 'node_unreachable', detail: `${id} is down.` })
        : callJson<Told>('GET', `/v1/nodes/${id}/history?${query}`).catch((e: Problem) => e),
    ),
  );
  const first = told.find((t): t is Told => !(t instanceof Problem));

  if (!first) {
    throw told[0] ?? new Problem({ code: 'page', detail: 'there is no server' });
  }
  return trimmed({
    from: first.from,
    step: first.step,
    count: Object.values(first.figures)[0]?.length ?? 0,
    servers: new Map(told.map((t, i) => [servers[i]!.id, t instanceof Problem ? null : t.figures])),
  });
}

function serversOf(map: ClusterMap | undefined): Server[] {
  const nodes = map?.nodes.filter((n) => n.state !== 'removed') ?? [];
  const ids = [...new Set([...nodes, ...(map?.members ?? [])].map((s) => s.id))].sort();

  return ids.map((id) => ({ id, down: nodes.some((n) => n.id === id && n.state === 'fenced') }));
}

const storageOf = (map: ClusterMap | undefined) => serversOf(map && { ...map, members: [] });

/* After a change of the range, the previous values are returned until the new ones have arrived. */
function useRange(servers: Server[], metrics: string): Answer<Past> {
  const last = useRef<Answer<Past>>({ at: 0 });
  const range = rangeNow();
  const answer = usePoll<Past>(
    servers.length > 0 ? `history ${JSON.stringify([range, servers, metrics])}` : null,
    range.until ? 0 : Math.max(5000, SPANS[range.span]!.step),
    () => load(servers, windowOf(range, Date.now()), metrics),
  );

  last.current = answer.data || answer.error ? answer : last.current;
  return last.current;
}

/* The history of one server, or of all servers in the map. */
export const useHistory = (map: ClusterMap | undefined, only?: string): Answer<Past> =>
  useRange(only ? [{ id: only, down: false }] : serversOf(map), METRICS);

export const useTableHistory = (map: ClusterMap | undefined, table: string): Answer<Past> =>
  useRange(storageOf(map), `${UP},${tableMetrics(table)}`);

const DAY = 86_400_000;
const MINUTE = 60_000;

/* The memory of the tables on each server. This takes one request for each server, however many
 * tables there are. The window allows for a clock that differs from that of the servers. */
export function useTableMemory(map: ClusterMap): Map<string, TableBytes> | undefined {
  const last = useRef<Map<string, TableBytes>>(undefined);
  const servers = storageOf(map);
  const key = servers.length > 0 ? `memory ${JSON.stringify(servers)}` : null;
  const { data } = usePoll(key, 10_000, async () => {
    const now = { from: Date.now() - MINUTE, to: Date.now() + MINUTE, step: 6000 };
    const past = await load(servers, now, `${UP},${TABLE_MEMORY}`);

    return new Map([...past.servers].map(([id, told]) => [id, latestMemory(told ?? {})]));
  });

  last.current = data ?? last.current;
  return last.current;
}

/* The history that shows when the metadata servers were up since yesterday. It does not depend on the
 * time range of the charts. */
export function useDay(map: ClusterMap | undefined): Past | undefined {
  const servers = (map?.members ?? []).map(({ id }) => ({ id, down: false }));
  const now = () => ({ from: Date.now() - DAY, to: Date.now(), step: MINUTE });

  return usePoll<Past>(servers.length > 0 ? `day ${JSON.stringify(servers)}` : null, MINUTE, () =>
    load(servers, now(), UP),
  ).data;
}
