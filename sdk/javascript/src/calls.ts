// SPDX-License-Identifier: MIT
// A call with all its attempts: which server to ask, when to retry, and how the call ends.
//
// Requests for items go directly to the partition's leader (`KVS-Route: direct`), which is known
// from the cluster map or from a 421 response. If the leader is unknown or does not respond, any
// storage server forwards the request. All other requests go to a metadata server.
//
// The map is fetched before the first request, and again when a server mentions a newer version.
// Calls that are waiting to retry continue as soon as a new map has arrived.

import type { Operation } from './batch.js';
import type { ConnectOptions } from './client.js';
import { InvalidRequest } from './errors.js';
import { ClusterMap, keyMaker, type Places, type Server } from './map.js';
import { now, type Connections, type Exchange, type Reply } from './reply.js';
import { Budget, outcomeOf, Retry } from './retry.js';
import { milliseconds } from './values.js';

const BAD_MS = 1000; // how long to avoid a server that did not respond
const MAP_MS = 3000; // timeout for fetching the map
const CALL_MS_MAX = 864e5; // longer timeouts are shortened, because timers have a limit

/** A request, independent of the server it is sent to. */
export interface Request extends Exchange {
  /** Set by `call`: the table that the path names. Undefined for requests about the cluster. */
  table?: string;
  /** The partition key; undefined if any storage server will do. */
  place?: Uint8Array;
  /** Send an Idempotency-Key: `key` if set, otherwise a new one. */
  keyed?: boolean;
  key?: string;
  /** Safe to repeat even without an idempotency key. */
  safe?: boolean;
  /** Parses a successful response. Throws if it is invalid. For a batch, it may return the error of
   * an operation, which then decides whether to retry. */
  read?: (reply: Reply) => Reply | void;
}

const OF_ITEMS =
  /^\/v1\/(?:tables\/([^/]+)\/(?:items|indexes|batch|backup|changes)\b|restore\b)/;
const ROUTE: [string, string] = ['KVS-Route', 'direct'];
const sleep = (ms: number) => new Promise<void>((done) => setTimeout(done, ms));

export class Calls {
  readonly map: ClusterMap;
  readonly newKey = keyMaker();
  /** The operations of requests with an unknown outcome, by idempotency key. */
  readonly unsure = new Map<string, Operation[]>();
  closed = false;
  readonly timeout: number;
  private readonly tryTimeout?: number;
  private readonly headers: [string, string][] = []; // sent with every request
  private readonly budget: Budget;
  private stale = false; // a server mentioned a newer map
  private source?: Server; // the server that returned the latest map
  private asking?: Promise<void>; // a request for the map that is under way

  constructor(
    private readonly connections: Connections,
    endpoints: string[],
    {
      token,
      timeout = '10s',
      tryTimeout,
      retriesPerSecond = 10,
    }: ConnectOptions,
  ) {
    this.map = new ClusterMap(endpoints);
    this.budget = new Budget(retriesPerSecond);
    this.timeout = milliseconds(timeout);
    this.tryTimeout = tryTimeout && milliseconds(tryTimeout);
    if (token !== undefined)
      this.headers.push(['Authorization', `Bearer ${token}`]);
    checkLines(this.headers);
  }

  /** Resolves to a successful response, or rejects with a KvsError. */
  async call(r: Request, timeout = this.timeout): Promise<Reply> {
    const what = `${r.verb} ${r.path.split('?', 1)[0]}`;
    const ofItems = OF_ITEMS.exec(r.path);
    r.table = ofItems ? (ofItems[1] ?? '') : undefined;
    if (this.closed)
      throw new InvalidRequest(`${what}: the client is closed`, {
        code: 'closed',
      });
    const until = now() + (r.wait ?? 0);
    const deadline = until + Math.min(timeout, CALL_MS_MAX);
    const patience = this.tryTimeout ?? (deadline - until) / 3;
    const write = !['GET', 'HEAD'].includes(r.verb);
    const retry = new Retry(
      write,
      !!(r.keyed || r.safe),
      r.key !== undefined,
      deadline,
    );
    let headers: [string, string][] | undefined;
    let asked: Server | undefined;
    let leader: Server | undefined;
    this.budget.earn();
    for (;;) {
      if (!leader) await this.follow(deadline);
      const [server, direct]: [Server, boolean] = leader
        ? [leader, true]
        : this.choose(r, asked);
      // All attempts send the same map version: to the server it is a part of the request, which
      // must not change under the same idempotency key.
      headers ??= this.prepare(r);
      asked = server;
      const request = { ...r, headers: direct ? [...headers, ROUTE] : headers };
      const wait = Math.max(0, Math.round(until - now()));
      if (r.wait)
        request.path += `${r.path.includes('?') ? '&' : '?'}wait=${wait}ms`;
      const due = Math.min(deadline, now() + wait + patience);
      const reply = await this.connections.exchange(
        server.url,
        request,
        due,
        write && !retry.keyed,
      );
      if (this.closed) this.connections.close?.();
      reply.doubt ||= retry.doubt;
      const judged = this.judge(r, server, reply);
      judged.doubt = reply.doubt;
      if (judged.ok) return reply;
      leader =
        judged.status === 421
          ? this.map.known([judged.problem.leader])
          : undefined;
      const pause = retry.next(
        judged,
        leader !== undefined,
        this.budget,
        now(),
      );
      if (pause === undefined) {
        reply.doubt = retry.doubt;
        if (reply.ok) return reply;
        throw reply.error(
          what,
          write ? outcomeOf(reply, retry.doubt) : undefined,
          server.url,
          r.key,
        );
      }
      if (pause > 0) await this.rest(pause);
    }
  }

  private prepare(r: Request): [string, string][] {
    const headers = [...this.headers, ...(r.headers ?? [])];
    if (r.table !== undefined)
      headers.push(['KVS-Map-Version', String(this.map.version)]);
    if (r.keyed && r.key === undefined) {
      const [places, at] = this.locate(r.table, r.place);
      r.key =
        places && at >= 0 ? places.newKey(at, this.newKey) : this.newKey();
    }
    if (r.key !== undefined) headers.push(['Idempotency-Key', r.key]);
    checkLines(headers);
    return headers;
  }

  /** Returns the reply that decides whether to retry. */
  private judge(r: Request, server: Server, reply: Reply): Reply {
    server.badUntil = reply.status ? 0 : now() + BAD_MS;
    const newer = Number(reply.headers['kvs-map-version'] ?? 0);
    this.stale ||=
      [0, 421, 503].includes(reply.status) || newer > this.map.version;
    if (reply.ok) {
      try {
        return r.read?.(reply) ?? reply;
      } catch (e) {
        const detail = `invalid response from ${server.url}: ${(e as Error).message}`;
        reply.problem = { code: 'bad_answer', detail };
        throw reply.error(
          r.path,
          r.verb === 'GET' ? undefined : 'unknown',
          server.url,
          r.key,
        );
      }
    }
    if (reply.status) reply.readProblem();
    // A 404 from a server that stores no items, or that is not kvs, does not mean that the item is
    // missing.
    const strange = ['resource_not_found', 'no_problem_document'].includes(
      reply.problem.code,
    );
    if (
      r.table !== undefined &&
      reply.status === 404 &&
      !reply.headers['kvs-partition'] &&
      strange
    ) {
      [server.storage, server.badUntil, reply.status] = [
        false,
        now() + BAD_MS,
        421,
      ];
    }
    return reply;
  }

  // ---- choosing a server ----

  /** The partitions of a table, and the number of the one that has this key; -1 if only servers can
   * tell. */
  locate(table?: string, place?: Uint8Array): [Places | undefined, number] {
    const places = this.map.tables.get(table ?? '');
    return [places, places && place ? places.partition(place) : -1];
  }

  /** The leader according to the map. For requests about the cluster: the server that returned the
   * map. */
  leader(table?: string, place?: Uint8Array): Server | undefined {
    if (table === undefined) return this.source;
    const places = this.map.tables.get(table);
    return (
      place &&
      (places?.onlyLeader ?? places?.leaders[this.locate(table, place)[1]])
    );
  }

  /** Returns a server, and whether it is the leader. If the leader is unknown or did not respond a
   * moment ago, picks any server of the right kind except `but`. If all of them failed, picks the
   * one that failed first. */
  private choose(r: Request, but?: Server): [Server, boolean] {
    const at = now();
    const first = this.leader(r.table, r.place);
    const ofItems = r.table !== undefined;
    if (first && first.badUntil <= at && (first !== but || ofItems))
      return [first, ofItems];
    const every = [...this.map.servers.values()];
    const kind = ofItems ? 'storage' : 'metadata';
    const able = every.some((s) => s[kind])
      ? every.filter((s) => s[kind])
      : every;
    const good = able.filter((s) => s.badUntil <= at && s !== but);
    if (good.length > 0)
      return [good[Math.floor(Math.random() * good.length)]!, false];
    return [able.reduce((a, b) => (b.badUntil < a.badUntil ? b : a)), false];
  }

  // ---- the map ----------------------------------------------------------------------------------

  /** Fetches the map if there is none yet. If a server mentioned a newer one, fetches it in the
   * background. */
  async follow(deadline = now() + this.timeout): Promise<void> {
    if (this.stale || this.map.version === 0) {
      const asking = this.ask(0);
      const left = AbortSignal.timeout(
        Math.max(0, Math.ceil(deadline - now())),
      );
      const late = new Promise((go) => left.addEventListener('abort', go));
      if (this.map.version === 0) await Promise.race([asking, late]);
    }
  }

  private async rest(pause: number): Promise<void> {
    const { version } = this.map;
    const changed = this.ask(pause).then(() =>
      this.map.version === version ? sleep(pause) : undefined,
    );
    await Promise.race([sleep(pause), changed]);
  }

  /** Fetches a newer map; the server may wait up to `wait` ms for one. All calls share the same
   * request. */
  private ask(wait: number): Promise<void> {
    return (this.asking ??= this.askServers(wait).finally(
      () => (this.asking = undefined),
    ));
  }

  private async askServers(wait: number): Promise<void> {
    const { version } = this.map;
    const path = `/v1/metadata${version ? `?after=${version}&wait=${Math.round(wait)}ms` : ''}`;
    const tried = new Set<Server>();
    this.stale = false;
    for (;;) {
      const able = [...this.map.servers.values()].filter(
        (s) =>
          !s.noMap &&
          !tried.has(s) &&
          (s.metadata || !s.storage) &&
          s.badUntil <= now(),
      );
      const server = able.find((s) => s === this.source) ?? able[0];
      this.source = server;
      if (!server) return;
      tried.add(server);
      const reply = await this.get(server, path, wait);
      if (reply.status === 304) return;
      if (reply.status === 200) {
        try {
          return this.map.read(JSON.parse(reply.text), server);
        } catch {} // not a map: try the next server
      } else if (
        [404, 421].includes(reply.status) &&
        reply.problem.code !== 'no_problem_document'
      ) {
        server.noMap = true; // a storage server: its response or its settings name a metadata server
        if (!this.map.known([reply.problem.leader]))
          this.learn(await this.get(server, '/v1/plugins', 0));
      }
    }
  }

  private async get(
    server: Server,
    path: string,
    wait: number,
  ): Promise<Reply> {
    const headers = this.prepare({ verb: 'GET', path });
    const due =
      now() + wait + Math.min(MAP_MS, this.tryTimeout ?? this.timeout / 3);
    const reply = await this.connections.exchange(
      server.url,
      { verb: 'GET', path, headers },
      due,
      false,
    );
    if (reply.status === 0) server.badUntil = now() + BAD_MS;
    if (reply.status >= 400) reply.readProblem();
    return reply;
  }

  private learn(reply: Reply): void {
    try {
      const storage = JSON.parse(reply.text).plugins.find(
        (p: any) => p.name === 'storage',
      );
      const addresses = storage.options.find(
        (o: any) => o.name === 'metadata',
      ).value;
      for (const address of addresses) this.map.known([address]);
    } catch {} // if this fails, any storage server forwards requests
  }

  close(): void {
    this.closed = true;
    this.connections.close?.();
  }
}

function checkLines(headers: [string, string][]): void {
  const wrong = headers.find(([, value]) => !/^[ -~]*$/.test(value));
  if (wrong)
    throw new InvalidRequest(`'${wrong[1]}' cannot be sent as ${wrong[0]}`);
}
