// SPDX-License-Identifier: MIT
// Applies the schema of a table to the members of a patch.
//
// A validator sees only whole values. So a member is checked in an object that
// has nothing else, and only the issues at that member count.

import { WrongType } from './errors.js';
import { pathOf, validate, type Schema } from './schema.js';
import { fromJson, toJson } from './values.js';

const described = new WeakMap<Schema, any>();

/** Returns the JSON Schema, which some validators offer. It has the defaults. */
function describe(schema: Schema): any {
  if (described.has(schema)) return described.get(schema);
  let description;
  try {
    description = (schema['~standard'] as any).jsonSchema?.input({
      target: 'draft-07',
      libraryOptions: { unrepresentable: 'any' },
    });
  } catch {
    // It has a type that JSON Schema cannot express.
  }
  described.set(schema, description);
  return description;
}

/** A member of the values of a table. */
export class Field {
  private constructor(
    private readonly schema: Schema,
    private readonly path: string[],
    /** Its JSON Schema, if that is known. */
    private readonly description: any,
  ) {}

  static of(schema: Schema): Field {
    return new Field(schema, [], describe(schema));
  }

  member(name: string): Field {
    const choices = this.description?.anyOf?.filter(
      ({ type }: any) => type !== 'null',
    );
    const { properties = {}, additionalProperties } =
      (choices?.length === 1 ? choices[0] : this.description) ?? {};
    const part = Object.hasOwn(properties, name)
      ? properties[name]
      : additionalProperties;
    return new Field(this.schema, [...this.path, name], part);
  }

  /** What the program reads if the member is missing, as far as known. */
  get default(): unknown {
    return this.description?.default ?? undefined;
  }

  /** Whether a missing member may read as something that is not known. */
  get mayHaveOtherDefault(): boolean {
    const isDescribed = this.description && !this.description.$ref;
    return !isDescribed && this.issueWith(undefined) === undefined;
  }

  /** Whether null must be stored, because removing would not read as null. */
  get takesNull(): boolean {
    if (this.issueWith(null) !== undefined) return false;
    return (
      this.default !== undefined || this.issueWith(undefined) !== undefined
    );
  }

  /** Undefined stands for the removal of the member. */
  check(value: unknown): void {
    this.refuse(this.issueWith(value));
  }

  /** The rules for the whole array do not apply to some of its elements. */
  checkElements(elements: unknown): void {
    this.refuse(this.issueWith(elements, 1));
  }

  private refuse(issue: string | undefined): void {
    if (issue !== undefined) throw new WrongType(issue);
  }

  private issueWith(value: unknown, depth = 0): string | undefined {
    const { path } = this;
    const probe = path.reduceRight((inner, name) => ({ [name]: inner }), value);
    const stored = fromJson(toJson(probe));
    let issues;
    try {
      ({ issues } = validate(this.schema, stored));
    } catch (e) {
      if (e instanceof WrongType) throw e;
      return undefined; // a check of the program needs the whole value
    }
    for (const issue of issues ?? []) {
      const at = pathOf(issue);
      if (
        at.length >= path.length + depth &&
        path.every((name, i) => at[i] === name)
      )
        return `value.${at.join('.')} does not fit the schema: ${issue.message}`;
    }
    return undefined;
  }
}
