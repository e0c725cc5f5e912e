/* SPDX-License-Identifier: MIT
 *
 * Items by name. A name is the percent-encoded key, with the partition key if that is different. */
import { call, Problem } from './http.ts';
import { runBatch, throwIfFailed } from './patience.ts';
import { decode, fromBase64, nameOf, toBase64, unpercent } from '../lib/items/keys.ts';
import { faultOf, parseExact, parseJson, placeOf } from '../lib/items/json.ts';
import { questionPath, type Question } from '../lib/items/question.ts';
import type { Item } from './types.ts';

const EMPTY_PAGES_MAX = 50;

export interface ItemName {
  key: string;
  partitionKey: string; // empty: the same as the key
}

export interface Page {
  items: Item[];
  next?: string;
  count?: number; // in place of the items, if it was requested
  sum?: string; // of a member, with all its digits, if it was requested
  examined?: number; // entries, with a filter or a count
}

export interface Found {
  item: Item;
  partition: string;
}

export function itemName(item: Item): ItemName {
  const key = nameOf(item.key, item.key_base64);
  const partitionKey = nameOf(item.partition_key, item.partition_key_base64);

  return { key, partitionKey: partitionKey === key ? '' : partitionKey };
}

export const sameName = (a: ItemName, b: ItemName) =>
  a.key === b.key && a.partitionKey === b.partitionKey;

export function itemBytes(item: Item): Uint8Array {
  return item.value_base64 === undefined
    ? new TextEncoder().encode(item.value ?? '')
    : fromBase64(item.value_base64);
}

/* Returns null if the value is not text. */
export function itemText(item: Item): string | null {
  return item.value_base64 === undefined
    ? (item.value ?? '')
    : decode(fromBase64(item.value_base64));
}

/* Proxies and browsers resolve the segments "." and "..", even encoded ones, so a key that has one
 * goes into the query. */
const hasDots = (key: string) => /(^|%2F|%5C)\.\.?($|%2F|%5C)/i.test(key);

export function itemPath(
  table: string,
  { key, partitionKey }: ItemName,
  query: Record<string, string> = {},
): string {
  const name = hasDots(key)
    ? { partition_key: partitionKey || key, real_key: key }
    : partitionKey && { partition_key: partitionKey };
  const text = Object.entries({ ...(name || {}), ...query }).map(([k, v]) => `${k}=${v}`);

  return `/v1/tables/${table}/items/${hasDots(key) ? '-' : key}${text.length > 0 ? `?${text.join('&')}` : ''}`;
}

/* The API lists an item once for each of its values in an index. Here it is returned only once;
 * `seen` has the names of items on previous pages. */
export async function readPage(path: string, seen = new Set<string>()): Promise<Page> {
  const text = await (await call('GET', path)).text();
  const page = parseExact(text) as Page;
  const sum = page.count === undefined ? undefined : /"sum":([^,}]+)/.exec(text)?.[1];
  const isNew = (item: Item) => {
    const { key, partitionKey } = itemName(item);
    const name = `${key} ${partitionKey}`;

    return !seen.has(name) && seen.add(name);
  };

  return { ...page, sum, items: (page.items ?? []).filter(isNew) };
}

/* A page may be empty although others follow. Continues until there is something to show. */
export async function loadPage(path: string): Promise<Page> {
  let page = await readPage(path);

  for (let i = 0; i < EMPTY_PAGES_MAX && page.items.length === 0 && page.next; i++) {
    /* Not with URLSearchParams, because a prefix need not be UTF-8. */
    const next = path.replace(/&cursor=[^&]*/, '');

    page = await readPage(`${next}&cursor=${page.next}`);
  }
  return page;
}

/* Returns the cursors of the pages before this one. `before` has more if the user has gone back
 * with the browser's button, or has started a new query. */
export function turned(before: string[], cursor: string): string[] {
  const at = cursor === '' ? 0 : before.indexOf(cursor);

  return at < 0 ? before : before.slice(0, at);
}

export async function loadItem(table: string, name: ItemName): Promise<Found> {
  try {
    const answer = await call('GET', itemPath(table, name, { format: 'envelope' }));

    return {
      item: parseExact(await answer.text()) as Item,
      partition: answer.headers.get('KVS-Partition') ?? '',
    };
  } catch (e) {
    /* A long string of Redis cannot be read as one item, but a list has its head. */
    const isLong = e instanceof Problem && e.status === 409;
    const [item] = isLong ? (await loadPage(listPath(table, { prefix: name.key }, 1))).items : [];

    if (!item || !sameName(itemName(item), name)) {
      throw e;
    }
    return { item, partition: '' };
  }
}

export interface Put {
  value: Uint8Array;
  contentType: string; // empty: detected from the value
  ttl: string; // empty: the table's
  expiresAt?: number; // in place of ttl
  version: string; // write only if the item still has this version; empty: any
  create: boolean; // write only if the item does not exist
  indexes: Record<string, string[]>; // values for indexes without a path
}

export const PAGE_SIZE = 50;

/* The path that requests the items described by the page's address. */
export function listPath(table: string, raw: Question, limit = PAGE_SIZE): string {
  const more = ['order', 'select', 'cursor'].filter((n) => raw[n]).map((n) => `${n}=${raw[n]}`);

  return questionPath(table, raw, `limit=${limit}`, ...more);
}

/* Detects the content type of a value for which the user gave none. */
export function typeOf(value: Uint8Array): string {
  const text = decode(value);

  if (text === null) {
    return 'application/octet-stream';
  }
  return /^\s*[[{]/.test(text) && parseJson(text) !== undefined ? 'application/json' : 'text/plain';
}

export interface NameMembers {
  key_base64: string;
  partition_key_base64?: string;
}

export function nameMembers(name: ItemName): NameMembers {
  return {
    key_base64: toBase64(keyBytes(name)),
    ...(name.partitionKey ? { partition_key_base64: toBase64(unpercent(name.partitionKey)) } : {}),
  };
}

/* Writes an item with a batch of one operation, which can contain any key and several index values.
 * In a PUT or DELETE, browsers would resolve the key "..", and could not repeat a header. */
async function write(table: string, operation: string): Promise<void> {
  (await runBatch(`/v1/tables/${table}/batch`, `[${operation}]`)).forEach(throwIfFailed);
}

export async function putItem(table: string, name: ItemName, put: Put): Promise<void> {
  const operation = {
    op: 'put',
    ...nameMembers(name),
    value_base64: toBase64(put.value),
    content_type: put.contentType || typeOf(put.value),
    ...(put.expiresAt ? { expires_at: put.expiresAt } : put.ttl ? { ttl: put.ttl } : {}),
    ...(put.version ? { if_version: put.version } : {}),
    ...(put.create ? { if_absent: true } : {}),
    ...(Object.keys(put.indexes).length > 0 ? { indexes: put.indexes } : {}),
  };

  await write(table, JSON.stringify(operation));
}

/* The text of the patch is sent unchanged, so that its numbers keep their digits. An array is a
 * JSON Patch, because any merge patch but an object would replace the whole value. */
export async function patchItem(
  table: string,
  name: ItemName,
  text: string,
  where: string,
): Promise<void> {
  const fault = faultOf(text);
  const kind = { '{': 'merge', '[': 'patch' }[text.trimStart().charAt(0)];
  const rest = JSON.stringify({ op: 'patch', ...nameMembers(name), where: where || undefined });

  if (fault !== null) {
    throw new Problem({
      code: 'patch',
      detail: `the patch is not valid JSON: see ${placeOf(text, fault)}`,
    });
  }
  if (!kind) {
    throw new Problem({
      code: 'patch',
      detail: 'a patch must be an object or an array. To replace the whole value, use Edit',
    });
  }
  await write(table, `{"${kind}":${text},${rest.slice(1)}`);
}

export async function deleteItem(table: string, name: ItemName, version: string): Promise<void> {
  const operation = { op: 'delete', ...nameMembers(name), if_version: version };

  await write(table, JSON.stringify(operation));
}

/* Uses the variables that kvsctl has, and works if they are not set. */
export function curlTo(endpoint: string, path: string, ...more: string[]): string {
  const trust = endpoint.startsWith('https') ? 'CURL_CA_BUNDLE="$KVS_CA_FILE" ' : '';
  const command = `${trust}curl -H "Authorization: Bearer $KVS_TOKEN"`;

  return [command, `'${endpoint}${path}'`, ...more].join(' \\\n  ');
}

export function keyBytes(name: ItemName): Uint8Array {
  return unpercent(name.key);
}
