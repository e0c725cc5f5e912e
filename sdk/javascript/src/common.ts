// SPDX-License-Identifier: MIT
// What both index.ts and browser.ts export.

export { Client } from './client.js';
export { Table } from './table.js';
export * from './options.js';
export { escape, where, type Literal } from './filters.js';
export {
  append,
  exactly,
  ifMissing,
  increment,
  maximum,
  minimum,
  NOW,
  union,
  without,
  type Merge,
  type Operator,
  type Patch,
  type PatchStep,
} from './patches.js';
export { Live, type LiveChange, type Snapshot } from './live.js';
export type { GroupKey, Stats } from './stats.js';
export type { Schema } from './schema.js';
export type { Page } from './pages.js';
export { Lock } from './lock.js';
export { Batch } from './batch.js';
export { Operations, type ItemName, type ItemsOf } from './commit.js';
export { Transaction } from './transaction.js';
export { Item, type Duration, type Key } from './values.js';
export { Change, Watch, type ChangeOf } from './watch.js';
export * from './errors.js';
