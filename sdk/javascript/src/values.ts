// SPDX-License-Identifier: MIT
// Converts keys, values and durations between JavaScript and the API.

import { InvalidRequest } from './errors.js';
import { read, type Schema } from './schema.js';
import {
  fromBase64,
  fromUtf8,
  fromValidUtf8,
  toBase64,
  toUtf8,
} from './text.js';

/** A string or bytes; 1 to 1,024 bytes long. */
export type Key = string | Uint8Array;
/** "500ms", "30s", "5m", "24h", "7d". */
export type Duration = `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`;

/** The body of a request. Strings are sent as UTF-8. */
export type Data = string | Uint8Array;

const TEXT = 'text/plain; charset=utf-8';
const UNITS: Record<string, number> = {
  ms: 1,
  s: 1e3,
  m: 6e4,
  h: 36e5,
  d: 864e5,
};
const SHORT_ASCII = /^[ -~]{1,1024}$/;
const LONE_SURROGATE = /\p{Surrogate}/gu;

/** An item as read from a server. */
export class Item<T = any> {
  /** The key as a string. If it is not UTF-8, use `keyBytes`. */
  readonly key: string;
  readonly partitionKey: string;
  readonly contentType: string;
  /** For example "3-1042". Every write gives the item a new version, and none
   * is reused. */
  readonly version: string;
  readonly expiresAt?: Date;
  /** Its entries in secondary indexes. Not set by `get`. */
  readonly indexes: Record<string, unknown>;
  private decoded?: { value: T };
  private bytes?: Uint8Array;

  /** @internal */
  constructor(
    /** From response.ts. Its value is converted when it is first used. */
    private readonly row: any,
    private readonly schema?: Schema,
  ) {
    this.key = row.key ?? fromUtf8(this.keyBytes);
    const coded = row.partition_key_base64;
    this.partitionKey =
      row.partition_key ?? (coded ? fromUtf8(fromBase64(coded)) : this.key);
    this.contentType =
      row.json === undefined ? (row.content_type ?? '') : 'application/json';
    this.version = row.version ?? '';
    this.expiresAt = row.expires_at ? new Date(row.expires_at) : undefined;
    this.indexes = row.indexes ?? {};
  }

  /** It may be later than any Date. @internal */
  get expiresAtMs(): number | undefined {
    return this.row.expires_at;
  }

  get keyBytes(): Uint8Array {
    return bytesOf(this.row, 'key') ?? new Uint8Array();
  }

  /** The value as stored; undefined if it was not requested. */
  get data(): Uint8Array | undefined {
    const { row } = this;
    return (this.bytes ??=
      row.data ?? bytesOf(row, row.json === undefined ? 'value' : 'json'));
  }

  /** A string, bytes or parsed JSON, by contentType. Integers beyond 2^53 are
   * bigint. In a table with a schema, it is the output of that. With `select`, it has only the selected members. */
  get value(): T {
    return (this.decoded ??= { value: this.validate() }).value;
  }

  private validate(): T {
    const value = this.decode();
    if (!this.schema || value === undefined) return value;
    return read(this.schema, value, `in the item '${this.key}', value`);
  }

  private decode(): any {
    const { row, contentType } = this;
    const mayBeLong = row.key === undefined; // such a key is not UTF-8
    const text = row.json ?? row.value;
    if (text !== undefined && !mayBeLong && contentType === 'application/json')
      return fromJson(text);
    const { data } = this;
    return (
      data && decode(mayBeLong ? withoutLongKey(this, data) : data, contentType)
    );
  }

  /** Versions repeat in a table that was deleted and created again. @internal */
  isSameAs(other: Item<T>): boolean {
    return toJson(this.row) === toJson(other.row);
  }

  /** Returns an equal item, which decodes a value of its own. @internal */
  copy(schema: Schema | undefined): Item<T> {
    return new Item(this.row, schema);
  }

  /** What JSON.stringify writes for an item. JSON has no bytes, and
   * JSON.stringify refuses a bigint. So bytes are in `valueBase64` and
   * `keyBase64`, and an integer beyond 2^53 is a string. */
  toJSON(): Record<string, unknown> {
    const {
      key,
      keyBytes,
      partitionKey,
      contentType,
      version,
      expiresAt,
      indexes,
      value,
    } = this;
    return {
      key,
      ...(fromValidUtf8(keyBytes) === undefined && {
        keyBase64: toBase64(keyBytes),
      }),
      partitionKey,
      ...(isBytes(value)
        ? { valueBase64: toBase64(value) }
        : { value: withoutBigints(value) }),
      contentType,
      version,
      expiresAt,
      indexes: withoutBigints(indexes),
    };
  }
}

function withoutBigints(value: unknown): unknown {
  if (typeof value === 'bigint') return String(value);
  if (Array.isArray(value)) return value.map(withoutBigints);
  if (classNameOf(value) !== 'Object') return value;
  return Object.fromEntries(
    Object.entries(value as object).map(([name, member]) => [
      name,
      withoutBigints(member),
    ]),
  );
}

/** See "Values" in protocol.md. */
export function withoutLongKey(item: Item, data: Uint8Array): Uint8Array {
  const key = item.keyBytes;
  const isLong = [255, 1, 1].every((byte, at) => key[at] === byte);
  if (!isLong || valueKind(item.contentType) !== 'json') return data;
  let size = 0;
  for (const [at, byte] of data.subarray(0, 4).entries()) {
    size |= (byte & 127) << (7 * at);
    if (byte >= 128) continue;
    return size > 1024 && size < data.length
      ? data.subarray(at + 1 + size)
      : data;
  }
  return data;
}

function bytesOf(o: any, name: string): Uint8Array | undefined {
  if (o[name] !== undefined) return toUtf8(o[name]);
  const base64 = o[`${name}_base64`];
  if (base64 === undefined) return undefined;
  return fromBase64(base64);
}

/** Unlike `instanceof`, this also works across realms, as under Jest. */
export function classNameOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}

export function isBytes(value: unknown): value is Uint8Array {
  return (
    value instanceof Uint8Array ||
    (ArrayBuffer.isView(value) && classNameOf(value) === 'Uint8Array')
  );
}

/** Adds bytes to a JSON object: as a string if they are UTF-8, otherwise as
 * base64. */
export function putBytes(
  o: Record<string, unknown>,
  name: string,
  data: Data,
): void {
  if (typeof data === 'string') {
    o[name] = data;
    return;
  }
  const text = fromValidUtf8(data);
  if (text === undefined) putBase64(o, name, data);
  else o[name] = text;
}

export function putBase64(
  o: Record<string, unknown>,
  name: string,
  data: Data,
): void {
  o[`${name}_base64`] = toBase64(
    typeof data === 'string' ? toUtf8(data) : data,
  );
}

/** Returns the bytes or text to store, and the content type. Everything except
 * strings and bytes becomes JSON. */
export function encode(
  value: unknown,
  contentType?: string,
  write: (value: unknown) => string = toJson,
): [Data, string] {
  if (typeof value === 'string') {
    if (value.search(LONE_SURROGATE) >= 0) {
      throw new InvalidRequest(
        'the value contains half of a surrogate pair: cut text between whole characters',
      );
    }
    return [value, contentType ?? TEXT];
  }
  if (value instanceof ArrayBuffer) value = new Uint8Array(value);
  if (isBytes(value)) return [value, contentType ?? 'application/octet-stream'];
  return [write(value), contentType ?? 'application/json'];
}

/** Like `encode`, for any request. Except in a PUT, the body may hold a patch. */
export function encodeBody(verb: string, body: unknown): [Data, string] {
  const isJson = ['Object', 'Array'].includes(classNameOf(body));
  if (verb === 'PUT' || !isJson) return encode(body);
  return [toJson(body, true), 'application/json'];
}

/** Returns what values of this content type are decoded as. */
export function valueKind(contentType: string): 'json' | 'text' | 'bytes' {
  if (contentType === 'application/json') return 'json';
  const type = contentType.split(';', 1)[0]!.trim().toLowerCase();
  if (type === 'application/json' || type.endsWith('+json')) return 'json';
  return type.startsWith('text/') ? 'text' : 'bytes';
}

export function decode(data: Uint8Array, contentType: string): unknown {
  const kind = valueKind(contentType);
  if (kind === 'json') return fromJson(fromUtf8(data));
  // The content type may be wrong.
  return kind === 'text' ? (fromValidUtf8(data) ?? data) : data;
}

// JSON allows numbers of any size, but JSON.parse and JSON.stringify know only
// doubles. So other numbers pass through them as strings with this prefix.
const MARK = `number ${Math.random()} `;

/** Returns what toJson writes as a number with this text. */
export const literal = (text: string): string => MARK + text;

/** The reverse of `literal`; undefined for any other value. */
export const literalText = (value: unknown): string | undefined =>
  typeof value === 'string' && value.startsWith(MARK)
    ? value.slice(MARK.length)
    : undefined;

/** Marks a step that `increment` has made. It is never data. */
export const STEP = Symbol.for('kvs.operator');
/** The same for an operator. It is an ordinary member, which copies keep. */
export const OPERATOR = 'kvs operator';

/** Refuses what JSON.stringify would turn into something else. */
export function toJson(
  value: unknown,
  allowsOperators = false,
  replace?: (holder: object, name: string, member: unknown) => unknown,
): string {
  if (!replace && isPlain(value, 0)) return JSON.stringify(value);
  let marked = replace !== undefined;
  const text = JSON.stringify(value, function (name, v) {
    // An invalid date of any library becomes null, which a patch takes for a
    // removal.
    if (v === null && Number.isNaN(this[name]?.valueOf?.()))
      throw new InvalidRequest(
        'an invalid date cannot be stored: check the text that it was made from',
      );
    if (replace) v = replace(this, name, v);
    if (typeof v === 'bigint') {
      marked = true;
      return MARK + v;
    }
    if (typeof v === 'number' && !Number.isFinite(v))
      throw new InvalidRequest(`${v} cannot be stored as JSON`);
    if (isUnsafeInteger(v)) {
      marked = true;
      return literal(v.toExponential()); // plain digits would read as a bigint
    }
    if (Array.isArray(this) && ['undefined', 'function'].includes(typeof v))
      throw new InvalidRequest(`${typeof v} cannot be stored in an array`);
    if (typeof v === 'object' && v !== null) checkObject(v);
    if (v?.[OPERATOR] || (v?.[STEP] && !allowsOperators)) {
      throw new InvalidRequest(
        'an operator would be stored as data here. It must be the value of a ' +
          'member in the object of patch(), and not within an array or another ' +
          'operator; increment(path) is a whole patch, or a step of one',
      );
    }
    return v;
  });
  if (text === undefined)
    throw new InvalidRequest(`${typeof value} cannot be stored`);
  return marked
    ? text.replace(new RegExp(`"${MARK}([-+.\\deE]+)"`, 'g'), '$1')
    : text;
}

const isUnsafeInteger = (value: unknown): value is number =>
  Number.isInteger(value) && !Number.isSafeInteger(value);

/** Deeper values, and those with cycles, are not called plain. */
const PLAIN_DEPTH_MAX = 32;

/** Whether JSON.stringify needs no replacer, which makes it much slower. */
function isPlain(value: any, depth: number): boolean {
  const type = typeof value;
  if (type === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  if (type !== 'object') return type === 'string' || type === 'boolean';
  if (value === null) return true;
  if (
    depth === PLAIN_DEPTH_MAX ||
    value.toJSON ||
    value[OPERATOR] ||
    value[STEP]
  )
    return false;
  if (Array.isArray(value)) {
    for (const element of value) if (!isPlain(element, depth + 1)) return false;
    return true;
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const name in value) if (!isPlain(value[name], depth + 1)) return false;
  return true;
}

/** Rejects objects that would not become useful JSON: JSON.stringify returns {}
 * for a Map, a Set or a Promise, and {"0":1} for a typed array. */
function checkObject(o: object): void {
  const kind = classNameOf(o);
  if (kind === 'Object' || kind === 'Array') return;
  if (ArrayBuffer.isView(o) || JSON.stringify(o) === '{}') {
    throw new InvalidRequest(
      `a ${kind} cannot be stored as JSON: convert it to an object, an array or text`,
    );
  }
}

/** Turns the chosen numbers of valid JSON into strings with the MARK. */
function markNumbers(
  text: string,
  isChosen: (number: string) => boolean,
): string {
  // A pattern for whole strings would need a stack as deep as they are long.
  let isInString = false;
  return text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') isInString = !isInString;
    const isNumber = !isInString && token !== '"';
    return isNumber && isChosen(token) ? `"${literal(token)}"` : token;
  });
}

/** Parses valid JSON, in which each number becomes a `literal`. */
export const parseWithLiterals = (text: string): unknown =>
  JSON.parse(markNumbers(text, () => true));

/** Integers with fewer digits are exact as doubles. */
const LONG_DIGITS = 16;

function isDigit(text: string, at: number): boolean {
  const code = text.charCodeAt(at);
  return code >= 48 && code <= 57;
}

/** Whether valid JSON may have an integer with so many digits. It skips what
 * cannot be a part of one, so it is several times as fast as a pattern. */
function hasLongInteger(text: string): boolean {
  for (let at = LONG_DIGITS - 1; at < text.length; at += LONG_DIGITS) {
    if (!isDigit(text, at)) continue;
    let before = at - 1;
    while (isDigit(text, before)) before--;
    while (isDigit(text, at)) at++;
    if (at - before <= LONG_DIGITS) continue;
    // Ids in strings, and fractions, have other neighbours. Beyond the ends of
    // the text, charAt returns '', which every string includes.
    const mayBegin = ':,[- \t\r\n'.includes(text.charAt(before));
    if (mayBegin && ',]} \t\r\n'.includes(text.charAt(at))) return true;
  }
  return false;
}

export function fromJson(text: string): any {
  const rounded = JSON.parse(text); // so what follows sees only valid JSON
  if (!hasLongInteger(text)) return rounded;
  const marked = markNumbers(
    text,
    (number) => /^-?\d+$/.test(number) && !Number.isSafeInteger(Number(number)),
  );
  if (marked.length === text.length) return rounded;
  return JSON.parse(marked, (_, v) => {
    const digits = literalText(v);
    return digits === undefined ? v : BigInt(digits);
  });
}

/** Rejects invalid text, because different keys would become the same in
 * UTF-8. */
function checkWellFormed(text: string): string {
  if (text.search(LONE_SURROGATE) < 0) return text;
  const why =
    'contains half of a surrogate pair: use whole characters, or bytes';
  throw new InvalidRequest(`the text ${JSON.stringify(text)} ${why}`);
}

/** Like `keyBytes`, but does not convert what is certainly valid. */
export function checkKey(key: Key): void {
  if (typeof key !== 'string' || !SHORT_ASCII.test(key)) keyBytes(key);
}

export function keyBytes(key: Key): Uint8Array {
  const data = typeof key === 'string' ? toUtf8(checkWellFormed(key)) : key;
  if (!isBytes(data) || data.length < 1 || data.length > 1024) {
    throw new InvalidRequest(
      'a key is a string or Uint8Array of 1 to 1024 bytes',
    );
  }
  return data;
}

const hex = (b: number) => (b + 256).toString(16).slice(1);

/** Percent-encodes a value. */
export function escape(value: unknown): string {
  if (isBytes(value)) return value.reduce((text, b) => text + '%' + hex(b), '');
  return encodeURIComponent(checkWellFormed(String(value)));
}

export function milliseconds(duration: Duration): number {
  const [, count, unit] = /^(\d+)(ms|s|m|h|d)$/.exec(duration) ?? [];
  if (!unit) {
    throw new InvalidRequest(
      `invalid duration '${duration}': use for example 500ms, 30s, 5m, 24h or 7d`,
    );
  }
  return Number(count) * UNITS[unit]!;
}

export function durationOf(ms: number): Duration {
  return `${Math.max(1, Math.ceil(ms))}ms`;
}

export function ttlText(ttl?: Duration | 'none'): string | undefined {
  return ttl === undefined || ttl === 'none' ? ttl : `${milliseconds(ttl)}ms`;
}

/** Returns "?a=b&c=d", without undefined parameters. An array repeats its
 * parameter. */
export function query(parameters: Record<string, unknown>): string {
  let text = '';
  for (const [name, given] of Object.entries(parameters)) {
    if (given === undefined) continue;
    for (const value of Array.isArray(given) ? given : [given]) {
      text += `${text ? '&' : '?'}${name}=${escape(value)}`;
    }
  }
  return text;
}
