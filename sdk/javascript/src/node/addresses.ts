// SPDX-License-Identifier: MIT
// Orders the addresses of a name, which may stand for several servers.

import * as dns from 'node:dns';
import type { LookupFunction } from 'node:net';

const UNREADY_COUNT_MAX = 8;

export class Addresses {
  /** By URL; the latest is last. */
  private readonly unready = new Map<string, string[]>();

  /** Makes new connections try the other addresses first. */
  recordUnready(url: string, address: string): void {
    const others = this.unready.get(url)?.filter((a) => a !== address) ?? [];
    this.unready.set(url, [...others, address].slice(-UNREADY_COUNT_MAX));
  }

  /** The option `lookup` for a connection, if it needs one. */
  lookupFor(url: string): LookupFunction | undefined {
    const unready = this.unready.get(url);
    if (!unready) return undefined;
    const rank = (one: dns.LookupAddress) => unready.indexOf(one.address);
    return (host, options, done) =>
      dns.lookup(host, { ...options, all: true }, (error, found) => {
        if (error) return done(error, '', 0);
        found.sort((a, b) => rank(a) - rank(b));
        if (options.all) done(null, found);
        else done(null, found[0]!.address, found[0]!.family);
      });
  }
}
