// SPDX-License-Identifier: MIT
import type { Scope } from './cancel.js';
import { now } from './transport.js';

const CONNECTIONS_MAX = 64;

/** Limits the concurrent requests to one server, or the functions of
 * transactions. */
export class Slots {
  private free = CONNECTIONS_MAX;
  private readonly waiters = new Set<(granted: boolean) => void>();

  tryAcquire(): boolean {
    if (this.free === 0) return false;
    this.free--;
    return true;
  }

  /** Waits for the next `release`. Resolves to false at the deadline, or on
   * cancellation. */
  wait(deadline: number, scope: Scope): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (granted: boolean) => {
        this.waiters.delete(end);
        unwatch();
        resolve(granted);
      };
      const unwatch = scope.watch(deadline - now(), () => end(false));
      this.waiters.add(end);
    });
  }

  release(): void {
    const [first] = this.waiters;
    if (first) first(true);
    else this.free++;
  }
}
