// SPDX-License-Identifier: MIT
// Checks what programs without types pass, so that no condition is dropped.
// Programs share one object between calls, so a method accepts the options of
// others if it can safely ignore them.

import { InvalidRequest } from './errors.js';

interface Rule {
  takes: string[];
  /** All others are refused. */
  ignores?: string[];
  /** All others are ignored, unless they are misspelt. */
  refuses?: string[];
}

const WRITE = ['partitionKey', 'idempotencyKey', 'signal'];
const CONTENT = ['ttl', 'indexes', 'contentType'];
const CONDITIONS = ['ifVersion', 'ifAbsent'];
const HINTS = [...CONTENT, 'read', 'timeout'];
const RANGE = ['start', 'end', 'partitionKey', 'exact'];
const LIST = [...RANGE, 'values', 'pageSize', 'signal'];

const RULES = {
  get: { takes: ['partitionKey', 'signal'], refuses: [] },
  wait: {
    takes: ['version', 'timeout', 'partitionKey', 'signal'],
    refuses: CONDITIONS,
  },
  put: { takes: [...CONTENT, ...CONDITIONS, ...WRITE], ignores: [] },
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
  query: { takes: ['eq', 'descending', ...LIST], ignores: HINTS },
  watch: {
    takes: ['after', 'values', 'signal'],
    refuses: [...RANGE, 'cursor'],
  },
  lock: {
    takes: ['ttl', 'wait', 'value', 'signal'],
    refuses: ['ifVersion', 'partitionKey'],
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
  if (method === 'get' && typeof options === 'number') return;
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
