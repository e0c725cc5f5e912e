/* SPDX-License-Identifier: MIT
 *
 * What an operation would change on each server, from a dry run. The address names the operation:
 * #overview?plan=balance, or #overview?plan=split&table=orders&partitions=16. */
import { useEffect } from 'preact/hooks';
import { may, mayForCluster } from '../lib/access.ts';
import { requireSame, type Facts } from '../lib/asSeen.ts';
import { bytes, many } from '../lib/format.ts';
import { route, text } from '../lib/route.ts';
import { callJson } from './http.ts';
import { refresh, usePoll, type Answer } from './poll.ts';
import { isDatabase } from '../lib/redis/databases.ts';
import { relocateCollections } from './redis/relocate.ts';
import type { ClusterMap, Table } from './types.ts';

/* Differences from now. */
export interface Change {
  replicas: number;
  leaders: number;
  bytes: number;
}

export interface Plan {
  text: string;
  warnings?: string[];
  changes: Map<string, Change>; // by server
  start?: { label: string; run: () => Promise<unknown> }; // absent: there is nothing to do
}

interface Balance {
  partitions: number;
  copies: number;
  bytes?: number;
  nodes: {
    id: string;
    holds: number;
    holds_after: number;
    leads: number;
    leads_after: number;
    memory_bytes?: number;
    memory_bytes_after?: number;
  }[];
}

const BALANCE = '/v1/cluster/balance';

const askBalance = () => callJson<Balance>('POST', `${BALANCE}?dry_run=true`);

/* The sizes are left out, because they change with every write. */
const factsOf = (plan: Balance): Facts => ({
  'The number of servers': String(plan.nodes.length),
  'The number of partitions to change': String(plan.partitions),
  'The number of replicas to copy': String(plan.copies),
});

async function startBalance(seen: Balance): Promise<void> {
  requireSame(factsOf(seen), factsOf(await askBalance()));
  await callJson('POST', BALANCE);
}

async function planBalance(): Promise<Plan> {
  const plan = await askBalance();
  const size = plan.bytes ? ` (${bytes(plan.bytes)})` : '';
  const copies = plan.copies ? `copies ${many(plan.copies, 'replica')}${size}` : 'copies no data';

  if (plan.partitions === 0) {
    return { text: 'The servers are balanced. There is nothing to move.', changes: new Map() };
  }
  return {
    text: `Balancing changes ${many(plan.partitions, 'partition')} and ${copies}. All tables stay available.`,
    changes: new Map(
      plan.nodes.map((n) => [
        n.id,
        {
          replicas: n.holds_after - n.holds,
          leaders: n.leads_after - n.leads,
          bytes: (n.memory_bytes_after ?? 0) - (n.memory_bytes ?? 0),
        },
      ]),
    ),
    start: { label: 'Start balancing', run: () => startBalance(plan) },
  };
}

interface SplitPlan {
  servers: { name: string; replicas: number; bytes: number; disk_bytes?: number }[];
  warnings?: string[];
}

async function planSplit(name: string, partitions: number): Promise<Plan> {
  const path = `/v1/tables/${encodeURIComponent(name)}`;
  const table = await callJson<Table>('GET', path);
  const json = { partitions };

  const { servers, warnings } = await callJson<SplitPlan>('PATCH', `${path}?dry_run=true`, {
    json,
  });
  const size = bytes(servers.reduce((n, s) => n + s.bytes, 0));
  const disk = servers.reduce((n, s) => n + (s.disk_bytes ?? 0), 0);
  const loses = table.partitions === 1 && table.slots !== 'on';
  const relocates = isDatabase(table);

  async function run(): Promise<void> {
    if (relocates) {
      await relocateCollections(table);
    }
    await callJson('PATCH', path, { json });
  }

  if (servers.length === 0) {
    return { text: `${name} already has ${many(partitions, 'partition')}.`, changes: new Map() };
  }
  return {
    text: [
      `Splitting ${name} into ${partitions} partitions builds a second copy of it (${size}${disk ? `, and ${bytes(disk)} on disk` : ''}), and then deletes the first.`,
      'It ends with a pause like a failover, and only a restore can undo it.',
      ...(loses ? ['Procedures will need a partition key, and transactions can cost more.'] : []),
      ...(relocates
        ? [
            'Keep this page open until the split is listed: some large collections may have to be rewritten first.',
          ]
        : []),
    ].join(' '),
    warnings,
    changes: new Map(servers.map((s) => [s.name, { ...s, leaders: 0 }])),
    start: { label: 'Start the split', run },
  };
}

const PLANS: Record<string, (arg: (name: string) => string) => Promise<Plan>> = {
  balance: planBalance,
  split: (arg) => planSplit(arg('table'), Number(arg('partitions'))),
};

/* Returns null if the address asks for no plan. */
export function usePlan(): Answer<Plan> | null {
  const address = route.value;
  const arg = (name: string) => text(address, name);
  const isAllowed =
    arg('plan') === 'balance' ? mayForCluster('operator') : may('operator', arg('table'));
  const load = isAllowed && Object.hasOwn(PLANS, arg('plan')) && PLANS[arg('plan')];
  const key = `plan ${['plan', 'table', 'partitions'].map(arg).join(' ')}`;
  const answer = usePoll(load ? key : null, 0, load ? () => load(arg) : undefined);
  const version = usePoll<ClusterMap>(load ? '/v1/metadata' : null).data?.version;

  useEffect(() => refresh(key), [version]); // a plan is of the cluster as it is now
  return load ? answer : null;
}
