// SPDX-License-Identifier: MIT
// Checks the values of a table with a validator, through the Standard Schema
// interface. Zod, Valibot and ArkType implement it.

import { WrongType } from './errors.js';

export interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[];
}

type Result<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly Issue[] };

/** A validator for values of the type T. It must be synchronous. */
export interface Schema<T = any> {
  readonly '~standard': {
    readonly validate: (value: unknown) => Result<T> | Promise<Result<T>>;
    readonly types?: { readonly output: T };
  };
}

export function checkSchema(schema: Schema | undefined): void {
  if (schema === undefined) return;
  if (typeof schema?.['~standard']?.validate === 'function') return;
  throw new WrongType(
    'the schema must implement Standard Schema, as those of Zod and Valibot do',
  );
}

export function validate(schema: Schema, value: unknown): Result<any> {
  const result = schema['~standard'].validate(value);
  if (!('then' in result)) return result;
  result.catch(() => {});
  throw new WrongType('the schema of a table cannot have asynchronous checks');
}

export const pathOf = ({ path = [] }: Issue): string[] =>
  path.map((part) => String(typeof part === 'object' ? part.key : part));

/** Returns what the schema makes of a stored value. `place` names it. */
export function read(schema: Schema, stored: unknown, place: string): any {
  const result = validate(schema, stored);
  if (!result.issues) return result.value;
  const [issue = { message: 'it is invalid' }] = result.issues;
  const field = [place, ...pathOf(issue)].join('.');
  throw new WrongType(`${field} does not fit the schema: ${issue.message}`);
}

/** Returns the place of the first part of `value` that `other` lacks. */
export function findLoss(
  value: any,
  other: any,
  place: string,
): string | undefined {
  if (value === other) return undefined;
  if (typeof value !== 'object' || typeof other !== 'object') return place;
  if (value === null || other === null) return place;
  if (value.constructor?.name !== other.constructor?.name) return place;
  if (typeof value.toJSON === 'function') {
    return JSON.stringify(value) === JSON.stringify(other) ? undefined : place;
  }
  if (Array.isArray(value) && value.length !== other.length) return place;
  for (const [name, member] of Object.entries(value)) {
    if (member === undefined) continue;
    const loss = findLoss(member, other[name], `${place}.${name}`);
    if (loss) return loss;
  }
  return undefined;
}
