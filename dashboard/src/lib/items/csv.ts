/* SPDX-License-Identifier: MIT
 *
 * Items as CSV, which spreadsheets show as text and `kvsctl import` reads back unchanged. A cell
 * that a spreadsheet would compute gets an apostrophe before it; `escaped` lists those columns. */
import type { Item } from '../../api/types.ts';
import { stringifyExact } from './json.ts';
import { toBase64 } from './keys.ts';

const COLUMNS = [
  'key',
  'value',
  'content_type',
  'expires_at',
  'version',
  'partition_key',
  'indexes',
  'key_base64',
  'value_base64',
  'partition_key_base64',
] as const;

type Cells = Partial<Record<(typeof COLUMNS)[number], string>>;

const FORMULA = /^(\s*[=+\-@＝＋－＠]|[\t\r\n'])/; // a spreadsheet may also remove an apostrophe
const CONTROL = /[\u0000-\u0008\u000b\u000c\u000e-\u001f]/; // spreadsheets drop these
const DATE_MAX = Date.UTC(10_000, 0);

/* RFC 4180. Semicolons and tabs separate fields in some spreadsheets, so they are quoted too. */
const field = (text: string) =>
  /[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;

export const csvLine = (fields: readonly string[]) => `${fields.map(field).join(',')}\r\n`;

export const CSV_HEAD = csvLine([...COLUMNS, 'escaped']);

function bytesCells(item: Item, name: 'key' | 'value' | 'partition_key'): Cells {
  const text = item[name] ?? '';

  return CONTROL.test(text)
    ? { [`${name}_base64`]: toBase64(new TextEncoder().encode(text)) }
    : { [name]: text, [`${name}_base64`]: item[`${name}_base64`] ?? '' };
}

export function csvOf(item: Item): string {
  const at = item.expires_at;
  const isOwnPlace =
    item.partition_key === item.key && item.partition_key_base64 === item.key_base64;
  const cells: Cells = {
    ...bytesCells(item, 'key'),
    ...bytesCells(item, 'value'),
    ...(isOwnPlace ? {} : bytesCells(item, 'partition_key')),
    content_type: item.content_type ?? '',
    expires_at: !at ? '' : at < DATE_MAX ? new Date(at).toISOString() : String(at),
    version: item.version,
    indexes: Object.keys(item.indexes ?? {}).length === 0 ? '' : stringifyExact(item.indexes),
  };
  const escaped = COLUMNS.filter((name) => FORMULA.test(cells[name] ?? ''));

  return csvLine([
    ...COLUMNS.map((name) => `${escaped.includes(name) ? "'" : ''}${cells[name] ?? ''}`),
    escaped.join(' '),
  ]);
}
