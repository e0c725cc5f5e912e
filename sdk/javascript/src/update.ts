// SPDX-License-Identifier: MIT
// Carries over what an item has besides its value; see Table.update.

import { InvalidRequest } from './errors.js';
import { Numbers } from './numbers.js';
import type { Operation } from './operation.js';
import { fromUtf8 } from './text.js';
import {
  encode,
  isBytes,
  toJson,
  valueKind,
  withoutLongKey,
  type Data,
  type Item,
} from './values.js';

const QUOTE = 0x22;

type JsonWriter = (value: unknown) => string;

/** Returns an encoder that keeps the text of the item's numbers. Call it before
 * the value is changed. */
export function writerFor(old: Item | null): JsonWriter {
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

/** Like `encode`, but keeps the content type if it suits the new value. */
export function encodeLike(
  old: Item,
  value: unknown,
  write: JsonWriter,
): [Data, string] {
  if (
    old.data &&
    withoutLongKey(old, old.data) !== old.data &&
    !isBytes(value)
  ) {
    throw new InvalidRequest(
      'a document with a long key can be changed only with Redis commands',
    );
  }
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
 * unless it has its own. `old` is that item as the API returns it. */
export function inherit(
  { members }: Operation,
  old: any,
  tableTtl: number,
): void {
  if (Object.keys(old.indexes ?? {}).length > 0) {
    members.indexes = { ...old.indexes, ...members.indexes };
    // With a version, servers skip the entries that they compute from the
    // value.
    members.version = old.version;
  }
  if (members.ttl !== undefined) return;
  if (!old.expires_at) {
    members.ttl = 'none';
  } else if (tableTtl === 0 || old.expires_at > Date.now() + tableTtl) {
    members.expires_at = old.expires_at;
  }
}
