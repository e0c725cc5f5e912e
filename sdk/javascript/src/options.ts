// SPDX-License-Identifier: MIT
// The options of the public methods.

import type { Schema } from './schema.js';
import type { Duration, Key } from './values.js';

export interface ConnectOptions {
  /** API token, if the servers require one. */
  token?: string;
  /** Timeout of a call, including retries. Default 10s. */
  timeout?: Duration;
  /** Timeout of a single attempt. Default: a third of `timeout`. */
  tryTimeout?: Duration;
  /** Limits retries, to protect a cluster in trouble: this many per second,
   * plus one for every five calls. Default 10. */
  retriesPerSecond?: number;
  /** Maximum size of a response in bytes. Default 64 MiB. */
  maxAnswer?: number;
}

export interface CallOptions {
  /** Ends the call at once if it is aborted. The error has the code
   * "interrupted", and says whether a write may have been applied. */
  signal?: AbortSignal;
}

/** Options for all calls made with a Table. */
export interface TableOptions<T = any> extends CallOptions {
  /** A validator, such as one of Zod. Values are then its output, and one that
   * does not fit, or would not be read back equal, causes WrongType. */
  schema?: Schema<T>;
  /** Default: the client's timeout. */
  timeout?: Duration;
  /** "uncommitted" returns the leader's latest value even if it is not
   * replicated yet. "any" reads from any replica: slightly stale, but works
   * without a leader. */
  read?: 'committed' | 'uncommitted' | 'any';
  /** What a write waits for. Default: the table's setting. */
  acks?: 'none' | 'leader' | 'all';
}

/** Where no two items may have the same value in an index: in the whole table,
 * or among those with the same partition key. */
export type Unique = 'table' | 'partition_key';

export interface TableChanges {
  /** A filter that every new value must pass, such as '@.left >= 0'. Other
   * writes reject with CheckFailed. Null stands for none. */
  check?: string | null;
  /** Deletes and expiries show the removed value in `Change.previous`. */
  keep_previous?: boolean;
  ttl?: Duration | 'none';
  /** Any other member of POST /v1/tables, or for a change, of PATCH. */
  [setting: string]: unknown;
}

export interface TableSettings extends TableChanges {
  /** An existing table is no error, and needs no administrator's token. It
   * keeps its settings, even if they differ from these. The result shows them;
   * `changeTable` changes them. */
  ifAbsent?: boolean;
  /** Secondary indexes, with the path of the indexed member in JSON values: `{
   * customer: '/customer', total: '/total:number' }`. With the path '', `put`
   * specifies the values to index. `Table.addIndex` has more forms. */
  indexes?: Record<string, string>;
  /** Which of these indexes are unique: `{ mail: 'table' }`. */
  unique?: Record<string, Unique>;
  /** Time to live of items that are written without a ttl. */
  ttl?: Duration | 'none';
  partitions?: number;
  replication_factor?: number;
  min_in_sync_replicas?: number;
}

export interface Named {
  /** Items with the same partition key are stored in the same partition. It is
   * part of the item's identity. */
  partitionKey?: Key;
}

export interface GetOptions extends Named {
  /** Return only these members of a JSON value: '$.title,$.author.name'. */
  select?: string;
}

export interface Conditional extends Named {
  /** A filter on the JSON value, such as '@.status == "open"'. Only items that
   * match are read. A write to another item rejects with ConditionFailed. The
   * function `where` inserts values safely. */
  where?: string;
}

export interface WriteOptions extends Conditional {
  /** From an OutcomeUnknown error: repeats that write safely. */
  idempotencyKey?: string;
}

export interface VersionOptions extends WriteOptions {
  /** Write only if the item still has this version, otherwise reject with
   * ConditionFailed. */
  ifVersion?: string;
}

export interface TouchOptions extends WriteOptions {
  /** Default: the table's setting. */
  ttl?: Duration | 'none';
}

/** The last arguments of `add`: none to add 1, or an amount and options. */
export type Amount<Options> = [] | [by: number | bigint, options?: Options];

export interface Upserting {
  /** A missing item counts as {}, also for `where`, and is created. */
  upsert?: boolean;
}

export interface PutOptions extends VersionOptions, TouchOptions, Upserting {
  /** Write only if the item does not exist, otherwise reject with
   * ConditionFailed. */
  ifAbsent?: boolean;
  /** Values for indexes without a path: `{ tag: 'red' }` or `{ tag: ['red',
   * 'big'] }`. */
  indexes?: Record<string, string | number | (string | number)[]>;
  contentType?: string;
}

export interface PatchOptions extends VersionOptions, GetOptions, Upserting {
  /** Default: the item keeps its deadline. */
  ttl?: Duration | 'none';
}

/** A check needs one of its conditions. */
export interface CheckOptions extends Conditional {
  ifVersion?: string;
  ifAbsent?: boolean;
  ifPresent?: boolean;
}

export interface TransactionOptions extends CallOptions {
  /** Of each request, and for further runs of a function after its first
   * conflict. Default: the client's timeout. */
  timeout?: Duration;
}

export type UpdateOptions = Pick<
  PutOptions,
  'ttl' | 'indexes' | 'contentType' | 'partitionKey'
> & {
  /** Keep nothing of the item, as `put` does. */
  asPut?: boolean;
};

export interface ListOptions extends GetOptions, Conditional, CallOptions {
  /** Fail unless there is a partitionKey. With one, false is refused. */
  exact?: boolean;
  /** First key, or first value of the index. */
  start?: Key | number | bigint;
  /** End of the range, exclusive. */
  end?: Key | number | bigint;
  descending?: boolean;
  /** false: keys and versions only. */
  values?: boolean;
  pageSize?: number;
}

export type IndexValue = Key | number | bigint | boolean;

export interface QueryOptions extends ListOptions {
  /** The largest values of the index come first. */
  descending?: boolean;
  /** Only items with this value. For a compound index, an array with values for
   * its first members; the range or prefix then applies to the next member. */
  eq?: IndexValue | readonly IndexValue[];
  /** Up to 32 values for the member after those of `eq`. The range and the
   * order then apply to the later members. */
  anyOf?: readonly IndexValue[];
  /** Only items whose value begins with this; without an index, whose key
   * does. */
  prefix?: Key;
}

export interface PageOptions extends Omit<QueryOptions, 'exact' | 'pageSize'> {
  /** Default 100. */
  limit?: number;
  /** `next` of the previous page; null or '' for the first one. All other
   * options except `limit` and `select` must stay the same. */
  cursor?: string | null;
  /** `previous` of a page, instead of `cursor`: returns the page before it. */
  before?: string | null;
}

export interface LiveOptions extends Omit<QueryOptions, 'exact' | 'pageSize'> {
  /** Follow only the first so many items, at most 100. With `descending`, those
   * are the last ones of the range. */
  limit?: number;
}

/** The options of a list or query within a transaction. */
export type Limited<Options> = Omit<
  Options,
  'exact' | 'pageSize' | 'signal'
> & {
  /** Return only the first so many items. */
  limit?: number;
};

export type CountOptions = Pick<
  QueryOptions,
  | 'eq'
  | 'anyOf'
  | 'prefix'
  | 'start'
  | 'end'
  | 'where'
  | 'partitionKey'
  | 'signal'
>;

export interface StatsOptions extends CountOptions {
  /** The path of the member to describe, such as '$.cents'. */
  of?: string;
  /** A path: the result is then a Map with the Stats for each of its values. Up
   * to four are possible: '$.year,$.month'. */
  groupBy?: string;
}

export interface AddIndexOptions extends CallOptions {
  /** false: do not wait until the index is built. */
  wait?: boolean;
  /** A write that would repeat a value rejects with Duplicate. */
  unique?: Unique;
}

export interface WaitOptions extends Named, CallOptions {
  /** The version you have: waits until the item has a different one or is
   * deleted. "*" waits until it is deleted. */
  version?: string;
  /** Default 30s. */
  timeout?: Duration;
}

export interface WatchOptions extends CallOptions {
  /** Continue after the cursor of an earlier watch. "start" begins with all
   * existing items. Default: only new changes. */
  after?: string;
  /** false: keys and versions only. */
  values?: boolean;
}

export interface LockOptions extends CallOptions {
  /** The lock expires after this time unless it is renewed, which happens
   * automatically. Default 15s. */
  ttl?: Duration;
  /** How long to wait for the lock before rejecting with ConditionFailed.
   * Default: no limit. */
  wait?: Duration;
  /** Stored in the lock's item, for example to show who holds the lock. */
  value?: unknown;
}
