/* SPDX-License-Identifier: MIT
 *
 * Runs the tests of a file for one server in a cluster whose leaders are killed: in each test, that
 * of a table when a page first reads from it, and again when a page first writes. See
 * pages.config.ts for the files. */
import type { Page } from 'playwright-core';
import type { Partitions } from '../../src/api/partitions.ts';
import type { Cluster as Status } from '../../src/api/types.ts';
import { startCluster, until, type Cluster } from './harness.ts';

export const KILLS_LEADERS = Boolean(process.env['KILL_LEADERS']);
export const REPLICAS = KILLS_LEADERS ? 3 : 1; // for the tables of tests

const OF_DATA = /\/v1\/tables\/([^/]+)\/(items|indexes|live|batch|backup|procedures)/;
const WRITES = /\/(batch|run)(\?|$)/;

export class Killer {
  private recovered: Promise<void> = Promise.resolve();
  private done = new Set<boolean>(); // in this test: false for the first read, true for a write

  private constructor(readonly cluster: Cluster) {}

  /* The tests themselves talk to a fourth server, which is drained, so it never leads. */
  static async start(): Promise<Killer> {
    const cluster = await startCluster(1, 4, [
      'plugins.service.storage.memory_limit=256MiB',
      'plugins.procedure.redis={}',
      'plugins.command.json={}',
      'plugins.transport.resp.listen=127.0.0.1:0',
    ]);
    const { id, url, redis } = cluster.storage[3]!;

    await until(
      true,
      async () => (await fetch(`${url}/v1/nodes/${id}/drain`, { method: 'POST' })).ok,
    );
    const killer = new Killer(Object.assign(cluster, { url, redis }));

    await killer.whole();
    return killer;
  }

  private async get<T>(path: string): Promise<Partial<T>> {
    return (await (await fetch(this.cluster.url + path)).json()) as T;
  }

  private whole = () =>
    until(true, async () => {
      const { nodes, partitions } = await this.get<Status>('/v1/cluster');

      return nodes?.active === 3 && partitions?.under_replicated === 0 && partitions.offline === 0;
    });

  /* The server returns only when another one has taken over. */
  private async kill(table: string, crashed: () => void): Promise<void> {
    const leaderOf = async () =>
      (await this.get<Partitions>(`/v1/tables/${table}/partitions`)).partitions?.[0]?.leader;
    const id = await leaderOf();
    const server = this.cluster.storage.find((s) => s.id === id);

    await server?.crash();
    crashed();
    if (server) {
      await until(false, async () => (await leaderOf()) === id);
      await server.restart();
      await this.whole();
    }
  }

  async watch(page: Page): Promise<void> {
    await page.route(OF_DATA, async (route) => {
      const url = route.request().url();
      const writes = WRITES.test(url);

      if (!this.done.has(writes)) {
        this.done.add(writes);
        await new Promise<void>((crashed) => {
          this.recovered = this.recovered.then(() => this.kill(OF_DATA.exec(url)![1]!, crashed));
        });
      }
      await route.fallback().catch(() => {}); // the page may have been closed meanwhile
    });
  }

  async afterTest(): Promise<void> {
    await this.recovered;
    this.done.clear();
  }
}
