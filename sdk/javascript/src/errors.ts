// SPDX-License-Identifier: MIT
// Errors. Messages say what happened and what to do.

export type Outcome = 'not_applied' | 'applied' | 'unknown';

/** The base class of all errors of this package. */
export class KvsError extends Error {
  /** The API's error code, such as "table_not_found". Without a valid response:
   * "no_answer", "bad_answer", "closed" or "interrupted". */
  code = '';
  /** Whether a write was applied; undefined for reads. */
  outcome?: Outcome;
  /** HTTP status of the last response; 0 if there was none. */
  status = 0;
  /** If a condition failed: the item's current version. */
  version?: string;
  /** If a condition failed: "missing", "exists", "version" or "where". */
  reason?: string;
  /** Of a transaction: the operation that failed, counted from 0. */
  operation?: number;
  /** Of a Duplicate: the name of the unique index. */
  index?: string;
  /** The server that was asked last. */
  endpoint = '';
  /** Identifies the request in the server's log. */
  requestId = '';
  /** Pass it to the same write to repeat it safely. */
  idempotencyKey?: string;

  constructor(message: string, facts: Partial<KvsError> = {}) {
    super(message);
    this.name = new.target.name;
    Object.assign(this, facts);
  }
}

/** The request is invalid and would never succeed. */
export class InvalidRequest extends KvsError {
  constructor(message: string, facts: Partial<KvsError> = {}) {
    super(message, { code: 'malformed', outcome: 'not_applied', ...facts });
  }
}
/** The token or certificate is missing, not trusted, or lacks permission. */
export class AccessDenied extends KvsError {}
/** No such table, index or path. A missing item is not an error: `get` returns
 * null. */
export class NotFound extends KvsError {}
/** The item does not meet `ifAbsent`, `ifPresent`, `ifVersion` or `where`; see
 * `reason` and `version`. */
export class ConditionFailed extends KvsError {}
/** Changes after this cursor are no longer kept: begin again with `{ after:
 * 'start' }`. With the code "table_replaced", begin the list or query again. */
export class ChangesGone extends KvsError {}
/** The lock could not be renewed in time, or its item was changed. */
export class LockLost extends KvsError {}
/** Conflicts with the current state: the table already exists, or the value is
 * not a counter. */
export class Conflict extends KvsError {}
/** The patch does not fit the value, or that is not JSON. Nothing was
 * changed. */
export class PatchFailed extends Conflict {}
/** Another item has the same value in the unique index that `index` names. */
export class Duplicate extends Conflict {}
/** The new value does not pass the check of its table. Nothing was changed. */
export class CheckFailed extends Conflict {}
/** A value, batch or response exceeds its limit. */
export class TooLarge extends KvsError {}
/** The server's disk or memory is full. Deletes still work. */
export class StorageFull extends KvsError {}
/** No server could handle the request in time. A write was not applied, unless
 * `outcome` is "applied". */
export class Unavailable extends KvsError {}
/** The write may or may not have been applied. Repeat the same call with
 * `idempotencyKey: error.idempotencyKey`: it takes effect once. With the code
 * "response_not_kept", read the data instead. */
export class OutcomeUnknown extends KvsError {}
/** The server failed or sent an invalid response. */
export class ServerFailed extends KvsError {}
/** Some operations of a batch failed. */
export class BatchFailed extends KvsError {
  /** The result or the error of each operation, in order. */
  declare results: unknown[];
}

/** A value does not fit the schema of its table. The message names the
 * member. */
export class WrongType extends InvalidRequest {}
