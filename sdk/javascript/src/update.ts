// SPDX-License-Identifier: MIT
// Changes a value, and carries over all else that its item has; see
// Table.update.

import type { Batch } from './batch.js';
import { InvalidRequest } from './errors.js';
import { Numbers } from './numbers.js';
import type { Operation } from './operation.js';
import type { PutOptions, UpdateOptions } from './options.js';
import type { Table } from './table.js';
import { fromUtf8 } from './text.js';
import { encodeTyped, mergerFor } from './typed.js';
import {
  encode,
  isBytes,
  toJson,
  valueKind,
  withoutLongKey,
  type Data,
  type Item,
  type Key,
} from './values.js';

const QUOTE = 0x22;

type JsonWriter = (value: unknown) => string;

/** Create it before the program sees the item, whose value it may change. */
export class Update {
  private readonly write: JsonWriter;
  /** The item, unless nothing of it is kept. */
  private readonly kept: Item | null;
  private readonly merges: boolean;

  constructor(
    private readonly table: Table,
    old: Item | null,
    private readonly options: UpdateOptions,
  ) {
    const { schema } = table.options;
    const kept = (this.kept = options.asPut ? null : old);
    this.merges = !!schema && valueKind(kept?.contentType ?? '') === 'json';
    if (this.merges) refuseLongKey(kept!);
    this.write = this.merges
      ? mergerFor(schema!, kept!)
      : writerFor(schema ? null : old);
  }

  /** Appends the write to an empty batch. */
  put(
    batch: Batch,
    key: Key,
    value: unknown,
    condition: PutOptions = {},
  ): Batch {
    const { kept, table } = this;
    const { ttl, indexes, partitionKey, contentType } = this.options;
    const [data, type] = this.encode(value);
    batch.putEncoded(key, [data, contentType ?? type], {
      ttl,
      indexes,
      partitionKey,
      ...condition,
    });
    const tableTtl = table.session.map.tables.get(table.name)?.ttl ?? 0;
    if (kept) inherit(batch.operations[0]!, kept, tableTtl);
    return batch;
  }

  /** Keeps what a put or touch of the same transaction has given the item. */
  follow({ members }: Operation, { members: given }: Operation): void {
    if (!this.kept) return;
    if (given.indexes) {
      members.indexes = { ...given.indexes, ...members.indexes };
      members.version = given.version;
    }
    if (this.options.ttl !== undefined) return;
    members.ttl = given.ttl;
    members.expires_at = given.expires_at;
  }

  private encode(value: unknown): [Data, string] {
    const { kept, write } = this;
    const { schema } = this.table.options;
    if (this.merges) return [write(value), kept!.contentType];
    if (schema) return encodeTyped(schema, value);
    if (kept && this.options.contentType === undefined)
      return encodeLike(kept, value, write);
    return encode(value, undefined, write);
  }
}

/** Returns an encoder that keeps the text of the item's numbers. Call it before
 * the value is changed. */
function writerFor(old: Item | null): JsonWriter {
  if (!old?.data || valueKind(old.contentType) !== 'json') return toJson;
  const json = fromUtf8(withoutLongKey(old, old.data));
  if (!/\d[.eE]|-0/.test(json)) return toJson; // integers are exact
  try {
    const { value } = old;
    if (isWrittenAs(value, json)) return toJson;
    const numbers = new Numbers(json, value);
    return (changed) => numbers.encode(changed);
  } catch (e) {
    if (e instanceof SyntaxError) return toJson; // reading the value throws it again
    throw e;
  }
}

/** Whether the usual encoder gives each number the text that it has. */
function isWrittenAs(value: unknown, json: string): boolean {
  try {
    return toJson(value) === json;
  } catch {
    return false; // a number is beyond the range of a double
  }
}

function refuseLongKey(old: Item): void {
  if (!old.data || withoutLongKey(old, old.data) === old.data) return;
  throw new InvalidRequest(
    'a document with a long key can be changed only with Redis commands',
  );
}

/** Like `encode`, but keeps the content type if it suits the new value. */
function encodeLike(
  old: Item,
  value: unknown,
  write: JsonWriter,
): [Data, string] {
  if (!isBytes(value)) refuseLongKey(old);
  const kind = valueKind(old.contentType);
  if (kind === 'json' && typeof value === 'string' && old.data?.[0] === QUOTE) {
    return [toJson(value), old.contentType];
  }
  const [data, contentType] = encode(value, undefined, write);
  return [
    data,
    valueKind(contentType) === kind ? old.contentType : contentType,
  ];
}

/** Gives a put the deadline and the index entries of the item that it replaces,
 * unless it has its own. */
function inherit({ members }: Operation, old: Item, tableTtl: number): void {
  if (Object.keys(old.indexes).length > 0) {
    members.indexes = { ...old.indexes, ...members.indexes };
    // With a version, servers skip the entries that they compute from the
    // value.
    members.version = old.version;
  }
  if (members.ttl !== undefined) return;
  const expiresAt = old.expiresAtMs;
  if (!expiresAt) {
    members.ttl = 'none';
  } else if (tableTtl === 0 || expiresAt > Date.now() + tableTtl) {
    members.expires_at = expiresAt;
  }
}
