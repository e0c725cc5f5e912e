// SPDX-License-Identifier: MIT
// Checks what programs without types pass, so that no condition is dropped.
// Programs share one object between calls, so some methods accept options of
// others that cannot apply to them, such as a ttl for a get.

import { InvalidRequest } from './errors.js';
import { isBytes, toJson } from './values.js';

interface Rule {
  takes: string[];
  /** All others are refused. */
  ignores?: string[];
}

const WRITE = ['where', 'partitionKey', 'idempotencyKey', 'signal'];
const CONTENT = ['ttl', 'indexes', 'contentType'];
const CONDITIONS = ['ifVersion', 'ifAbsent'];
const CONNECT = [
  'token',
  'timeout',
  'tryTimeout',
  'retriesPerSecond',
  'maxAnswer',
];
const RANGE = ['start', 'end', 'partitionKey', 'exact'];
const FILTER = ['where', 'select'];
const LIST = [
  ...RANGE,
  ...FILTER,
  'descending',
  'values',
  'pageSize',
  'signal',
];
const COUNT = [
  'eq',
  'anyOf',
  'prefix',
  'start',
  'end',
  'partitionKey',
  'where',
  'signal',
];
const PAGE = ['descending', 'select', 'values', 'limit', 'cursor', 'before'];

/** A transaction has one signal for all its calls. */
const OWN_COUNT = COUNT.filter((name) => name !== 'signal');
const OWN_FORM = ['descending', 'select', 'values', 'limit'];

const RULES = {
  get: { takes: ['select', 'partitionKey', 'signal'], ignores: CONTENT },
  'batch.get': {
    takes: [...FILTER, 'partitionKey', 'signal'],
    ignores: CONTENT,
  },
  wait: {
    takes: ['version', 'timeout', 'partitionKey', 'signal'],
    ignores: CONTENT,
  },
  put: { takes: [...CONTENT, ...CONDITIONS, 'upsert', ...WRITE] },
  patch: {
    takes: ['ifVersion', 'select', 'ttl', 'upsert', ...WRITE],
  },
  update: {
    takes: [...CONTENT, 'asPut', 'partitionKey', 'signal'],
  },
  delete: { takes: ['ifVersion', ...WRITE], ignores: CONTENT },
  touch: { takes: WRITE, ignores: CONTENT },
  add: { takes: ['ttl', ...WRITE], ignores: CONTENT },
  check: {
    takes: [...CONDITIONS, 'ifPresent', 'where', 'partitionKey'],
    ignores: ['signal'],
  },
  transaction: { takes: ['timeout', 'signal'] },
  'transaction.get': { takes: ['partitionKey'], ignores: CONTENT },
  'transaction.list': {
    takes: ['start', 'end', 'partitionKey', 'where', ...OWN_FORM],
    ignores: CONTENT,
  },
  'transaction.query': { takes: [...OWN_COUNT, ...OWN_FORM], ignores: CONTENT },
  'transaction.count': { takes: OWN_COUNT, ignores: CONTENT },
  'transaction.stats': {
    takes: [...OWN_COUNT, 'of', 'groupBy'],
    ignores: CONTENT,
  },
  commit: { takes: ['idempotencyKey', 'timeout', 'signal'] },
  batch: { takes: ['atomic'], ignores: ['signal'] },
  run: {
    takes: ['idempotencyKey', 'signal'],
    ignores: [...CONTENT, 'partitionKey'],
  },
  list: { takes: LIST, ignores: CONTENT },
  query: { takes: ['eq', 'anyOf', 'prefix', ...LIST], ignores: CONTENT },
  page: { takes: [...COUNT, ...PAGE], ignores: [...CONTENT, 'exact'] },
  count: { takes: COUNT, ignores: [...CONTENT, ...PAGE, 'exact'] },
  stats: {
    takes: [...COUNT, 'of', 'groupBy'],
    ignores: [...CONTENT, 'descending', 'exact'],
  },
  live: {
    takes: [...COUNT, 'descending', 'select', 'values', 'limit'],
    ignores: [...CONTENT, 'exact', 'pageSize'],
  },
  addIndex: { takes: ['unique', 'wait', 'signal'] },
  dropIndex: { takes: ['signal'] },
  watch: {
    takes: ['after', 'prefix', 'values', 'signal'],
  },
  lock: {
    takes: ['ttl', 'wait', 'value', 'signal'],
  },
  table: {
    takes: ['schema', 'timeout', 'read', 'acks', 'signal'],
  },
  'transaction.update': { takes: [...CONTENT, 'asPut', 'partitionKey'] },
  request: { takes: ['repeatable', 'timeout', 'signal'] },
  connect: { takes: [...CONNECT, 'tls', 'tokenFile'] },
  'browser.connect': { takes: CONNECT },
} satisfies Record<string, Rule>;

const ALL_NAMES = new Set(Object.values(RULES).flatMap(({ takes }) => takes));

function isRefused(
  { takes, ignores }: Rule,
  name: string,
  value: unknown,
): boolean {
  if (takes.includes(name) || ignores?.includes(name)) return false;
  return value !== undefined && !(value === false && ALL_NAMES.has(name));
}

export function checkOptions(
  method: keyof typeof RULES,
  options: unknown,
): void {
  const rule: Rule = RULES[method];
  const known = () => `Options of ${method}: ${rule.takes.join(', ')}`;
  // keys.map(table.get) passes a number, and a read has no condition to lose.
  if (typeof options === 'number' && method.endsWith('get')) return;
  if (Object.prototype.toString.call(options) !== '[object Object]') {
    throw new InvalidRequest(`the options are not an object. ${known()}`);
  }
  for (const name of Object.keys(options as object)) {
    const value = (options as Record<string, unknown>)[name];
    if (isRefused(rule, name, value)) {
      throw new InvalidRequest(`unknown option '${name}'. ${known()}`);
    }
  }
}

// What a list or query selects; see "Arguments" in sdk/client/protocol.md.

export type Bounds = Record<string, unknown>;

/** Converts a value that selects items to the form in which a put stores it. */
function storedFormOf(bound: unknown): unknown {
  if (isBytes(bound)) return bound;
  // An item may hold a Date as text or as a number.
  if (Object.prototype.toString.call(bound) === '[object Date]') {
    throw new InvalidRequest(
      'a Date cannot select items: use toISOString() or getTime(), as in the items',
    );
  }
  const toJSON = typeof bound === 'object' && (bound as any)?.toJSON;
  const stored = typeof toJSON === 'function' ? toJSON.call(bound) : bound;
  if (['string', 'bigint', 'boolean'].includes(typeof stored)) return stored;
  if (Number.isFinite(stored)) return toJson(stored);
  return refuse(bound);
}

function refuse(bound: unknown): never {
  const what =
    Object(bound) === bound
      ? `this ${(bound as object).constructor?.name ?? 'object'}`
      : String(bound);
  throw new InvalidRequest(
    `${what} cannot select items: pass the string, bytes or number that the items hold`,
  );
}

/** Converts an end of a range, or a prefix. Undefined stands for none. */
export function boundOf(bound: unknown): unknown {
  if (typeof bound === 'boolean') refuse(bound);
  return bound === undefined ? undefined : storedFormOf(bound);
}

/** Converts `eq`. An array has a value for each of the first members of an
 * index. */
export function eqOf(eq: unknown): unknown {
  if (Array.isArray(eq) && eq.length > 0) return Array.from(eq, storedFormOf);
  return eq === undefined ? undefined : storedFormOf(eq);
}

export function anyOfOf(anyOf: unknown): unknown {
  if (anyOf === undefined) return undefined;
  if (Array.isArray(anyOf) && anyOf.length > 0) return eqOf(anyOf);
  throw new InvalidRequest('anyOf must be an array with at least one value');
}
