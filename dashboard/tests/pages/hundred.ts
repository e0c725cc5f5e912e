/* SPDX-License-Identifier: MIT
 *
 * A cluster of a hundred servers in three zones, as the API would describe it. One server is down,
 * and its replicas are being replaced. A table is being split. */
import type { Page } from 'playwright-core';
import type { Cluster, ClusterMap, Job, Node, Quorum, Table } from '../../src/api/types.ts';

const GIB = 1024 ** 3;
const TABLES = ['sessions', 'carts', 'orders', 'redis-0', 'redis-1', 'users', 'locks', 'flags'];
export const LOST = 'storage-41';
const EMPTY = 4; // the last servers have just joined

const idOf = (i: number) => `storage-${i + 1}`;
const zoneOf = (i: number) => `eu-west-1${'abc'[i % 3]}`;
const tableBytes = (server: number, table: number) =>
  server >= 100 - EMPTY
    ? 0
    : Math.round(((1 + ((server * (table + 3)) % 5) / 4) * GIB) / (table + 1));

const nodes: Node[] = Array.from({ length: 100 }, (_, i) => ({
  id: idOf(i),
  state: idOf(i) === LOST ? 'fenced' : 'active',
  rack: zoneOf(i),
  node_epoch: 1,
  registered_at: 0,
  endpoints: [],
  heard_ms_ago: idOf(i) === LOST ? 720_000 : 100,
  memory_bytes: TABLES.reduce((sum, _, t) => sum + tableBytes(i, t), 0),
  memory_limit_bytes: 8 * GIB,
}));

const partitions: ClusterMap['partitions'] = Array.from({ length: TABLES.length * 96 }, (_, i) => {
  const replicas = [0, 1, 2].map((k) => idOf((i + k) % (100 - EMPTY)));
  const isr = replicas.filter((id) => id !== LOST);
  const adding = isr.length < 3 && i < 96 ? ['storage-98'] : [];

  return {
    ...{ table: Math.floor(i / 96), partition: i % 96, leader_epoch: 1, partition_epoch: 1 },
    ...{ leader: isr[0]!, replicas: [...replicas, ...adding], isr, elr: [], adding },
    removing: adding.length > 0 ? [LOST] : [],
  };
});

const members = [0, 1, 2].map((i) => ({ id: `metadata-${i + 1}`, rack: zoneOf(i), endpoints: [] }));
const tables = TABLES.map(
  (name, id) =>
    ({ id, name, partitions: 96, replication_factor: 3, min_in_sync_replicas: 2 }) as Table,
);

const splitTable: Table = {
  ...tables[2]!,
  split: {
    ...{ partitions: 192, state: 'copying', progress: 0.4 },
    servers: nodes.slice(52).map(({ id }) => ({ name: id, replicas: 12 })),
  },
};

const ANSWERS: Record<string, object> = {
  '/v1/metadata': { version: 1, members, nodes, tables, partitions } satisfies ClusterMap,
  '/v1/nodes': { nodes },
  '/v1/cluster': {
    status: 'degraded',
    version: '',
    reasons: [{ severity: 'warn', subject: LOST, code: 'lost', text: 'is down' }],
    nodes: { total: 100, active: 99 },
    tables: { total: tables.length },
    partitions: { total: 768, offline: 0, under_replicated: 24, under_min_isr: 0, moving: 3 },
    jobs_running: 2,
  } satisfies Cluster,
  '/v1/quorum': {
    ...{ leader: 'metadata-2', term: 1, id: 'metadata-2', state: 'leader' },
    ...{ last_index: 1, snapshot_index: 0 },
    members: members.map(({ id }) => ({
      id,
      address: '',
      role: 'voter',
      online: true,
      match_index: 1,
    })),
  } satisfies Quorum,
  '/v1/jobs': {
    jobs: [
      {
        id: 1,
        kind: 'repair',
        node: LOST,
        state: 'running',
        progress: { total: 24, left: 15 },
        created_at: Date.now() - 120_000,
      },
      {
        id: 2,
        kind: 'split',
        table: splitTable.name,
        partitions: 192,
        state: 'running',
        progress: { total: 100, left: 60 },
        created_at: Date.now() - 60_000,
      },
    ] satisfies Job[],
  },
  [`/v1/tables/${splitTable.name}`]: splitTable,
  '/v1/tables/sessions/partitions': { partitions: [] },
};

function historyOf(url: URL): object {
  const server = Number(/storage-(\d+)/.exec(url.pathname)?.[1]) - 1;
  const figures = TABLES.map((name, t) => [
    `kvs_table_memory_bytes{table="${name}"}`,
    [tableBytes(server, t) || 0],
  ]);

  return { from: Date.now(), step: 6000, figures: Object.fromEntries(figures) };
}

export async function mockHundred(page: Page): Promise<void> {
  await page.route('**/v1/**', (route) => {
    const url = new URL(route.request().url());
    const json = url.pathname.endsWith('/history') ? historyOf(url) : ANSWERS[url.pathname];

    return json ? route.fulfill({ json }) : route.fallback();
  });
  await page.reload(); // forgets the real answers
}
