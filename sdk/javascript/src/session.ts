// SPDX-License-Identifier: MIT
// A call with all its attempts; sdk/client/protocol.md has the rules.

import { refuseBypass } from './bypass.js';
import { Cancellation, Scope } from './cancel.js';
import { MapLoader } from './discovery.js';
import { KeyGenerator } from './keys.js';
import { ClusterMap, type Route } from './map.js';
import type { Operation } from './operation.js';
import type { ConnectOptions } from './options.js';
import { NO_PROBLEM_DOCUMENT, Reply } from './reply.js';
import { checkHeader, type Request } from './request.js';
import { Causes, Retry, RetryBudget } from './retry.js';
import type { Server } from './server.js';
import { Slots } from './slots.js';
import { now, type Header, type Transport } from './transport.js';
import { milliseconds } from './values.js';

/** Longer timeouts are shortened, because timers have a limit. */
export const TIMER_MS_MAX = 86_400_000;
const DIRECT: Header = ['KVS-Route', 'direct'];

/** The state of a call across its attempts. */
interface Call {
  request: Request;
  scope: Scope;
  headers?: Header[];
  /** Until then, servers may wait for a change. */
  waitUntil: number;
  deadline: number;
  tryTimeout: number;
  /** The server of the latest attempt. */
  server?: Server;
  /** The leader that a response has named. */
  redirect?: Server;
}

/** The state of a client. */
export class Session {
  readonly map: ClusterMap;
  readonly timeout: number;
  /** The operations of requests with an unknown outcome, by idempotency key. */
  readonly unresolved = new Map<string, Operation[]>();
  /** Limits the functions of transactions that run at a time. */
  readonly functions = new Slots();
  private readonly closing = new Cancellation();
  readonly scope = new Scope([this.closing]);
  private readonly tryTimeout?: number;
  private readonly keys = new KeyGenerator();
  private readonly budget: RetryBudget;
  private readonly loader: MapLoader;

  constructor(
    readonly transport: Transport,
    endpoints: string[],
    options: ConnectOptions,
    private readonly token: () => string | undefined,
  ) {
    const { timeout = '10s', tryTimeout, retriesPerSecond = 10 } = options;
    this.map = new ClusterMap(endpoints);
    this.timeout = milliseconds(timeout);
    this.tryTimeout = tryTimeout && milliseconds(tryTimeout);
    this.budget = new RetryBudget(retriesPerSecond);
    this.credentials().forEach(checkHeader);
    this.loader = new MapLoader(
      this.map,
      transport,
      () => this.credentials(),
      this.tryTimeout ?? this.timeout / 3,
      this.scope,
      this.budget,
    );
  }

  close(): void {
    this.closing.cancel('closed');
    this.transport.close();
  }

  /** Resolves to a successful response, or rejects with a KvsError. `left` is
   * for requests of a call that has already used a part of its timeout. */
  async call(
    request: Request,
    scope: Scope,
    timeout: number,
    left = timeout,
  ): Promise<Reply> {
    const { wait = 0, queuesFor = 0, hasSlot } = request.options;
    if (request.table !== undefined && !hasSlot) refuseBypass(this, request);
    const waitUntil = now() + wait;
    const deadline = waitUntil + queuesFor + Math.min(left, TIMER_MS_MAX);
    const tryTimeout = (this.tryTimeout ?? timeout / 3) + queuesFor;
    const call: Call = { request, scope, waitUntil, deadline, tryTimeout };
    const retry = new Retry(this.budget, deadline);
    const causes = new Causes();
    this.budget.earn();
    for (;;) {
      const firstMap = this.loadMap(scope, timeout, deadline);
      if (firstMap && !call.redirect) await firstMap;
      const { version } = this.map;
      const reply = await this.attempt(call);
      const verdict = this.examine(call, reply);
      if (verdict.ok) return reply;
      if (verdict.code === request.options.finalCode)
        return conclude(request, reply);
      causes.note(verdict);
      const maySendAgain = request.repeatable || !request.doubt;
      const pause = maySendAgain
        ? retry.pause(verdict, call.redirect !== undefined, now())
        : undefined;
      if (pause) await this.loader.pause(pause, version, scope);
      if (pause === undefined || now() >= deadline)
        return conclude(request, reply);
    }
  }

  /** Returns a promise if there is no map yet. It takes at most the time of one
   * attempt. */
  loadMap(
    scope: Scope,
    timeout: number,
    deadline: number,
  ): Promise<void> | undefined {
    const limit =
      now() + Math.min(this.tryTimeout ?? timeout / 3, TIMER_MS_MAX);
    return this.loader.refresh(Math.min(deadline, limit), scope);
  }

  private async attempt(call: Call): Promise<Reply> {
    const { request, scope, deadline } = call;
    const last = call.server;
    // Long polls take no slot, so that they cannot hold up other calls.
    const needsSlot = !request.options.wait && !request.options.hasSlot;
    let chosenAt = now();
    let { version } = this.map;
    let route = call.redirect
      ? { server: call.redirect, direct: true }
      : this.map.choose(request, last, chosenAt);
    while (needsSlot && !route.server.slots.tryAcquire()) {
      call.server = route.server;
      if (!(await route.server.slots.wait(deadline, scope))) {
        return notSent(call, 'no connection became free in time');
      }
      if (route.server.failedAt <= chosenAt && this.map.version === version)
        break;
      route.server.slots.release(); // the choice may be outdated
      chosenAt = now();
      version = this.map.version;
      route = this.map.choose(request, last, chosenAt);
    }
    call.server = route.server;
    try {
      if (scope.reason || now() >= deadline) {
        return notSent(call, 'no response in time');
      }
      const began = now();
      const isRead = !request.isWrite && !request.options.wait;
      const reply = await this.send(call, route);
      if (!reply.superseded) route.server.record(reply, began, now(), isRead);
      return reply;
    } finally {
      if (needsSlot) route.server.slots.release();
    }
  }

  private async send(call: Call, { server, direct }: Route): Promise<Reply> {
    const { request, scope } = call;
    const headers = (call.headers ??= this.makeHeaders(request));
    const wait = Math.max(0, call.waitUntil - now());
    const findLeader = () =>
      this.map.leader(request.table!, request.options.routingKey);
    const leader = direct ? server : findLeader();
    const { version, fencings } = this.map;
    const began = now();
    const isLongPoll = Boolean(request.options.wait);
    let superseded = false;
    const isSuperseded = () => {
      superseded =
        this.map.version !== version && (findLeader() ?? leader) !== leader;
      if (!request.waitsForLeader(direct))
        superseded ||= this.hasFailed(server, began, fencings);
      else if (!superseded) this.loader.check(server);
      return superseded;
    };
    const reply = await this.transport.exchange({
      url: server.url,
      verb: request.verb,
      path: request.pathWithWait(wait),
      headers: [...this.credentials(), ...headers, ...(direct ? [DIRECT] : [])],
      body: request.options.body,
      repeatable: request.repeatable,
      deadline: Math.min(call.deadline, now() + wait + call.tryTimeout),
      scope,
      isSuperseded: request.mayBeAbandoned ? isSuperseded : undefined,
      isLongPoll,
    });
    reply.superseded = superseded && reply.status === 0;
    return reply;
  }

  /** Whether an attempt waits in vain; see "Failover" in protocol.md. */
  private hasFailed(server: Server, since: number, fencings: number): boolean {
    if (this.map.servers.size === 1) return false;
    this.loader.listen();
    if (server.isSilentSince(since)) return true;
    const mayBeFenced = server.isFenced || !server.isListed;
    return mayBeFenced && this.map.fencings !== fencings;
  }

  private credentials(): Header[] {
    const token = this.token();
    return token === undefined ? [] : [['Authorization', `Bearer ${token}`]];
  }

  /** Returns what all attempts have in common. */
  private makeHeaders(request: Request): Header[] {
    const { table, options } = request;
    const headers = [...(options.headers ?? [])];
    if (table !== undefined) {
      headers.push(['KVS-Map-Version', String(this.map.version)]);
    }
    if (options.keyed) {
      request.key ??= this.keys.generate();
      headers.push(['Idempotency-Key', request.key]);
    }
    return headers;
  }

  /** Learns from a reply, and returns the one that decides whether to retry. */
  private examine(call: Call, reply: Reply): Reply {
    const { request } = call;
    let verdict = reply;
    reply.endpoint = call.server!.url;
    this.loader.observe(reply);
    if (reply.ok) {
      try {
        verdict = request.options.parse?.(reply) ?? reply;
      } catch (e) {
        reply.reject(e as Error);
      }
    } else if (request.table !== undefined && isMisdirected(reply)) {
      call.server!.recordNoItems(now());
      reply.status = 421;
    }
    request.doubt ||= request.isWrite && (reply.doubt || verdict.isAmbiguous);
    request.isApplied ||= reply.problem.outcome === 'applied';
    call.redirect =
      verdict.status === 421
        ? this.map.learn(verdict.problem.leader)
        : undefined;
    if (call.redirect?.isFenced && request.table !== undefined) {
      call.redirect = undefined; // the server that names it has an older map
    }
    return verdict;
  }
}

/** Whether a 404 says nothing about the item, because it comes from a server
 * that stores no items or is not kvs. */
function isMisdirected(reply: Reply): boolean {
  return (
    reply.status === 404 &&
    !reply.headers['kvs-partition'] &&
    ['resource_not_found', NO_PROBLEM_DOCUMENT].includes(reply.code)
  );
}

function notSent({ scope, server }: Call, why: string): Reply {
  if (scope.reason) return Reply.cancelled(scope.reason, false);
  const reply = Reply.missing(`${server!.url}: ${why}`, false);
  reply.timedOut = true;
  return reply;
}

function conclude(request: Request, reply: Reply): Reply {
  if (reply.ok) return reply; // a batch in which some operations have failed
  const outcome = request.isWrite ? reply.outcome(request.doubt) : undefined;
  throw reply.error(
    String(request),
    request.isApplied ? 'applied' : outcome,
    request.key,
  );
}
