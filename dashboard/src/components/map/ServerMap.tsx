/* SPDX-License-Identifier: MIT
 *
 * The map of the cluster: its servers by zone, what they hold, and what is moving or would move. */
import { useMemo, useState } from 'preact/hooks';
import { useTableMemory } from '../../api/history.ts';
import { usePlan, type Plan } from '../../api/plans.ts';
import { usePoll } from '../../api/poll.ts';
import { useNodes, useQuorum } from '../../api/servers.ts';
import type { Cluster, ClusterMap, Job, Table } from '../../api/types.ts';
import { mayForCluster } from '../../lib/access.ts';
import {
  layoutOf,
  scaleOf,
  toleranceText,
  type Layout,
  type Zone,
} from '../../lib/cluster/layout.ts';
import { outlookText, tripsText } from '../../lib/cluster/zones.ts';
import { bytes, many } from '../../lib/format.ts';
import { href } from '../../lib/route.ts';
import { moveBetweenRows } from '../../lib/rows.ts';
import { Icon } from '../Icon.tsx';
import { Activity } from './Activity.tsx';
import { PlanBox } from './PlanBox.tsx';
import { Tile, type Look } from './Tile.tsx';

const ROOMY_MAX = 18; // storage servers; beyond that, tiles are small
const NOISE = 0.01; // the memory of servers and of tables is not read at the same moment

interface ZoneProps {
  cluster: Cluster;
  zone: Zone;
  titled: boolean;
  look: Look;
  plan: Plan | undefined;
}

function ZoneFacts({ cluster, name }: { cluster: Cluster; name: string }) {
  const outlook = cluster.zones?.find((zone) => zone.name === name);
  const trips = tripsText(cluster, name);

  return (
    <>
      {outlook && cluster.status !== 'unavailable' && (
        <small class="fact">
          {!outlook.can_be_lost && <Icon name="warn" />} {outlookText(outlook)}
        </small>
      )}
      {trips && <small class="fact">{trips}</small>}
    </>
  );
}

function ZoneBox({ cluster, zone, titled, look, plan }: ZoneProps) {
  const storage = zone.servers.filter((s) => s.storage);
  const members = zone.servers.filter((s) => !s.storage);
  const used = storage.reduce((n, s) => n + s.storage!.bytes, 0);
  const title = zone.name || (storage.length > 0 ? 'No zone' : 'Metadata servers');

  return (
    <div class={`zone ${storage.length > 0 ? '' : 'whole'}`} role="group" aria-label={title}>
      {titled && (
        <h3>
          {title}
          {storage.length > 0 && (
            <small>
              {many(storage.length, 'storage server')}
              {storage.every((s) => s.storage!.isMeasured) && `, ${bytes(used)}`}
            </small>
          )}
        </h3>
      )}
      {(look.dense ? [zone.servers] : [storage, members]).map(
        (servers, i) =>
          servers.length > 0 && (
            <div key={i} class={`tiles ${i ? 'quorum' : ''}`}>
              {servers.map((s) => (
                <Tile key={s.id} server={s} look={look} change={plan?.changes.get(s.id)} />
              ))}
            </div>
          ),
      )}
      <ZoneFacts cluster={cluster} name={zone.name} />
    </div>
  );
}

interface LegendProps {
  layout: Layout;
  scale: string;
  splitTable: Table | undefined;
  onPoint: (colour: number | undefined) => void;
}

function scaleText(servers: { limit: number }[], scale: number): string {
  if (servers.some((s) => s.limit > 0)) {
    return `A full bar is the server's memory limit${scale ? ', if it has one' : ''}.`;
  }
  return scale ? 'No memory limit is set, so the bars only compare sizes.' : '';
}

/* Pointing at a table shows where it is. */
function Legend({ layout, scale, splitTable, onPoint }: LegendProps) {
  const named = layout.tables.reduce((n, t) => n + t.bytes, 0);
  const other = splitTable ? `other, with the copy of ${splitTable.name}` : 'other';

  return (
    <p class="legend" onPointerLeave={() => onPoint(undefined)}>
      {layout.tables.map((t, i) => (
        <a
          key={t.name}
          href={href('tables', { table: t.name })}
          onPointerEnter={() => onPoint(i)}
          onFocus={() => onPoint(i)}
          onBlur={() => onPoint(undefined)}
        >
          <i data-colour={i} />
          {t.name} <small>{bytes(t.bytes)}</small>
        </a>
      ))}
      {layout.otherBytes > named * NOISE && (
        <span>
          <i data-colour="other" />
          {layout.tables.length > 0 ? other : 'memory'} <small>{bytes(layout.otherBytes)}</small>
        </span>
      )}
      <span class="scale">
        {scale && (
          <>
            <span>Sizes count all replicas.</span> <span>{scale}</span>
          </>
        )}
      </span>
    </p>
  );
}

/* The table that is being split; there is at most one. */
function useSplitTable(): Table | undefined {
  const jobs = usePoll<{ jobs: Job[] }>('/v1/jobs').data?.jobs;
  const name = jobs?.find((j) => j.kind === 'split' && j.state === 'running')?.table;

  return usePoll<Table>(name ? `/v1/tables/${name}` : null).data;
}

export function ServerMap({ cluster, map }: { cluster: Cluster; map: ClusterMap }) {
  const nodes = useNodes().data?.nodes ?? map.nodes;
  const quorum = useQuorum().data;
  const memory = useTableMemory(map);
  const splitTable = useSplitTable();
  const answer = usePlan();
  const [pointed, setPointed] = useState<number | undefined>();
  const layout = useMemo(
    () => layoutOf({ map, nodes, quorum, memory, splitTable }),
    [map, nodes, quorum, memory, splitTable],
  );
  const plan = answer?.error ? undefined : answer?.data;
  const sizes = layout.zones.flatMap((zone) =>
    zone.servers.flatMap(({ id, storage: s }) =>
      s?.isMeasured
        ? [{ ...s, bytes: s.bytes + Math.max(0, plan?.changes.get(id)?.bytes ?? 0) }]
        : [],
    ),
  );
  const look: Look = {
    tables: layout.tables,
    scale: scaleOf(sizes),
    pointed,
    first: layout.zones[0]?.servers[0]?.id ?? '',
    dense: layout.storageCount > ROOMY_MAX,
  };
  const titled = layout.zones.some((zone) => zone.name);
  const legend = (
    <Legend
      layout={layout}
      scale={scaleText(sizes, look.scale)}
      splitTable={splitTable}
      onPoint={setPointed}
    />
  );

  if (layout.storageCount === 0) {
    return null;
  }
  return (
    <section class={`map ${look.dense ? 'dense' : ''}`}>
      <div class="head">
        <h2>Servers</h2>
        <p>{cluster.status === 'healthy' && toleranceText(cluster)}</p>
        {!answer && layout.storageCount > 1 && mayForCluster('operator') && (
          <a class="btn" href={href('overview', { plan: 'balance' })}>
            Plan a balance
          </a>
        )}
      </div>
      {answer && <PlanBox answer={answer} />}
      <Activity />
      {look.dense && legend}
      <div class="zones" onKeyDown={moveBetweenRows}>
        {layout.zones.map((zone) => (
          <ZoneBox
            key={zone.name}
            cluster={cluster}
            zone={zone}
            titled={titled}
            look={look}
            plan={plan}
          />
        ))}
      </div>
      {!look.dense && legend}
    </section>
  );
}
