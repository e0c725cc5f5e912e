// SPDX-License-Identifier: MIT
// A server, and what the client has learned about it.

import { InvalidRequest } from './errors.js';
import type { Reply } from './reply.js';
import { Slots } from './slots.js';
import type { Zone } from './zones.js';

const AVOID_MS = 1000;
/** For what is unlikely to change: an advertised address that cannot be reached
 * from here, or an endpoint that stores no items. */
const AVOID_LONG_MS = 60_000;
const URL_PATTERN =
  /^https?:\/\/(?:\[[0-9a-f:.]+\]|[\w.-]+)(?::([1-9]\d{0,4}))?$/i;

/** Returns the URL of an endpoint; "host" means http://host:9200. */
export function normalizeEndpoint(endpoint: string): string {
  let url = endpoint.trim().replace(/\/+$/, '');
  if (!url.includes('://')) {
    url = `http://${url}${/:\d+$/.test(url) ? '' : ':9200'}`;
  }
  const match = URL_PATTERN.exec(url);
  if (!match || Number(match[1] ?? 0) > 65535) {
    throw new InvalidRequest(
      `endpoint '${endpoint}' is not like http://host:9200`,
    );
  }
  return url;
}

export class Server {
  readonly slots = new Slots();
  /** One of the endpoints of `connect`. */
  isGiven = false;
  /** The map has this address. */
  isListed = false;
  /** According to the map, so it leads nothing. */
  isFenced = false;
  /** Only if the cluster has several. */
  zone?: Zone;
  isMetadata = false;
  isStorage = false;
  hasNoMap = false;
  hasResponded = false;
  failedAt = 0;
  avoidUntil = 0;
  noItemsUntil = 0;

  constructor(readonly url: string) {}

  /** Notes how an attempt has ended. */
  record(reply: Reply, began: number, now: number, isRead: boolean): void {
    this.zone?.record(reply, began, now, isRead);
    if (reply.isUnreachable) {
      const isUnroutable =
        reply.timedOut && !this.isGiven && !this.hasResponded;
      this.failedAt = now;
      this.avoidUntil = now + (isUnroutable ? AVOID_LONG_MS : AVOID_MS);
    } else if (reply.status !== 0) {
      this.hasResponded = true;
      this.avoidUntil = 0;
    }
  }

  /** Whether an attempt has failed since then, and none has had a response. */
  isSilentSince(time: number): boolean {
    return this.failedAt > time && this.avoidUntil > 0;
  }

  recordNoItems(now: number): void {
    this.isStorage = false;
    this.failedAt = now;
    this.avoidUntil = now + AVOID_MS;
    this.noItemsUntil = now + AVOID_LONG_MS;
  }
}
