/* SPDX-License-Identifier: MIT
 *
 * What an operation would change on each server, from a dry run. The address names the operation:
 * #overview?plan=balance. */
import { may } from '../lib/access.ts';
import { bytes, many } from '../lib/format.ts';
import { route, text } from '../lib/route.ts';
import { callJson } from './http.ts';
import { usePoll, type Answer } from './poll.ts';

/* Differences from now. */
export interface Change {
  replicas: number;
  leaders: number;
  bytes: number;
}

export interface Plan {
  text: string;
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

async function planBalance(): Promise<Plan> {
  const path = '/v1/cluster/balance';
  const plan = await callJson<Balance>('POST', `${path}?dry_run=true`);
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
    start: { label: 'Start balancing', run: () => callJson('POST', path) },
  };
}

/* Returns null if the address asks for no plan. */
export function usePlan(): Answer<Plan> | null {
  const wanted = may('operator') && text(route.value, 'plan') === 'balance';
  const answer = usePoll(wanted ? 'plan balance' : null, 0, planBalance);

  return wanted ? answer : null;
}
