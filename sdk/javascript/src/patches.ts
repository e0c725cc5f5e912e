// SPDX-License-Identifier: MIT
// Patches and their operators; see "Patches" in sdk/client/protocol.md.

import { InvalidRequest } from './errors.js';
import type { IsAny } from './types.js';
import { classNameOf, OPERATOR, toJson } from './values.js';

/** One operation of a JSON Patch: those of RFC 6902, and those of kvs. */
export interface PatchStep {
  op:
    | ('add' | 'remove' | 'replace' | 'move' | 'copy' | 'test')
    | ('set' | 'default' | 'min' | 'max' | 'merge' | 'increment')
    | ('append' | 'union' | 'without');
  /** A JSON Pointer, such as "/author/name". */
  path: string;
  value?: unknown;
  from?: string;
  /** Instead of `value`: the time of the server. */
  now?: boolean;
}

/** Stands for the new value, of the type V, of a member in a merge patch. */
export class Operator<V = unknown> {
  /** Only for the compiler. */
  declare readonly result: () => V;

  /** @internal */
  constructor(
    /** @internal */
    readonly op: PatchStep['op'] | 'now',
    /** @internal */
    readonly operand?: unknown,
  ) {
    Object.defineProperty(this, OPERATOR, { value: true });
  }
}

type Member<V> =
  | V
  | Operator<V>
  | (V extends readonly unknown[]
      ? never
      : V extends object
        ? Merge<V>
        : never);

/** A merge patch for a value of the type T. Null removes a member. */
export type Merge<T> = {
  readonly [K in keyof T]?:
    | Member<Exclude<T[K], undefined | null>>
    | Operator<Extract<T[K], null>>
    | ({} extends Pick<T, K> ? null : never);
};

/** An object is merged into the value, and null removes a member (RFC 7396).
 * In place of a member's value, it can have NOW or an operator, such as
 * `increment(1)`. An array is a JSON Patch. */
export type Patch<T = any> =
  | (IsAny<T> extends true ? { readonly [member: string]: unknown } : Merge<T>)
  | readonly (PatchStep | PatchStep[])[];

export interface EncodedPatch {
  /** Its member in a line of a batch. */
  member: 'merge' | 'patch';
  contentType: string;
  json: string;
}

/** The time of the server, as text in UTC such as 2027-01-05T11:33:47.120Z. */
export const NOW = new Operator<string>('now');

/** Adds to a number, exactly. A missing member counts as 0. */
export function increment(by?: number): Operator<number>;
export function increment(by: bigint): Operator<bigint>;
/** Returns a whole JSON Patch that adds to the number at `path`, a JSON
 * Pointer. It can also be an element of a longer patch. */
export function increment(path: string, by?: number | bigint): PatchStep[];
export function increment(
  first: string | number | bigint = 1,
  by: number | bigint = 1,
): Operator | PatchStep[] {
  if (typeof first !== 'string') return new Operator('increment', first);
  const step: PatchStep = { op: 'increment', path: first, value: by };
  return [Object.defineProperty(step, OPERATOR, { value: true })];
}

/** Replaces a member instead of merging into it. Null is stored as null. */
export const exactly = <V>(value: V): Operator<V> => new Operator('set', value);

/** Stores the value, which may be NOW, unless the member exists. */
export const ifMissing = <V>(value: V | Operator<V>): Operator<V> =>
  new Operator('default', value);

/** Keeps the lesser of the member and this number or text, or NOW. */
export const minimum = <V extends number | bigint | string>(
  value: V | Operator<V>,
): Operator<V> => new Operator('min', value);

/** Keeps the greater of the member and this number or text, or NOW. */
export const maximum = <V extends number | bigint | string>(
  value: V | Operator<V>,
): Operator<V> => new Operator('max', value);

/** Appends to an array. A missing one counts as empty. */
export const append = <E>(...elements: E[]): Operator<E[]> =>
  new Operator('append', elements);

/** Appends those of the elements that an array does not have yet. */
export const union = <E>(...elements: E[]): Operator<E[]> =>
  new Operator('union', elements);

/** Removes from an array all elements that equal one of these. */
export const without = <E>(...elements: E[]): Operator<E[]> =>
  new Operator('without', elements);

export function encodePatch(patch: Patch): EncodedPatch {
  let steps: unknown[] = [];
  if (Array.isArray(patch)) {
    // A copy of a step lacks its mark.
    steps = patch.flat().map((step) => (isStep(step) ? { ...step } : step));
  } else {
    const plain = isMergeable(patch) ? divide(patch, '', steps) : patch;
    if (steps.length === 0) return encodeMerge(patch);
    if (Object.keys(plain).length > 0)
      steps.unshift({ op: 'merge', path: '', value: plain });
  }
  const contentType = 'application/json-patch+json';
  return { member: 'patch', contentType, json: toJson(steps) };
}

function encodeMerge(patch: unknown): EncodedPatch {
  const json = toJson(patch);
  if (!json.startsWith('{')) {
    throw new InvalidRequest(
      'a patch must be an object (JSON Merge Patch) or an array (JSON Patch)',
    );
  }
  return { member: 'merge', contentType: 'application/merge-patch+json', json };
}

// A program may have loaded this package twice, so `instanceof` would not do.
const isStep = (value: any): boolean => value?.[OPERATOR] && 'path' in value;
const isOperator = (value: any): value is Operator =>
  value?.[OPERATOR] && !isStep(value);
const isNow = (value: unknown): boolean =>
  isOperator(value) && value.op === 'now';
const isMergeable = (value: any): value is object =>
  classNameOf(value) === 'Object' && !value.toJSON && !value[OPERATOR];

/** Returns the plain members of a merge patch, and adds a step for each
 * operator. */
function divide(merge: object, parent: string, steps: unknown[]): object {
  const plain: [string, unknown][] = [];
  for (const [name, value] of Object.entries(merge)) {
    const path = `${parent}/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`;
    const count = steps.length;
    if (isOperator(value)) {
      steps.push(stepOf(value, path));
    } else if (isMergeable(value)) {
      const rest = divide(value, path, steps);
      // An operator creates its parents itself.
      if (steps.length === count || Object.keys(rest).length > 0)
        plain.push([name, rest]);
    } else {
      plain.push([name, value]);
    }
  }
  return Object.fromEntries(plain);
}

function stepOf(operator: Operator, path: string): PatchStep {
  const { op, operand } = operator;
  if (op === 'now') return { op: 'set', path, now: true };
  if (isNow(operand)) return { op, path, now: true };
  if (operand === undefined)
    throw new InvalidRequest(`the operator for ${path} has no value`);
  return { op, path, value: operand };
}
