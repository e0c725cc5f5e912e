// SPDX-License-Identifier: MIT
// Ends calls early: when their client is closed, or their AbortSignal aborted.

/** The code of the error with which the call ends. */
export type CancelReason = 'closed' | 'interrupted';

/** Like AbortController, but cheap enough for a listener per request. */
export class Cancellation {
  private static readonly bySignal = new WeakMap<AbortSignal, Cancellation>();
  readonly listeners = new Set<() => void>();
  reason?: CancelReason;

  /** Adds one listener to a signal, however many calls use it. */
  static of(signal: AbortSignal): Cancellation {
    const known = Cancellation.bySignal.get(signal);
    if (known) return known;
    const made = new Cancellation();
    Cancellation.bySignal.set(signal, made);
    if (signal.aborted) made.cancel('interrupted');
    signal.addEventListener('abort', () => made.cancel('interrupted'));
    return made;
  }

  cancel(reason: CancelReason): void {
    this.reason ??= reason;
    for (const listener of [...this.listeners]) listener();
  }
}

/** Everything that can cancel a call. */
export class Scope {
  constructor(private readonly sources: Cancellation[]) {}

  get reason(): CancelReason | undefined {
    return this.sources.find((source) => source.reason)?.reason;
  }

  with(signal: AbortSignal | undefined): Scope {
    if (!signal) return this;
    return new Scope([...this.sources, Cancellation.of(signal)]);
  }

  /** Calls `listener` on cancellation or after `ms`, but not after the
   * returned function was called. */
  watch(ms: number, listener: () => void): () => void {
    const timer = setTimeout(listener, this.reason ? 0 : Math.max(0, ms));
    for (const source of this.sources) source.listeners.add(listener);
    return () => {
      clearTimeout(timer);
      for (const source of this.sources) source.listeners.delete(listener);
    };
  }

  /** Resolves after `ms`, on cancellation, or when `event` resolves. */
  sleep(ms: number, event?: Promise<unknown>): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        unwatch();
        resolve();
      };
      const unwatch = this.watch(ms, wake);
      void event?.then(wake);
    });
  }
}
