// SPDX-License-Identifier: MIT
// Converts keys, values and durations between JavaScript and the API.

import { InvalidRequest } from './errors.js';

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
const HALF = /\p{Surrogate}/gu; // half of a surrogate pair, without the other half
const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const lax = new TextDecoder('utf-8', { ignoreBOM: true });
const encoder = new TextEncoder();

/** An item as read from a server. */
export class Item<T = any> {
  /** The key as a string. If it is not UTF-8, use `keyBytes`. */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly partitionKey: string;
  readonly contentType: string;
  /** For example "3-1042". Every write gives the item a new version, and none is reused. */
  readonly version: string;
  readonly expiresAt?: Date;
  /** The `indexes` it was written with. Only set by list and query. */
  readonly indexes: Record<string, unknown>;
  private decoded?: { value: T };

  /** @internal */
  constructor(
    o: any,
    /** The value as stored; undefined if it was not requested. */
    readonly data = bytesOf(o, 'value'),
  ) {
    this.keyBytes = bytesOf(o, 'key') ?? new Uint8Array();
    this.key = o.key ?? lax.decode(this.keyBytes);
    this.partitionKey =
      o.partition_key ??
      lax.decode(bytesOf(o, 'partition_key') ?? this.keyBytes);
    this.contentType = o.content_type ?? '';
    this.version = o.version ?? '';
    this.expiresAt = o.expires_at ? new Date(o.expires_at) : undefined;
    this.indexes = o.indexes ?? {};
  }

  /** A string, bytes or parsed JSON, by contentType. Integers beyond 2^53 are bigint. */
  get value(): T {
    this.decoded ??= {
      value: this.data && (decode(this.data, this.contentType) as any),
    };
    return this.decoded.value;
  }
}

function bytesOf(o: any, name: string): Uint8Array | undefined {
  const coded = o[`${name}_base64`];
  if (coded === undefined)
    return o[name] === undefined ? undefined : encoder.encode(o[name]);
  return Uint8Array.from(atob(coded), (c) => c.charCodeAt(0));
}

/** Adds bytes to a JSON object: as a string if they are UTF-8, otherwise as base64. */
export function putBytes(
  o: Record<string, unknown>,
  name: string,
  data: Data,
): void {
  if (typeof data === 'string')
    return void (o[name] = data.replace(HALF, '\ufffd'));
  try {
    o[name] = strict.decode(data);
  } catch {
    o[`${name}_base64`] = btoa(
      Array.from(data, (b) => String.fromCharCode(b)).join(''),
    );
  }
}

/** Returns the bytes or text to store, and the content type. Everything except strings and bytes
 * becomes JSON. */
export function encode(value: unknown, contentType?: string): [Data, string] {
  if (typeof value === 'string') return [value, contentType ?? TEXT];
  if (value instanceof ArrayBuffer) value = new Uint8Array(value);
  if (value instanceof Uint8Array)
    return [value, contentType ?? 'application/octet-stream'];
  return [toJson(value), contentType ?? 'application/json'];
}

export function decode(data: Uint8Array, contentType: string): unknown {
  const kind = contentType.split(';', 1)[0]!.trim().toLowerCase();
  if (kind === 'application/json' || kind.endsWith('+json'))
    return fromJson(lax.decode(data));
  if (!kind.startsWith('text/')) return data;
  try {
    return strict.decode(data);
  } catch {
    return data; // the content type is wrong
  }
}

// JSON allows integers of any size, but JSON.parse and JSON.stringify do not support bigint. So
// each bigint is passed through them as a string with this prefix.
const MARK = `bigint ${Math.random()} `;

export function toJson(value: unknown): string {
  let marked = false;
  const text = JSON.stringify(value, (_, v) => {
    if (typeof v === 'bigint') return (marked = true) && MARK + v;
    if (typeof v === 'number' && !Number.isFinite(v))
      throw new InvalidRequest(`${v} cannot be stored as JSON`);
    if (typeof v === 'object' && v !== null) checkObject(v);
    return v;
  });
  if (text === undefined)
    throw new InvalidRequest(`${typeof value} cannot be stored`);
  return marked
    ? text.replace(new RegExp(`"${MARK}(-?\\d+)"`, 'g'), '$1')
    : text;
}

/** Rejects objects that would not become useful JSON: JSON.stringify returns {} for a Map, a Set or
 * a Promise, and {"0":1} for a typed array. */
function checkObject(o: object): void {
  const kind = Object.prototype.toString.call(o).slice(8, -1);
  if (kind === 'Object' || kind === 'Array') return;
  if (ArrayBuffer.isView(o) || JSON.stringify(o) === '{}') {
    throw new InvalidRequest(
      `a ${kind} cannot be stored as JSON: convert it to an object, an array or text`,
    );
  }
}

export function fromJson(text: string): any {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  const marked = text.replace(
    /"(?:[^"\\]+|\\.)*"|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/g,
    (token) =>
      /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token))
        ? `"${MARK}${token}"`
        : token,
  );
  return JSON.parse(marked, (_, v) =>
    typeof v === 'string' && v.startsWith(MARK)
      ? BigInt(v.slice(MARK.length))
      : v,
  );
}

/** Rejects invalid text, because different keys would become the same in UTF-8. */
function whole(text: string): string {
  if (text.search(HALF) < 0) return text;
  const why =
    'contains half of a surrogate pair: use whole characters, or bytes';
  throw new InvalidRequest(`the text ${JSON.stringify(text)} ${why}`);
}

export function keyBytes(key: Key): Uint8Array {
  const data = typeof key === 'string' ? encoder.encode(whole(key)) : key;
  if (!(data instanceof Uint8Array) || data.length < 1 || data.length > 1024) {
    throw new InvalidRequest(
      'a key is a string or Uint8Array of 1 to 1024 bytes',
    );
  }
  return data;
}

const hex = (b: number) => (b + 256).toString(16).slice(1);

/** Percent-encodes a value. */
export function escape(value: unknown): string {
  if (value instanceof Uint8Array)
    return value.reduce((text, b) => text + '%' + hex(b), '');
  return encodeURIComponent(whole(String(value)));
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

export function ttlText(ttl?: Duration | 'none'): string | undefined {
  return ttl === undefined || ttl === 'none' ? ttl : `${milliseconds(ttl)}ms`;
}

/** Returns "?a=b&c=d", without undefined parameters. */
export function query(parameters: Record<string, unknown>): string {
  const given = Object.entries(parameters).filter(
    ([, value]) => value !== undefined,
  );
  return given
    .map(([name, value], i) => `${i ? '&' : '?'}${name}=${escape(value)}`)
    .join('');
}
