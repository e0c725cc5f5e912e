/* SPDX-License-Identifier: MIT
 *
 * The storage servers side by side, to see which one differs. The details of a server open below
 * its row. */
import { Fragment } from 'preact';
import { useMemo } from 'preact/hooks';
import { useHistory } from '../api/history.ts';
import { usePoll } from '../api/poll.ts';
import { useMap, useNodes } from '../api/servers.ts';
import type { Node, Quorum } from '../api/types.ts';
import { Share, held } from '../components/cluster/Balance.tsx';
import { FinishRemoval, useHalfRemoved } from '../components/cluster/FinishRemoval.tsx';
import { Head } from '../components/Head.tsx';
import { Health } from '../components/Icon.tsx';
import { ServerDetail } from '../components/cluster/ServerDetail.tsx';
import { Spark } from '../components/charts/Spark.tsx';
import { Empty, Loaded } from '../components/State.tsx';
import { mayForCluster } from '../lib/access.ts';
import { startStorage } from '../lib/advice.ts';
import { loadsOf, partitionsOf, standing, type Load } from '../lib/cluster/map.ts';
import { bytes, count, many, perSecond, span } from '../lib/format.ts';
import { joined, lineOf, sum, type Past } from '../lib/charts/history.ts';
import { go, here, href, route, text } from '../lib/route.ts';

/* A column is shown only if at least one server reports its value. */
interface Columns {
  memory: boolean;
  requests: boolean;
  lag: boolean;
  sync: boolean;
  version: boolean;
  most: number; // partitions on one server
  limits: Set<number>; // memory limits; 0: no limit
  busiest: number; // requests a second at the top of the sparklines
}

function columnsOf(nodes: Node[], loads: Map<string, Load>, past: Past | undefined): Columns {
  const told = (f: (n: Node) => number | undefined) => nodes.some((n) => f(n) !== undefined);
  const lines = nodes.flatMap((n) => requests(past, n.id));

  return {
    memory: told((n) => n.memory_bytes),
    requests: told((n) => n.reads_per_second),
    lag: told((n) => n.lag),
    sync: nodes.some((n) => n.sync_ms),
    version: nodes.some((n) => n.version),
    most: Math.max(1, ...[...loads.values()].map(held)),
    limits: new Set(
      nodes.flatMap((n) => (n.memory_bytes === undefined ? [] : [n.memory_limit_bytes ?? 0])),
    ),
    busiest: Math.max(1, ...lines.map((v) => v ?? 0)),
  };
}

const requests = (past: Past | undefined, id: string) =>
  past ? joined([lineOf(past, 'reads', id), lineOf(past, 'writes', id)], sum) : [];

function heartbeat(n: Node): string {
  const ago = n.heard_ms_ago ?? (n.heartbeat_at ? Date.now() - n.heartbeat_at : null);

  return ago === null ? '' : `${ago < 10_000 ? `${(ago / 1000).toFixed(1)} s` : span(ago)} ago`;
}

/* "3 servers in 2 zones. 1 is down." */
function summary(nodes: Node[], loads: Map<string, Load>): string {
  const zones = new Set(nodes.map((n) => n.rack).filter(Boolean)).size;
  const down = nodes.filter((n) => n.state === 'fenced').length;
  const look =
    nodes.filter((n) => ['warn', 'bad'].includes(standing(n, loads.get(n.id)).severity)).length -
    down;
  const unknown = nodes.filter((n) => n.doubt === 'unknown').length;
  const told = (n: number, one: string, more: string) =>
    n === 0 ? '' : ` ${n === nodes.length && n > 1 ? 'All' : count(n)} ${n === 1 ? one : more}.`;

  return `${many(nodes.length, 'server')}${zones > 0 ? ` in ${many(zones, 'zone')}` : ''}.${told(down, 'is down', 'are down')}${told(look, 'needs attention', 'need attention')}${told(unknown, 'is in an unknown state', 'are in an unknown state')}`;
}

function memoryTitle(limits: Set<number>): string {
  const [limit] = limits;

  return limits.size > 1 ? 'Memory' : `Memory (${limit ? `limit: ${bytes(limit)}` : 'no limit'})`;
}

/* The bar shows a percentage of the limit, so there is none without a limit. */
function Memory({ node, shared }: { node: Node; shared: boolean }) {
  const { memory_bytes: used, memory_limit_bytes: limit } = node;

  if (used === undefined) {
    return <span class="faint">unknown</span>;
  }
  if (!limit) {
    return (
      <>
        {bytes(used)}
        {!shared && <small>no limit</small>}
      </>
    );
  }
  return (
    <>
      <div class="bar">
        <i
          class={used / limit > 0.85 ? 'hatch' : 'fill'}
          style={{ width: `${Math.min(1, used / limit) * 100}%` }}
        />
      </div>
      <small>
        {bytes(used)}
        {!shared && ` of ${bytes(limit)}`}
      </small>
    </>
  );
}

function Row({
  node: n,
  load,
  columns,
  chosen,
  past,
}: {
  node: Node;
  load: Load | undefined;
  columns: Columns;
  chosen: boolean;
  past: Past | undefined;
}) {
  const state = standing(n, load);
  const up = n.state !== 'fenced'; // if it is down, its figures are old

  return (
    <tr
      data-id={n.id}
      class={chosen ? 'on' : ''}
      onClick={() => go(here({ server: chosen ? undefined : n.id }), true)}
    >
      <td>
        <button class="name" aria-pressed={chosen}>
          {n.id}
        </button>
        {n.rack && <small>zone {n.rack}</small>}
      </td>
      <td>
        <Health severity={state.severity} /> {state.text}
      </td>
      <td data-l="Leaders and followers" class="share">
        <div class="bar">
          <Share load={load} most={columns.most} />
        </div>
        <small>
          {many(load?.leads ?? 0, 'leader')}, {many(load ? load.follows + load.out : 0, 'follower')}
        </small>
      </td>
      {columns.memory && (
        <td data-l="Memory" class="memory">
          {up && <Memory node={n} shared={columns.limits.size === 1} />}
        </td>
      )}
      {columns.requests && (
        <>
          <td class="sp">
            <Spark values={requests(past, n.id)} max={columns.busiest} />
          </td>
          <td class="num fit" data-l="Requests">
            {up &&
              n.reads_per_second !== undefined &&
              perSecond(n.reads_per_second + (n.writes_per_second ?? 0))}
          </td>
        </>
      )}
      {columns.lag && (
        <td class={`num ${up && (n.lag ?? 0) > 1000 ? 'warn' : ''}`} data-l="Records behind">
          {up && n.lag !== undefined && count(n.lag)}
        </td>
      )}
      {columns.sync && (
        <td class={`num ${up && n.sidelined?.slow_disk ? 'warn' : ''}`} data-l="Disk sync">
          {up && n.sync_ms ? `${n.sync_ms.toFixed(n.sync_ms < 10 ? 1 : 0)} ms` : ''}
        </td>
      )}
      {columns.version && (
        <td class="num" data-l="Version">
          {n.version}
        </td>
      )}
      <td class="num wide" data-l="Heartbeat">
        {heartbeat(n)}
      </td>
    </tr>
  );
}

function Servers({
  nodes,
  loads,
  chosen,
  past,
}: {
  nodes: Node[];
  loads: Map<string, Load>;
  chosen: string;
  past: Past | undefined;
}) {
  const columns = columnsOf(nodes, loads, past);
  const width =
    4 +
    [columns.memory, columns.lag, columns.sync, columns.version].filter(Boolean).length +
    (columns.requests ? 2 : 0);

  return (
    <table class="pick">
      <thead>
        <tr>
          <th>Server</th>
          <th>State</th>
          <th>Leaders and followers</th>
          {columns.memory && <th>{memoryTitle(columns.limits)}</th>}
          {columns.requests && <th colSpan={2}>Requests</th>}
          {columns.lag && <th class="num">Records behind</th>}
          {columns.sync && <th class="num">Disk sync</th>}
          {columns.version && <th class="num">Version</th>}
          <th class="num wide">Heartbeat</th>
        </tr>
      </thead>
      <tbody>
        {nodes.map((n) => (
          <Fragment key={n.id}>
            <Row
              node={n}
              load={loads.get(n.id)}
              columns={columns}
              chosen={n.id === chosen}
              past={past}
            />
            {n.id === chosen && (
              <tr class="more">
                <td colSpan={width}>
                  <ServerDetail node={n} />
                </td>
              </tr>
            )}
          </Fragment>
        ))}
      </tbody>
    </table>
  );
}

export function Storage() {
  const answer = useNodes();
  const map = useMap();
  const loads = useMemo(
    () => (map.data ? loadsOf(partitionsOf(map.data)) : new Map<string, Load>()),
    [map.data],
  );
  const past = useHistory(map.data).data;
  const nodes = useMemo(() => {
    return [...(answer.data?.nodes ?? [])].sort((a, b) =>
      a.id.localeCompare(b.id, 'en', { numeric: true }),
    );
  }, [answer.data]);
  const chosen = text(route.value, 'server');
  const members = usePoll<Quorum>('/v1/quorum').data?.members;
  const halfRemoved = useHalfRemoved();

  return (
    <>
      <Head title="Storage servers" text={nodes.length > 0 && summary(nodes, loads)}>
        {nodes.length > 1 && mayForCluster('operator') && (
          <a class="btn" href={href('overview', { plan: 'balance' })}>
            Plan a balance
          </a>
        )}
      </Head>
      <Loaded answer={answer}>
        {() =>
          nodes.length === 0 ? (
            <Empty title="No storage server has joined yet">
              Start one with <code>{startStorage()}</code>. It appears here automatically.
            </Empty>
          ) : (
            <>
              <Servers nodes={nodes} loads={loads} chosen={chosen} past={past} />
              {halfRemoved?.map((id) => (
                <FinishRemoval key={id} id={id} />
              ))}
              {chosen && members && ![...nodes, ...members].some((n) => n.id === chosen) && (
                <Empty title={`${chosen} is not part of the cluster`}>
                  If it was removed, it no longer holds any data, and you can stop its process.
                </Empty>
              )}
            </>
          )
        }
      </Loaded>
    </>
  );
}
