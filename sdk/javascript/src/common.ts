// SPDX-License-Identifier: MIT
// What both index.ts and browser.ts export.

export { Client } from './client.js';
export { Table } from './table.js';
export * from './options.js';
export {
  increment,
  where,
  type Literal,
  type Patch,
  type PatchStep,
} from './documents.js';
export type { Page } from './pages.js';
export { Lock } from './lock.js';
export { Batch } from './batch.js';
export { Operations, type ItemName, type ItemsOf } from './commit.js';
export { Transaction } from './transaction.js';
export { Item, type Duration, type Key } from './values.js';
export { Change, Watch } from './watch.js';
export * from './errors.js';
