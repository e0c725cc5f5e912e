// SPDX-License-Identifier: MIT
// Refuses the calls that a function of a transaction makes without its
// Transaction. What they read would not be protected, and what they write would
// not be undone. Browsers cannot tell where a call comes from.

import { InvalidRequest } from './errors.js';

/** Asynchronous work inherits this, and may outlive the function. */
interface Running {
  /** Identifies the client; undefined once the function has ended. */
  session?: object;
}

/** A part of Node's AsyncLocalStorage. */
interface Storage {
  getStore(): Running[] | undefined;
  run<R>(store: Running[], work: () => R): R;
}

let storage: Storage | undefined;

export function useStorage(given: Storage): void {
  storage = given;
}

/** Calls `work` as a function of that client. */
export async function guard<R>(
  session: object,
  work: () => R,
): Promise<Awaited<R>> {
  const running: Running = { session };
  const outer = storage?.getStore()?.filter((one) => one.session) ?? [];
  try {
    return await (storage ? storage.run([...outer, running], work) : work());
  } finally {
    running.session = undefined;
  }
}

/** Throws if the caller is within a function of that client. */
export function refuseBypass(session: object, what: unknown): void {
  if (!storage?.getStore()?.some((one) => one.session === session)) return;
  throw new InvalidRequest(
    `${what}: this call would bypass the running transaction. Use the ` +
      "function's argument, as in tx.get(table, key) or tx.count(table). For " +
      'a call that must not be a part of the transaction, use another client',
  );
}
