// SPDX-License-Identifier: MIT
// Finds out which zones are near; see "Zones" in sdk/client/protocol.md. No
// clock, no I/O.

import type { Reply } from './reply.js';

/** Only a zone that is near can respond this fast. */
const NEAR_MS = 30;
/** After so many reads without such a response, a zone is far. */
const SLOW_READS_MAX = 3;
/** How long a zone comes last after an attempt has timed out there. */
const SILENT_MS = 10_000;

/** The servers with the least distance are chosen. */
export const Distance = { NEAR: 0, UNKNOWN: 1, FAR: 2, SILENT: 3 } as const;

export class Zone {
  isNear = false;
  silentUntil = 0;
  private slowReads = 0;

  /** Notes how an attempt has ended. Only a read can show that a zone is far,
   * because writes and long polls also wait for other things. */
  record(reply: Reply, began: number, now: number, isRead: boolean): void {
    if (reply.isUnreachable) {
      if (reply.timedOut) this.silentUntil = now + SILENT_MS;
    } else if (reply.status !== 0) {
      this.silentUntil = 0;
      this.isNear ||= now - began < NEAR_MS;
      if (isRead) this.slowReads++;
    }
  }

  /** The zone that has returned the map counts as near until it proves far. */
  distance(isSource: boolean): number {
    if (this.isNear) return Distance.NEAR;
    if (this.slowReads >= SLOW_READS_MAX) return Distance.FAR;
    return isSource ? Distance.NEAR : Distance.UNKNOWN;
  }
}
