// SPDX-License-Identifier: MIT
// Checks what programs without types pass, so that no condition is dropped.
// Programs share one object between calls, so a method accepts the options of
// others if it can safely ignore them.

import { InvalidRequest } from './errors.js';
import { warnOnce } from './values.js';

interface Rule {
  takes: string[];
  /** All others are refused. */
  ignores?: string[];
  /** All others are ignored, unless they are misspelt. */
  refuses?: string[];
}

const WRITE = ['where', 'partitionKey', 'idempotencyKey', 'signal'];
const CONTENT = ['ttl', 'indexes', 'contentType'];
const CONDITIONS = ['ifVersion', 'ifAbsent'];
const HINTS = [...CONTENT, 'read', 'timeout'];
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
  'prefix',
  'start',
  'end',
  'partitionKey',
  'where',
  'signal',
];
const PAGE = ['descending', 'select', 'values', 'limit', 'cursor'];

const RULES = {
  get: { takes: ['select', 'partitionKey', 'signal'], refuses: ['where'] },
  'batch.get': { takes: [...FILTER, 'partitionKey', 'signal'], refuses: [] },
  wait: {
    takes: ['version', 'timeout', 'partitionKey', 'signal'],
    refuses: [...CONDITIONS, 'where'],
  },
  put: { takes: [...CONTENT, ...CONDITIONS, ...WRITE], ignores: [] },
  patch: { takes: ['ifVersion', 'select', 'ttl', ...WRITE], ignores: [] },
  update: {
    takes: [...CONTENT, 'asPut', 'partitionKey', 'signal'],
    ignores: [],
  },
  delete: { takes: ['ifVersion', ...WRITE], ignores: CONTENT },
  touch: { takes: WRITE, ignores: CONTENT },
  add: { takes: ['ttl', ...WRITE], ignores: CONTENT },
  batch: { takes: ['atomic'], ignores: ['signal'] },
  run: {
    takes: ['idempotencyKey', 'signal'],
    ignores: [...HINTS, 'partitionKey'],
  },
  list: { takes: LIST, ignores: HINTS },
  query: { takes: ['eq', 'prefix', ...LIST], ignores: HINTS },
  page: { takes: [...COUNT, ...PAGE], ignores: [...HINTS, 'exact'] },
  count: { takes: COUNT, ignores: [...HINTS, ...PAGE, 'exact'] },
  addIndex: { takes: ['wait', 'signal'], ignores: [] },
  dropIndex: { takes: ['signal'], ignores: [] },
  watch: {
    takes: ['after', 'values', 'signal'],
    refuses: [...RANGE, 'cursor', 'where'],
  },
  lock: {
    takes: ['ttl', 'wait', 'value', 'signal'],
    refuses: ['ifVersion', 'partitionKey', 'where'],
  },
  table: {
    takes: ['timeout', 'read', 'acks', 'signal'],
    refuses: ['partitionKey', 'prefix', 'ttl'],
  },
} satisfies Record<string, Rule>;

const plain = (name: string): string => name.replace(/[_-]/g, '').toLowerCase();

function isRefused(
  { takes, ignores, refuses = [] }: Rule,
  name: string,
): boolean {
  if (takes.includes(name)) return false;
  if (ignores) return !ignores.includes(name);
  return [...takes, ...refuses].map(plain).includes(plain(name));
}

export function checkOptions(
  method: keyof typeof RULES,
  options: unknown,
): void {
  const rule: Rule = RULES[method];
  const known = () => `Options of ${method}: ${rule.takes.join(', ')}`;
  // keys.map(table.get) passes a number, and a read has no condition to lose.
  if (method.endsWith('get') && typeof options === 'number') return;
  if (Object.prototype.toString.call(options) !== '[object Object]') {
    throw new InvalidRequest(`the options are not an object. ${known()}`);
  }
  for (const [name, value] of Object.entries(options as object)) {
    const isOff = value === undefined || value === false;
    if (isRefused(rule, name) && !isOff) {
      throw new InvalidRequest(`unknown option '${name}'. ${known()}`);
    }
  }
}

// What a list or query selects; see "Arguments" in sdk/client/protocol.md.

export type Bounds = Record<string, unknown>;

const isObject = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !ArrayBuffer.isView(value);

const hasText = (o: object): boolean => !String(o).startsWith('[object ');

/** What a put stores for an object with toJSON. */
function storedFormOf(bound: unknown): unknown {
  if (!isObject(bound) || !('toJSON' in bound)) return bound;
  return typeof bound.toJSON === 'function' ? bound.toJSON() : bound;
}

function refuse(bound: unknown): never {
  // An item may hold a Date as text or as a number.
  throw new InvalidRequest(
    Object.prototype.toString.call(bound) === '[object Date]'
      ? 'a Date cannot select items: use toISOString() or getTime(), as in the items'
      : `${JSON.stringify(bound)} cannot select items: use a string, bytes or a number`,
  );
}

function warnAsText(bound: object): void {
  warnOnce(
    `a ${bound.constructor?.name} selects items by its toString(), but a put ` +
      'stores its toJSON(): pass one of them, as in the items',
  );
}

/** Returns the forms in which items may hold an object: that of a put, that of
 * its toString, or both. */
function formsOf(bound: object): unknown[] {
  const stored = storedFormOf(bound);
  const isPlain = ['string', 'number', 'bigint'].includes(typeof stored);
  if (Object.prototype.toString.call(bound) === '[object Date]') refuse(bound);
  if (!hasText(bound)) return isPlain ? [stored] : refuse(bound);
  if (String(stored) === String(bound)) return [bound];
  if (isPlain) return [stored, bound];
  warnAsText(bound);
  return [bound];
}

/** Converts an end of a range, or a prefix. Undefined stands for none. */
export function boundOf(bound: unknown): unknown {
  if (bound === null || typeof bound === 'boolean' || Array.isArray(bound)) {
    refuse(bound);
  }
  if (!isObject(bound)) return bound;
  const forms = formsOf(bound);
  if (forms.length > 1) warnAsText(bound);
  return forms.at(-1);
}

/** Whether this `eq` has a value for each of several members of an index. */
export function isCompound(eq: unknown): eq is unknown[] {
  if (!Array.isArray(eq) || eq.length === 0) return false;
  return [...eq].every(
    (one) => one !== null && one !== undefined && !Array.isArray(one),
  );
}

/** The bounds of a list or query. If they select nothing, or if a compound
 * `eq` is refused, `asText` is tried. */
export class Selection {
  readonly bounds: Bounds;
  readonly asText?: Bounds;
  readonly isCompound: boolean = false;
  private readonly ambiguous?: object;

  /** `name` is the parameter that has one value: eq or prefix. */
  constructor(name: string, value: unknown, others: Bounds) {
    if (isCompound(value)) {
      const each = value.map((one) => (isObject(one) ? formsOf(one)[0] : one));
      this.bounds = { [name]: each, ...others };
      this.asText = { [name]: String(value), ...others };
      this.isCompound = true;
      return;
    }
    const [stored, text] = isObject(value) ? formsOf(value) : [value];
    this.bounds = { [name]: stored, ...others };
    if (text !== undefined) {
      this.ambiguous = text as object;
      this.asText = { [name]: text, ...others };
    }
  }

  static ofKeys(prefix: unknown, start: unknown, end: unknown): Selection {
    const range = { start: boundOf(start), end: boundOf(end) };
    const isSimple = !isObject(prefix) || Array.isArray(prefix);
    return new Selection('prefix', isSimple ? boundOf(prefix) : prefix, range);
  }

  static ofIndex(
    eq: unknown,
    from: unknown,
    to: unknown,
    prefix: unknown,
  ): Selection {
    if (Array.isArray(eq) && !isCompound(eq)) {
      // It is no error, because items may hold that text.
      warnOnce(
        'an array as eq selects items by its text, because it is empty or lacks a value',
      );
      eq = String(eq);
    }
    return new Selection('eq', eq, {
      from: boundOf(from),
      to: boundOf(to),
      prefix: boundOf(prefix),
    });
  }

  /** `refusal`: why the values of a compound `eq` were not accepted. */
  warnAsText(refusal?: Error): void {
    if (!refusal) return warnAsText(this.ambiguous!);
    warnOnce(
      `an array as eq selects items by its text, because its values were refused: ${refusal.message}`,
    );
  }
}
