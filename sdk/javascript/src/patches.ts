// SPDX-License-Identifier: MIT
// Patches and their operators; see "Patches" in sdk/client/protocol.md.

import { InvalidRequest } from './errors.js';
import { Field } from './fields.js';
import type { Schema } from './schema.js';
import type { IsAny } from './types.js';
import { classNameOf, OPERATOR, STEP, toJson } from './values.js';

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

/** Tells operators from JSON that only looks like one, such as the body of a
 * request. A program may have loaded this package twice, so it is global. */
const SECRET: string = ((globalThis as any)[Symbol.for('kvs.secret')] ??=
  `${Math.random()} ${Math.random()}`);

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
    Object.assign(this, { [OPERATOR]: SECRET });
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

/** Adds to a number, exactly. A missing member counts as 0. Without an
 * argument, it adds 1. */
export function increment(...by: [] | [number]): Operator<number>;
export function increment(by: bigint): Operator<bigint>;
/** Returns a whole JSON Patch that adds to the number at `path`, a JSON
 * Pointer. It can also be an element of a longer patch. */
export function increment(
  path: string,
  ...by: [] | [number | bigint]
): PatchStep[];
export function increment(...given: unknown[]): Operator | PatchStep[] {
  const [path] = given;
  if (typeof path !== 'string')
    return new Operator('increment', amountOf(given));
  const step: PatchStep = {
    op: 'increment',
    path,
    value: amountOf(given.slice(1)),
  };
  return [Object.defineProperty(step, STEP, { value: true })];
}

/** Returns the first of these arguments, or 1 if there are none. @internal */
export function amountOf<T>(given: readonly T[]): NonNullable<T> | 1 {
  const amount = given.length === 0 ? 1 : given[0];
  if (amount === undefined || amount === null || String(amount).trim() === '')
    throw new InvalidRequest('the amount is empty. To add 1, leave it out');
  return amount;
}

/** Replaces a member instead of merging into it. Null is stored as null. */
export const exactly = <V>(value: V): Operator<V> => new Operator('set', value);

/** Stores the value, which may be NOW, if the member is missing or null. */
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

export function encodePatch(patch: Patch, schema?: Schema): EncodedPatch {
  let steps: unknown[] = [];
  if (Array.isArray(patch)) {
    // A copy of a step lacks its mark.
    steps = patch.flat().map((step) => (isStep(step) ? { ...step } : step));
  } else {
    const parts = new Parts();
    const plain = isMergeable(patch)
      ? parts.divide(patch, '', schema && Field.of(schema))
      : patch;
    if (parts.before.length + parts.after.length === 0)
      return encodeMerge(patch);
    if (Object.keys(plain).length > 0)
      parts.before.push({ op: 'merge', path: '', value: plain });
    steps = [...parts.before, ...parts.after];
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

const isStep = (value: any): boolean => value?.[STEP];
const isOperator = (value: any): value is Operator =>
  value?.[OPERATOR] === SECRET;
const isNow = (value: unknown): boolean =>
  isOperator(value) && value.op === 'now';
const isMergeable = (value: any): value is object =>
  classNameOf(value) === 'Object' &&
  !value.toJSON &&
  !value[OPERATOR] &&
  !value[STEP];

/** The steps for what a merge patch cannot express. Those `before` it let it
 * start from what the program reads. */
class Parts {
  readonly before: PatchStep[] = [];
  readonly after: PatchStep[] = [];

  /** Returns the plain members, and adds steps for the others. */
  divide(merge: object, parent: string, owner?: Field): object {
    const plain: [string, unknown][] = [];
    for (const [name, value] of Object.entries(merge)) {
      const path = `${parent}/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`;
      const field = owner?.member(name);
      const count = this.after.length;
      if (isOperator(value)) {
        this.addOperator(value, path, field);
      } else if (isMergeable(value)) {
        this.addDefault(path, field);
        const rest = this.divide(value, path, field);
        // A step creates its parents itself.
        if (this.after.length === count || Object.keys(rest).length > 0)
          plain.push([name, rest]);
      } else if (value === null && field?.takesNull) {
        this.after.push({ op: 'set', path, value });
      } else {
        if (value !== undefined) field?.check(value ?? undefined);
        plain.push([name, value]);
      }
    }
    return Object.fromEntries(plain);
  }

  private addDefault(path: string, field?: Field): void {
    const value = field?.default;
    if (value !== undefined) this.before.push({ op: 'default', path, value });
    // This step changes nothing, but fails if the member is missing.
    if (field?.mayHaveOtherDefault)
      this.before.push({ op: 'copy', path, from: path });
  }

  private addOperator(
    { op, operand }: Operator,
    path: string,
    field?: Field,
  ): void {
    if (op !== 'now' && operand === undefined)
      throw new InvalidRequest(`the operator for ${path} has no value`);
    if (!['now', 'set', 'default'].includes(op)) this.addDefault(path, field);
    if (op === 'now' || isNow(operand)) {
      field?.check(new Date());
      this.after.push({ op: op === 'now' ? 'set' : op, path, now: true });
      return;
    }
    if (['append', 'union', 'without'].includes(op))
      field?.checkElements(operand as unknown[]);
    else if (op === 'increment') field?.checkAmount(operand);
    else field?.check(operand);
    this.after.push({ op, path, value: operand });
  }
}
