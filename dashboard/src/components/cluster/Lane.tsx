/* SPDX-License-Identifier: MIT
 *
 * The offsets of replicas compared with their leader. The right edge is the leader's last offset,
 * the vertical line the high watermark. */
import { useMemo } from 'preact/hooks';
import { statusOf, usePartitions } from '../../api/partitions.ts';
import type { PartitionStatus, ReplicaStatus } from '../../api/types.ts';
import { healthOf, isBehind, type Partition } from '../../lib/cluster/map.ts';
import { count } from '../../lib/format.ts';
import { useSame } from '../../lib/same.ts';
import { behind } from '../../lib/charts/scale.ts';
import { Health } from '../Icon.tsx';
import { Recover } from './Recover.tsx';

const at = (lag: number) => `${(100 * (1 - behind(lag))).toFixed(1)}%`;

interface Replica {
  node: string;
  role: string;
  texture: 'fill' | 'follow' | 'hatch';
  end?: number;
  lag?: number;
}

function roleOf(p: Partition, node: string, status: ReplicaStatus | undefined): string {
  if (node === p.leader) {
    return 'leader';
  }
  if (status && status.leo === undefined) {
    return 'down';
  }
  if (p.isr.includes(node)) {
    return 'in sync';
  }
  if (p.elr.includes(node)) {
    return 'eligible';
  }
  return p.adding.includes(node) ? 'being added' : 'catching up';
}

/* The leader first, then the others in the order of preference. */
function replicasOf(p: Partition, status: PartitionStatus | undefined): Replica[] {
  const nodes = [...p.replicas].sort((a, b) => Number(b === p.leader) - Number(a === p.leader));
  const end = status?.replica_status.find((r) => r.node === p.leader)?.leo;

  return nodes.map((node) => {
    const s = status?.replica_status.find((r) => r.node === node);

    return {
      node,
      role: roleOf(p, node, s),
      texture: node === p.leader ? 'fill' : isBehind(p, node) ? 'hatch' : 'follow',
      end: s?.leo,
      lag: s?.leo === undefined || end === undefined ? undefined : Math.max(0, end - s.leo),
    };
  });
}

function Bar({ replica }: { replica: Replica }) {
  return (
    <i
      class={replica.texture}
      style={{ width: replica.lag === undefined ? '0' : at(replica.lag) }}
    />
  );
}

const number = (n: number | undefined) => (n === undefined ? '' : count(n));

interface OpenProps {
  p: Partition;
  replicas: Replica[];
  hw: number | undefined;
  told: ReplicaStatus[];
}

function Open({ p, replicas, hw, told }: OpenProps) {
  const end = replicas[0]?.end;

  return (
    <div>
      {replicas.map((r, i) => (
        <div class="rep" key={r.node}>
          <span>
            {r.node} <span class="faint">{r.role}</span>
          </span>
          <div class="lane">
            <Bar replica={r} />
            {hw !== undefined && end !== undefined && p.leader && (
              <u style={{ left: at(Math.max(0, end - hw)) }} />
            )}
          </div>
          <span class="num end">{number(r.end)}</span>
          <span class="num">{i > 0 || !p.leader ? number(r.lag) : ''}</span>
        </div>
      ))}
      <Recover partition={p} replicas={told} />
    </div>
  );
}

function Closed({ replicas }: { replicas: Replica[] }) {
  const lags = replicas.flatMap((r) => (r.lag === undefined ? [] : [r.lag]));

  return (
    <div class="rep">
      <span>
        {replicas[0]?.node} <span class="faint">{replicas[0]?.role}</span>
      </span>
      <div class="lane mini">
        {replicas.map((r) => (
          <Bar key={r.node} replica={r} />
        ))}
      </div>
      <span class="num end">{number(replicas[0]?.end)}</span>
      <span class="num faint">{lags.length > 1 ? count(Math.max(...lags)) : ''}</span>
    </div>
  );
}

function why(p: Partition): { class: string; text: string; short: string } {
  const sync = `${p.isr.length} of ${p.replicas.length} in sync`;

  if (p.leader === null) {
    return { class: 'bad', text: 'no leader', short: 'no leader' };
  }
  return p.isr.length < p.needed
    ? {
        class: 'bad',
        text: `${sync}, ${p.needed} needed`,
        short: `${p.isr.length} in sync, ${p.needed} needed`,
      }
    : { class: p.severity, text: sync, short: sync };
}

interface Props {
  partition: Partition;
  open: boolean;
  onToggle: (name: string, open: boolean) => void;
}

/* One partition. While a row is visible, the state of all replicas of its table is requested. Only
 * rows whose data has changed are rendered again. */
export function PartitionRow({ partition, open, onToggle }: Props) {
  const { data } = usePartitions(partition.table);
  const status = useSame(data && statusOf(data, partition.index));

  return useMemo(
    () => <Row partition={partition} status={status} open={open} onToggle={onToggle} />,
    [partition, status, open, onToggle],
  );
}

function Row({ partition: p, status, open, onToggle }: Props & { status?: PartitionStatus }) {
  const hw = status?.replica_status.find((r) => r.node === p.leader)?.hw;
  const replicas = replicasOf(p, status);
  const reason = why(p);

  return (
    <div class={`part ${open ? 'open' : ''}`}>
      <div>
        <button class="name" aria-expanded={open} onClick={() => onToggle(p.name, !open)}>
          <Health severity={healthOf(p)} />
          <b title={p.name}>
            <span>{p.table}</span>/{p.index}
          </b>
          {!open && <small>{reason.short}</small>}
        </button>
        {open && (
          <p class="why">
            {reason.class === 'bad' ? (
              <b class="bad">{reason.text}</b>
            ) : (
              <span class={reason.class}>{reason.text}</span>
            )}
            {hw !== undefined && <span>high watermark {count(hw)}</span>}
            <span>
              leader epoch {p.leaderEpoch}, partition epoch {p.partitionEpoch}
            </span>
          </p>
        )}
      </div>
      {open ? (
        <Open p={p} replicas={replicas} hw={hw} told={status?.replica_status ?? []} />
      ) : (
        <Closed replicas={replicas} />
      )}
    </div>
  );
}

const TICKS = ['10 M', '1 M', '100 k', '10 k', '1 k', '0'];

export function LanesHead() {
  return (
    <div class="lanes-head">
      <span>Partition</span>
      <div>
        <span>Server</span>
        <div>
          <div>Records behind the leader</div>
          <div class="axis">
            {TICKS.map((t, i) => (
              <span key={t} style={{ left: `${i * 20}%` }}>
                {t}
              </span>
            ))}
          </div>
        </div>
        <span class="num">End offset</span>
        <span class="num">Followers behind</span>
      </div>
    </div>
  );
}
