// SPDX-License-Identifier: MIT
// Parses responses with items; see "The lean form" in sdk/client/protocol.md.
// The result is the same for JSON, NDJSON and the lean form: rows, which are
// objects. A row that has come with `size` has its value as text in `value`, or
// else as bytes in `data`.

import type { Reply } from './reply.js';
import { textsOf } from './text.js';
import type { Header } from './transport.js';
import { fromJson } from './values.js';

const LEAN = 'application/vnd.kvs.lean';
const LINE_FEED = 10;

export const ACCEPT_LEAN: Header = ['Accept', LEAN];

/** Returns a page whose member `name` has rows. */
export function parsePage(reply: Reply, name: string): any {
  const page = isLean(reply)
    ? parseLean(reply.body, (line) => line[name])
    : parse(reply.text);
  if (!Array.isArray(page[name])) throw new Error(`it has no ${name}`);
  return page;
}

/** Returns the results of a batch or transaction with `count` operations. */
export function parseResults(reply: Reply, count: number): any[] {
  const rows = isLean(reply)
    ? parseLean(reply.body, (line) => line)
    : parse(`[${reply.text.trimEnd().replaceAll('\n', ',')}]`);
  if (rows.length !== count) {
    throw new Error('there is no result for each operation');
  }
  return rows;
}

const isLean = (reply: Reply): boolean =>
  reply.headers['content-type']?.startsWith(LEAN) ?? false;

/** Values are copied, so that an item does not keep its page in memory. */
function parseLean(body: Uint8Array, rowsOf: (line: any) => any[]): any {
  const textAt = textsOf(body);
  let at = body.indexOf(LINE_FEED) + 1;
  const line = parse(textAt(0, at));
  for (const row of rowsOf(line)) {
    const { size } = row;
    if (size === undefined) continue;
    if (!Number.isInteger(size) || size < 0 || size > body.length - at) {
      throw new Error(`${size} is not the size of a value`);
    }
    if (row.content_type === undefined) {
      row.content_type = 'application/json';
      const text = textAt(at, at + size);
      if (!text.includes('\ufffd')) row.value = text; // so no byte was replaced
    }
    if (row.value === undefined) row.data = body.slice(at, at + size);
    at += size;
  }
  if (at !== body.length) throw new Error('the sizes do not match the values');
  return line;
}

/** Each member "json", which holds a selection, becomes the text that the
 * server has sent, so that numbers keep their digits. */
function parse(text: string): any {
  if (!text.includes('"json"')) return JSON.parse(text);
  // Within a string, quotes are escaped, so this finds only names of members.
  const names = /[{,]\s*"(json|indexes)"\s*:\s*/g;
  let quoted = '';
  let at = 0;
  for (let match; (match = names.exec(text)); names.lastIndex = at) {
    const begin = names.lastIndex;
    const end = endOfMember(text, begin);
    const value = text.slice(begin, end);
    quoted += text.slice(at, begin);
    quoted += match[1] === 'json' ? JSON.stringify(value) : value;
    at = end;
  }
  return fromJson(quoted + text.slice(at));
}

/** Returns where the value of a member ends that begins at `at`. */
function endOfMember(text: string, at: number): number {
  const signs = /\\.|["[\]{},]/g;
  let isInString = false;
  let depth = 0;
  signs.lastIndex = at;
  for (let match; (match = signs.exec(text));) {
    const [sign] = match;
    if (sign === '"') isInString = !isInString;
    if (isInString) continue;
    if (depth === 0 && (sign === ',' || sign === '}')) return match.index;
    if (sign === '[' || sign === '{') depth++;
    if (sign === ']' || sign === '}') depth--;
  }
  return text.length;
}
