// SPDX-License-Identifier: MIT
// Writes to a table with a schema, so that each value reads back equal.

import { WrongType } from './errors.js';
import { merge, partOf, type Part } from './merge.js';
import { findLoss, read, type Schema } from './schema.js';
import { fromUtf8 } from './text.js';
import {
  encode,
  fromJson,
  parseWithLiterals,
  valueKind,
  type Data,
  type Item,
} from './values.js';

const PLACE = 'value';

/** Returns what a get would make of this data, unless `value` loses a part. */
function readBack(schema: Schema, value: unknown, [data, type]: Encoded): any {
  const isJson = typeof data === 'string' && valueKind(type) === 'json';
  const back = read(schema, isJson ? fromJson(data) : data, PLACE);
  const loss = findLoss(value, back, PLACE);
  if (loss === undefined) return back;
  throw new WrongType(
    `${loss} would be read back differently, or not at all. Change the ` +
      'value, or let the schema declare and restore it',
  );
}

type Encoded = [Data, string];

/** Returns the value with the defaults of the schema. They are stored, too,
 * because a default may differ each time, as a new id does. */
function complete(schema: Schema, value: unknown): unknown {
  const back = readBack(schema, value, encode(value));
  if (findLoss(back, value, PLACE) === undefined) return value;
  readBack(schema, back, encode(back));
  return back;
}

export const encodeTyped = (
  schema: Schema,
  value: unknown,
  contentType?: string,
): Encoded => encode(complete(schema, value), contentType);

/** Returns an encoder for the new value of a JSON item, which keeps what the
 * schema does not declare. Call it before the old value is changed. */
export function mergerFor(
  schema: Schema,
  old: Item,
): (value: unknown) => string {
  const stored = partOf(parseWithLiterals(fromUtf8(old.data!)));
  let base: Part;
  try {
    base = partOf(old.value);
  } catch (e) {
    if (!(e instanceof WrongType)) throw e;
    return () => {
      throw new WrongType(`${e.message}. To replace the item, pass asPut`);
    };
  }
  return (value) => {
    complete(schema, value);
    const attempt = (withDefaults: boolean) => {
      const json = merge(stored, base, partOf(value), withDefaults);
      readBack(schema, value, [json, 'application/json']);
      return json;
    };
    try {
      return attempt(false);
    } catch {
      return attempt(true); // a default may differ each time
    }
  };
}
