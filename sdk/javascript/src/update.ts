// SPDX-License-Identifier: MIT
// Carries over what an item has besides its value; see Table.update.

import { InvalidRequest } from './errors.js';
import type { Operation } from './operation.js';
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

/** Like `encode`, but keeps the content type if it suits the new value. */
export function encodeLike(old: Item, value: unknown): [Data, string] {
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
  const [data, contentType] = encode(value);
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
