// SPDX-License-Identifier: MIT
// Filters and patches for JSON values.

import { InvalidRequest } from './errors.js';
import { OPERATOR, toJson } from './values.js';

/** What a filter can compare with. */
export type Literal = string | number | bigint | boolean | null;

/** One operation of a JSON Patch (RFC 6902), or "increment". */
export interface PatchStep {
  op: 'add' | 'remove' | 'replace' | 'move' | 'copy' | 'test' | 'increment';
  /** A JSON Pointer, such as "/author/name". */
  path: string;
  value?: unknown;
  from?: string;
}

/** An object is merged into the value, and null removes a member (RFC 7396).
 * An array is a JSON Patch. */
export type Patch =
  { readonly [member: string]: unknown } | readonly (PatchStep | PatchStep[])[];

export interface EncodedPatch {
  /** Its member in a line of a batch. */
  member: 'merge' | 'patch';
  contentType: string;
  json: string;
}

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

/** Returns a JSON Patch that adds to the number at `path`, a JSON Pointer. A
 * missing member counts as 0. It can also be an element of a longer patch. */
export function increment(path: string, by: number | bigint = 1): PatchStep[] {
  const step: PatchStep = { op: 'increment', path, value: by };
  return [Object.defineProperty(step, OPERATOR, { value: true })];
}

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

export function encodePatch(patch: Patch): EncodedPatch {
  if (Array.isArray(patch)) {
    const contentType = 'application/json-patch+json';
    // A copy of an operator lacks its mark.
    const steps = patch
      .flat()
      .map((step) => (step?.[OPERATOR] ? { ...step } : step));
    return { member: 'patch', contentType, json: toJson(steps) };
  }
  const json = toJson(patch);
  if (json.startsWith('{')) {
    return {
      member: 'merge',
      contentType: 'application/merge-patch+json',
      json,
    };
  }
  throw new InvalidRequest(
    'a patch must be an object (JSON Merge Patch) or an array (JSON Patch)',
  );
}
