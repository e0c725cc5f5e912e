// SPDX-License-Identifier: MIT
// Finds the parts of a schema of Zod 4 or Valibot. Standard Schema has no way
// to do that.

import type { Issue, Schema } from './schema.js';

/** Returns what the schema was made from, if its library is known. */
function definitionOf(schema: any): any {
  return schema._zod?.def ?? (schema.kind === 'schema' ? schema : undefined);
}

/** Like `definitionOf`, but hides the parts of a schema that transforms them. */
function partsOf(schema: Schema): any {
  const definition = definitionOf(schema) ?? {};
  const transforms = ({ type }: any) => type.endsWith('transform');
  return definition.pipe?.some(transforms) ? {} : definition;
}

export const isKnown = (schema: Schema): boolean => !!definitionOf(schema);

/** Returns the members of a union, or else the schema, without wrappers such as
 * `optional`. */
export function choicesOf(schema: Schema): Schema[] {
  const { type, innerType, wrapped, getter, options } = partsOf(schema);
  if (type === 'union' || type === 'variant') return options.flatMap(choicesOf);
  const inner = innerType ?? wrapped ?? getter?.();
  return inner ? choicesOf(inner) : [schema];
}

export const isRecord = (schema: Schema): boolean =>
  partsOf(schema).type === 'record';

export function elementOf(schema: Schema): Schema | undefined {
  const { type, element, item } = partsOf(schema);
  return type === 'array' ? (element ?? item) : undefined;
}

/** Returns the schema of a member, or else what becomes of that member. */
export function memberOf(
  schema: Schema,
  name: string,
): Schema | 'kept' | 'dropped' | 'refused' | 'unknown' {
  const { type, shape, entries, catchall, rest, valueType, value } =
    partsOf(schema);
  if (type === 'record') return valueType ?? value;
  if (type === 'any' || type === 'unknown') return 'kept';
  if (SCALARS.test(type)) return 'dropped';
  if (!/object/.test(type)) return 'unknown';
  if (Object.hasOwn(shape ?? entries, name)) return (shape ?? entries)[name];
  if (type === 'loose_object') return 'kept';
  if (type === 'strict_object') return 'refused';
  const other = catchall ?? rest;
  if (!other) return 'dropped';
  return partsOf(other).type === 'never' ? 'refused' : other;
}

const SCALARS =
  /^(string|number|boolean|null|undefined|literal|enum|picklist|array)$/;

/** Whether a value has the wrong type, and does not merely exceed a limit. */
export function isAboutType(issue: Issue): boolean {
  const { code, kind, type } = issue as any;
  return code === 'invalid_type' || kind === 'schema' || /integer/.test(type);
}
