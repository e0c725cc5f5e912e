// SPDX-License-Identifier: MIT
// Filters for JSON values.

import { InvalidRequest } from './errors.js';
import { toJson } from './values.js';

/** What a filter can compare with. */
export type Literal = string | number | bigint | boolean | null;

const STRING_OR_PLACEHOLDER = /"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\{\}/gs;

/** Returns a filter with the values as JSON literals. No value can change the
 * meaning of the filter, so it may come from a user. Write
 * ``where`@.status == ${status}` `` or `where('@.status == {}', status)`. */
export function where(
  template: string | TemplateStringsArray,
  ...values: Literal[]
): string {
  const text =
    typeof template === 'string' ? template : template.raw.join('{}');
  const literals = values.map(literalOf);
  let count = 0;
  const filter = text.replace(STRING_OR_PLACEHOLDER, (token) =>
    token === '{}' ? (literals[count++] ?? '') : token,
  );
  if (count === literals.length) return filter;
  throw new InvalidRequest(
    `the filter ${text} has ${count} placeholders for ${literals.length} ` +
      'values: write one for each value, without quotes around it',
  );
}

/** Returns a pattern for match() or search() that stands for exactly this text:
 * ``where`search(@.title, ${'(?i)' + escape(word)})` ``. */
export const escape = (text: string): string =>
  text.replace(/[\\^$.|?*+()[\]{}-]/g, '\\$&');

function literalOf(value: unknown): string {
  const type = typeof value;
  if (
    value === null ||
    ['string', 'number', 'bigint', 'boolean'].includes(type)
  ) {
    return toJson(value);
  }
  throw new InvalidRequest(
    `a filter cannot contain a value of the type ${type}: use a string, ` +
      'a number, a boolean or null',
  );
}

/** Refuses a `where` or `select` that a server could take for none. */
export function checkText(name: string, value: unknown): string | undefined {
  if (value === undefined || (typeof value === 'string' && value)) return value;
  throw new InvalidRequest(`${name} must be a string that is not empty`);
}
