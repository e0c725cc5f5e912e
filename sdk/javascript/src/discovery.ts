// SPDX-License-Identifier: MIT
// Fetches the cluster map: before the first request, and again when a response
// suggests that there is a newer one.

import type { Scope } from './cancel.js';
import type { ClusterMap } from './map.js';
import { NO_PROBLEM_DOCUMENT, type Reply } from './reply.js';
import type { RetryBudget } from './retry.js';
import type { Server } from './server.js';
import { CHECK_MS, now, type Header, type Transport } from './transport.js';

const RESPONSE_MS_MAX = 3000;
/** For a newer map, while there is another server to ask. */
const QUICK_RESPONSE_MS_MAX = 500;
/** The same in a zone that may be far. */
const FAR_RESPONSE_MS_MAX = 1000;
/** How long a server may wait for a newer map; short, so that a silent
 * server is noticed. */
const WAIT_MS_MAX = 200;
/** How often a client with long polls asks for a newer map. */
const LISTEN_MS = 1000;
const SIGNS_OF_CHANGE = [0, 421, 502, 503];

/** All calls share one request for the map, which runs in the background. */
export class MapLoader {
  private isStale = false;
  private listenAt = 0;
  private loading?: Promise<void>;

  constructor(
    private readonly map: ClusterMap,
    private readonly transport: Transport,
    private readonly credentials: () => Header[],
    private readonly tryTimeout: number,
    private readonly clientScope: Scope,
    private readonly budget: RetryBudget,
  ) {}

  /** Notes whether a response suggests that the map is outdated. */
  observe(reply: Reply): void {
    const version = Number(reply.headers['kvs-map-version'] ?? 0);
    this.isStale ||=
      version > this.map.version || SIGNS_OF_CHANGE.includes(reply.status);
  }

  /** Fetches the map if that is due. Returns a promise only if there is no map
   * yet; it resolves by `deadline`, because calls also work without one. */
  refresh(deadline: number, scope: Scope): Promise<void> | undefined {
    if (this.map.version === 0)
      return scope.sleep(deadline - now(), this.load(0));
    if (this.isStale) void this.load(0);
    return undefined;
  }

  /** Waits before a retry. A map other than `version` ends the pause. */
  async pause(ms: number, version: number, scope: Scope): Promise<void> {
    const end = now() + ms;
    const isOver = () =>
      this.map.version !== version || scope.reason || now() >= end;
    while (!isOver()) {
      const left = end - now();
      await scope.sleep(left, this.load(Math.min(left, WAIT_MS_MAX)));
      if (!isOver()) await scope.sleep(Math.min(CHECK_MS, end - now()));
    }
  }

  /** Looks for a newer map, on behalf of all attempts that are overdue. */
  check(silent: Server): void {
    if (this.map.version !== 0) void this.load(WAIT_MS_MAX, silent);
  }

  /** Looks for a newer map, on behalf of all long polls. */
  listen(): void {
    if (this.map.version === 0 || now() < this.listenAt) return;
    this.listenAt = now() + LISTEN_MS;
    void this.load(0);
  }

  /** The server may wait up to `wait` ms for a newer map. `silent` is not
   * asked. */
  private load(wait: number, silent?: Server): Promise<void> {
    this.loading ??= this.askServers(wait, silent).finally(() => {
      this.loading = undefined;
    });
    return this.loading;
  }

  private async askServers(wait: number, silent?: Server): Promise<void> {
    const { map } = this;
    const asked = new Set([silent]);
    this.isStale = false;
    while (!this.clientScope.reason) {
      const candidates = [...map.servers.values()]
        .filter((s) => (s.isMetadata || !s.isStorage) && !s.hasNoMap)
        .filter((s) => s.avoidUntil <= now() && !asked.has(s));
      const server = candidates.sort((a, b) => this.compare(a, b))[0];
      if (!server) break;
      asked.add(server);
      const isQuick = map.version !== 0 && candidates.length > 1;
      const quick = map.mayBeFar(server)
        ? FAR_RESPONSE_MS_MAX
        : QUICK_RESPONSE_MS_MAX;
      const limit = isQuick ? quick : RESPONSE_MS_MAX;
      // An invalid document is no map.
      if (await this.ask(server, wait, limit).catch(() => false)) {
        map.source = server;
        return;
      }
    }
    map.source = undefined;
  }

  /** Orders servers by how soon they are asked. */
  private compare(a: Server, b: Server): number {
    const { map } = this;
    const rank = (s: Server) =>
      (map.isSilent(s, now()) ? 4 : 0) +
      (map.mayBeFar(s) ? 2 : 0) +
      (s === map.source ? 0 : 1);
    return rank(a) - rank(b) || a.failedAt - b.failedAt;
  }

  /** Resolves to whether the server has the map. */
  private async ask(
    server: Server,
    wait: number,
    limit: number,
  ): Promise<boolean> {
    const { version } = this.map;
    const query = version ? `?after=${version}&wait=${Math.round(wait)}ms` : '';
    const began = now();
    const reply = await this.get(server, `/v1/metadata${query}`, wait, limit);
    const ended = now();
    const isRefusal = reply.status === 404 || reply.status === 421;
    if (reply.status === 200) {
      this.map.update(JSON.parse(reply.text), server);
      this.budget.refill();
      // The first map has only just named the zone.
      server.zone?.record(reply, began, ended, false);
    } else if (isRefusal && reply.code !== NO_PROBLEM_DOCUMENT) {
      // A storage server: its response or its settings name a metadata server.
      server.hasNoMap = true;
      if (!this.map.learn(reply.problem.leader)) {
        this.readSettings(await this.get(server, '/v1/plugins', 0, limit));
      }
    }
    return reply.status === 200 || reply.status === 304;
  }

  private readSettings(reply: Reply): void {
    const { plugins } = JSON.parse(reply.text);
    const { options } = plugins.find(({ name }: any) => name === 'storage');
    const { value } = options.find(({ name }: any) => name === 'metadata');
    for (const address of value) this.map.learn(address);
  }

  private async get(
    server: Server,
    path: string,
    wait: number,
    limit: number,
  ): Promise<Reply> {
    const began = now();
    const reply = await this.transport.exchange({
      url: server.url,
      verb: 'GET',
      path,
      headers: this.credentials(),
      repeatable: true,
      deadline: began + wait + Math.min(limit, this.tryTimeout),
      scope: this.clientScope,
    });
    server.record(reply, began, now(), false);
    return reply;
  }
}
