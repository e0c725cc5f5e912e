// SPDX-License-Identifier: MIT
// The cluster map: which servers there are, which of them leads each partition,
// and which one to ask. No clock, no I/O.

import { InvalidRequest } from './errors.js';
import * as hashing from './hashing.js';
import type { Request } from './request.js';
import { normalizeEndpoint, Server } from './server.js';
import { keyBytes, type Key } from './values.js';
import { Distance, Zone } from './zones.js';

/** The partitions of a table, and its default time to live. */
export class TableLayout {
  readonly leaders: (Server | undefined)[] = [];
  /** Set if all partitions have the same leader, which saves hashing. */
  onlyLeader?: Server;
  readonly ttl: number;
  readonly evicts: boolean;
  /** Its partitions before the first split, and how many each has become. */
  private readonly roots: number;
  private readonly each: number;
  private readonly seed: bigint;
  readonly canHash: boolean;
  // The last result is kept, because each call needs it at least twice.
  private lastKey?: Key;
  private lastPartition = -1;

  constructor(table: any) {
    const { algorithm, version, seed } = table.hash ?? {};
    if (!(table.partitions > 0))
      throw new TypeError('a table has no partitions');
    this.roots = table.roots ?? table.partitions;
    this.each = table.partitions / this.roots;
    this.ttl = table.ttl_ms ?? 0;
    this.evicts = table.when_full === 'evict';
    this.seed = BigInt(seed ?? 0);
    this.canHash = algorithm === 'jump-xxh3-64' && [1, 2].includes(version);
  }

  /** Returns the partition of a key, or -1 if only servers can tell. */
  partition(routingKey: Key | undefined): number {
    if (!routingKey || !this.canHash) return -1;
    if (routingKey !== this.lastKey) {
      this.lastKey = routingKey;
      const { seed, roots, each } = this;
      this.lastPartition = hashing.partition(
        keyBytes(routingKey),
        seed,
        roots,
        each,
      );
    }
    return this.lastPartition;
  }

  /** Returns the leader for a key, or else what `partition` returns. */
  destination(routingKey: Key): Server | number {
    if (this.onlyLeader) return this.onlyLeader;
    const partition = this.partition(routingKey);
    return this.leaders[partition] ?? partition;
  }

  /** Like `partition`, for the one that it had before the first split. */
  root(routingKey: Key | undefined): number {
    return Math.floor(this.partition(routingKey) / this.each);
  }
}

/** A server to ask. `direct`: it must lead the partition, or else refuse. */
export interface Route {
  server: Server;
  direct: boolean;
}

export class ClusterMap {
  /** 0 until there is a map. */
  version = 0;
  /** How often a map has declared another server as failed. */
  fencings = 0;
  /** The server that returned the map. */
  source?: Server;
  tables = new Map<string | undefined, TableLayout>();
  readonly servers = new Map<string, Server>();
  private zones = new Map<string, Zone>();
  private hasFarZones = false;
  private clusterId = '';
  private readonly httpsOnly: boolean;

  constructor(endpoints: string[]) {
    this.httpsOnly = endpoints.some((one) => one.includes('https://'));
    for (const endpoint of endpoints) this.add(endpoint).isGiven = true;
  }

  private add(endpoint: string): Server {
    const url = normalizeEndpoint(endpoint);
    if (this.httpsOnly && !url.startsWith('https')) {
      throw new InvalidRequest(
        `endpoint '${endpoint}' is http, while others are https`,
      );
    }
    if (!this.servers.has(url)) this.servers.set(url, new Server(url));
    return this.servers.get(url)!;
  }

  /** Returns the server for the first endpoint that this client can use. */
  learn(...endpoints: unknown[]): Server | undefined {
    for (const endpoint of endpoints) {
      try {
        if (typeof endpoint === 'string') return this.add(endpoint);
      } catch {
        continue; // for example an address for gRPC
      }
    }
    return undefined;
  }

  /** Reads the response to GET /v1/metadata, unless it is an older map of the
   * same cluster. Throws if it is not a map. */
  update(document: any, source: Server): void {
    const { version, cluster_id: clusterId, members, nodes } = document;
    if (!(version > 0)) throw new TypeError('the map has no version');
    if (clusterId === this.clusterId && version < this.version) return;
    // A single server is used at the address where it responded, whatever it
    // reports: it may listen on all interfaces or be behind a proxy.
    const isAlone =
      members.length === 1 &&
      nodes.length === 1 &&
      members[0].id === nodes[0].id;
    const byId = new Map<string, Server | undefined>();
    const zones = new Map<string, Zone>();
    const zoneOf = new Map<Server | undefined, Zone | undefined>();
    for (const { id, endpoints, rack } of [...members, ...nodes]) {
      byId.set(id, isAlone ? source : this.learn(...endpoints));
      if (rack && !zones.has(rack))
        zones.set(rack, this.zones.get(rack) ?? new Zone());
      zoneOf.set(byId.get(id), zones.get(rack));
    }
    const tables = readTables(document, byId);
    const storage = new Set(nodes.map(({ id }: any) => byId.get(id)));
    const metadata = new Set(members.map(({ id }: any) => byId.get(id)));
    const fenced = nodes
      .filter(({ state }: any) => state === 'fenced')
      .map(({ id }: any) => byId.get(id));
    for (const server of this.servers.values()) {
      if (fenced.includes(server) && !server.isFenced) this.fencings++;
      server.isFenced = fenced.includes(server);
      server.zone = zones.size > 1 ? zoneOf.get(server) : undefined;
      server.isStorage = storage.has(server);
      server.isListed = storage.has(server) || metadata.has(server);
      server.isMetadata ||= metadata.has(server) || server === source;
    }
    this.tables = tables;
    this.zones = zones;
    this.hasFarZones = document.settings?.far === true;
    this.clusterId = clusterId;
    this.version = version;
  }

  leader(table: string, routingKey?: Key): Server | undefined {
    const layout = this.tables.get(table);
    if (!layout || !routingKey) return undefined;
    return layout.onlyLeader ?? layout.leaders[layout.partition(routingKey)];
  }

  /** `last` is the server of the previous attempt. */
  choose(request: Request, last: Server | undefined, now: number): Route {
    const { table, options } = request;
    const forItems = table !== undefined;
    let first = forItems ? this.leader(table, options.routingKey) : this.source;
    if (options.anyReplica && this.hasFarZones && first) {
      if (this.distance(first, now) !== Distance.NEAR) first = undefined;
    }
    if (first && first.avoidUntil <= now && (forItems || first !== last)) {
      return { server: first, direct: forItems };
    }
    return { server: this.chooseAny(forItems, last, now), direct: false };
  }

  isSilent(server: Server, now: number): boolean {
    return this.distance(server, now) === Distance.SILENT;
  }

  mayBeFar({ zone }: Server): boolean {
    return this.hasFarZones && !zone?.isNear;
  }

  private distance({ zone, isFenced }: Server, now: number): number {
    if (zone && (isFenced || zone.silentUntil > now)) return Distance.SILENT;
    if (!zone || !this.hasFarZones) return Distance.UNKNOWN;
    return zone.distance(this.source?.zone === zone);
  }

  private chooseAny(
    forItems: boolean,
    last: Server | undefined,
    now: number,
  ): Server {
    const every = [...this.servers.values()];
    // The advertised addresses may be unreachable, as with mapped ports.
    const spare = every
      .filter((s) => s.isGiven && !s.isListed)
      .filter((s) => (forItems ? s.noItemsUntil <= now : !s.hasNoMap));
    const listed = every.filter((s) => (forItems ? s.isStorage : s.isMetadata));
    const able = firstNonEmpty(listed, spare, every);
    const isAvoided = (s: Server) => s.avoidUntil > now;
    const isUsable = (s: Server) => !isAvoided(s) && s !== last;

    const usable = able.filter(isUsable);
    // A fenced server may be frozen.
    const unfenced = usable.filter((s) => !forItems || !s.isFenced);
    const heard = unfenced.filter((s) => !this.isSilent(s, now));
    let choices = firstNonEmpty(heard, unfenced, usable);
    if (able.some(isAvoided)) {
      const proven = choices.filter((s) => s.hasResponded);
      choices = firstNonEmpty(proven, spare.filter(isUsable), choices);
    }
    const least = Math.min(...choices.map((s) => this.distance(s, now)));
    choices = choices.filter((s) => this.distance(s, now) === least);
    if (choices.length > 0) {
      return choices[Math.floor(Math.random() * choices.length)]!;
    }
    const rest = [...able, ...spare].sort((a, b) => a.failedAt - b.failedAt);
    return rest.find((s) => !isAvoided(s)) ?? rest[0]!;
  }
}

function readTables(
  document: any,
  servers: Map<string, Server | undefined>,
): Map<string, TableLayout> {
  const byId = new Map<number, TableLayout>();
  const byName = new Map<string, TableLayout>();
  for (const table of document.tables) {
    const layout = new TableLayout(table);
    byId.set(table.id, layout);
    byName.set(table.name, layout);
  }
  for (const { table, partition, leader } of document.partitions) {
    byId.get(table)!.leaders[partition] = servers.get(leader);
  }
  for (const layout of byId.values()) {
    if (new Set(layout.leaders).size === 1)
      layout.onlyLeader = layout.leaders[0];
  }
  return byName;
}

function firstNonEmpty<T>(...lists: T[][]): T[] {
  return lists.find((list) => list.length > 0) ?? [];
}
