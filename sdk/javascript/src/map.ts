// SPDX-License-Identifier: MIT
// The cluster map: which servers there are, and which of them leads each partition. No I/O.

import { InvalidRequest } from './errors.js';
import * as hashing from './hashing.js';

const KEYS_KEPT = 32; // spare idempotency keys per partition
const KEY_TRIES = 256;

/** A server of any kind. */
export class Server {
  metadata = false; // handles requests about the cluster
  storage = false; // stores items
  noMap = false; // does not have the map
  badUntil = 0; // avoid it until then, because it did not respond
  constructor(readonly url: string) {}
}

/** The partitions of a table. */
export class Places {
  readonly leaders: (Server | undefined)[] = [];
  /** The leader of all partitions, if there is only one: it is found without hashing the key. */
  onlyLeader?: Server;
  private readonly seed: bigint;
  private readonly known: boolean;
  private readonly spareKeys = new Map<number, string[]>();
  private last: { place?: Uint8Array; at: number } = { at: -1 }; // kept: each call needs it at least twice

  constructor(private readonly table: any) {
    const { algorithm, version, seed } = table.hash ?? {};
    this.seed = BigInt(seed ?? 0);
    this.known = algorithm === 'jump-xxh3-64' && version === 1;
    if (!(table.partitions > 0))
      throw new TypeError('a table without partitions');
  }

  /** Returns the partition of a partition key, or -1 if only servers can tell. */
  partition(place: Uint8Array): number {
    if (place !== this.last.place) {
      const at = this.known
        ? hashing.partition(place, this.seed, this.table.partitions)
        : -1;
      this.last = { place, at };
    }
    return this.last.at;
  }

  /** Returns an idempotency key that hashes to this partition, because the server then stores it
   * together with the write. Keys that hash to other partitions are kept for later. */
  newKey(partition: number, make: () => string): string {
    let key = this.spareKeys.get(partition)?.pop();
    for (let i = 0; key === undefined && i < KEY_TRIES; i++) {
      const made = make();
      const at = this.partition(Uint8Array.from(made, (c) => c.charCodeAt(0)));
      if (at === partition) return made;
      const spare = this.spareKeys.get(at) ?? [];
      if (spare.length < KEYS_KEPT) spare.push(made);
      this.spareKeys.set(at, spare);
    }
    return key ?? make();
  }
}

/** Returns a generator of idempotency keys that are unique across all clients. */
export function keyMaker(): () => string {
  const letters =
    'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
  const random = crypto.getRandomValues(new Uint8Array(10));
  const prefix = Array.from(random, (b) => letters[b & 63]).join('');
  let count = 0;
  return () => prefix + (count++).toString(16);
}

export class ClusterMap {
  version = 0; // none yet
  tables = new Map<string, Places>();
  readonly servers = new Map<string, Server>();
  private cluster = '';
  private readonly httpsOnly: boolean;

  constructor(endpoints: string[]) {
    this.httpsOnly = endpoints.some((e) => e.startsWith('https://'));
    endpoints.forEach((endpoint) => this.server(endpoint));
  }

  /** Returns the server with this endpoint, which is added if necessary. "host" means
   * http://host:9200. */
  server(endpoint: string): Server {
    let url = endpoint.trim().replace(/\/+$/, '');
    if (!url.includes('://'))
      url = `http://${url}${/:\d+$/.test(url) ? '' : ':9200'}`;
    const match =
      /^https?:\/\/(?:\[[0-9a-f:.]+\]|[\w.-]+)(?::([1-9]\d{0,4}))?$/i.exec(url);
    if (!match || Number(match[1] ?? 0) > 65535) {
      throw new InvalidRequest(
        `endpoint '${endpoint}' is not like http://host:9200`,
      );
    }
    if (this.httpsOnly && !url.startsWith('https')) {
      throw new InvalidRequest(
        `endpoint '${endpoint}' is http, while others are https`,
      );
    }
    if (!this.servers.has(url)) this.servers.set(url, new Server(url));
    return this.servers.get(url)!;
  }

  /** Returns the server for the first endpoint that this client can use. */
  known(endpoints: unknown[]): Server | undefined {
    for (const endpoint of endpoints) {
      try {
        if (typeof endpoint === 'string') return this.server(endpoint);
      } catch {}
    }
    return undefined;
  }

  /** Reads the response to GET /v1/metadata. Throws if it is not a map, and then changes nothing.
   * Ignores older maps of the same cluster. */
  read(root: any, source: Server): void {
    const { version, cluster_id: cluster, members, nodes } = root;
    if (!(version > 0)) throw new TypeError('the map has no version');
    if (cluster === this.cluster && version < this.version) return;
    const tables = new Map<number, Places>(
      root.tables.map((t: any) => [t.id, new Places(t)]),
    );
    // A single server is used at the address where it responded, whatever address it reports: it
    // may listen on all interfaces or be behind a proxy.
    const alone =
      members.length === 1 &&
      nodes.length === 1 &&
      members[0].id === nodes[0].id;
    const ids = new Map<string, Server | undefined>(
      [...members, ...nodes].map((o) => [
        o.id,
        alone ? source : this.known(o.endpoints),
      ]),
    );
    for (const p of root.partitions)
      tables.get(p.table)!.leaders[p.partition] = ids.get(p.leader);
    for (const places of tables.values()) {
      if (new Set(places.leaders).size === 1)
        places.onlyLeader = places.leaders[0];
    }
    const storage = new Set(nodes.map((o: any) => ids.get(o.id)));
    const metadata = new Set(members.map((o: any) => ids.get(o.id))).add(
      source,
    );
    for (const server of this.servers.values()) {
      server.storage = storage.has(server);
      server.metadata ||= metadata.has(server);
    }
    this.tables = new Map(
      root.tables.map((t: any) => [t.name, tables.get(t.id)]),
    );
    [this.version, this.cluster] = [version, cluster];
  }
}
