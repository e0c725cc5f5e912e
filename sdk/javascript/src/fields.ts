// SPDX-License-Identifier: MIT
// Applies the schema of a table to the members of a patch.
//
// A validator sees only whole values. So a member is checked in an object that
// has nothing else, and only the issues at that member count. Where the schema
// of the member itself can be found, that also tells how it is read back.

import { WrongType } from './errors.js';
import {
  findLoss,
  pathOf,
  validate,
  type Issue,
  type Schema,
} from './schema.js';
import {
  choicesOf,
  elementOf,
  isAboutType,
  isKnown,
  isRecord,
  memberOf,
} from './shapes.js';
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

/** A way in which a member may be read: by `owner`, which has it at `path`. */
interface Reader {
  owner: Schema;
  path: string[];
  /** The schema of the member itself, if that is known. */
  own?: Schema;
}

const plainOf = (value: unknown): any => fromJson(toJson(value));

/** Returns the issues at the member, and what is read if that can be learned. */
function probe(
  { owner, path, own }: Reader,
  value: unknown,
): { issues: Issue[]; read?: { value: unknown } } {
  const wrap = (inner: unknown, name: string) => ({ [name]: inner });
  const stored = plainOf(path.reduceRight(wrap, value));
  let result;
  try {
    result = validate(owner, stored);
  } catch (e) {
    if (e instanceof WrongType) throw e;
    // A check of the program needs the whole value.
  }
  const partIn = (whole: any) =>
    path.reduce((part, name) => part?.[name], whole);
  if (result && !result.issues)
    return { issues: [], read: { value: partIn(result.value) } };
  const issues = (result?.issues ?? [])
    .filter((issue) => path.every((name, i) => pathOf(issue)[i] === name))
    .map((issue) => ({
      ...issue,
      message: issue.message,
      path: pathOf(issue).slice(path.length),
    }));
  const alone = own && issues.length === 0 && validate(own, partIn(stored));
  return { issues, read: alone && !alone.issues ? alone : undefined };
}

/** A member of the values of a table. */
export class Field {
  private constructor(
    private readonly place: string,
    /** One for each choice of a union. All must accept a value. */
    private readonly readers: Reader[],
    /** Its JSON Schema, if that is known. */
    private readonly description: any,
    /** The schema would drop or refuse this member. */
    private readonly isUndeclared = false,
  ) {}

  static of(schema: Schema): Field {
    const reader = { owner: schema, path: [], own: schema };
    return new Field('value', [reader], describe(schema));
  }

  member(name: string): Field {
    const readers: Reader[] = [];
    const fates = new Set<string>();
    for (const { owner, path, own } of this.readers) {
      if (!own) readers.push({ owner, path: [...path, name] });
      for (const choice of own ? choicesOf(own) : []) {
        const found = memberOf(choice, name);
        const reader = { owner: choice, path: [name] };
        if (found === 'unknown') readers.push(reader);
        else if (typeof found === 'string') fates.add(found);
        else readers.push({ ...reader, own: found });
      }
    }
    const isDropped =
      fates.has('dropped') && !fates.has('kept') && readers.length === 0;
    const isUndeclared = this.isUndeclared || isDropped || fates.has('refused');
    return new Field(
      `${this.place}.${name}`,
      readers,
      this.describeMember(name),
      isUndeclared,
    );
  }

  private describeMember(name: string): any {
    const choices = this.description?.anyOf?.filter(
      ({ type }: any) => type !== 'null',
    );
    const { properties = {}, additionalProperties } =
      (choices?.length === 1 ? choices[0] : this.description) ?? {};
    return Object.hasOwn(properties, name)
      ? properties[name]
      : additionalProperties;
  }

  /** What the program reads if the member is missing, as far as known. */
  get default(): unknown {
    return this.description?.default ?? undefined;
  }

  /** Whether a missing member may read as something that is not known. */
  get mayHaveOtherDefault(): boolean {
    if (this.default !== undefined) return false;
    const isDescribed = this.description && !this.description.$ref;
    return this.readers.some((reader) => {
      const { issues, read } = probe(reader, undefined);
      if (issues.length > 0 || isRecord(reader.owner)) return false;
      return read ? (read.value ?? null) !== null : !isDescribed;
    });
  }

  /** Whether null must be stored, because removing would not read as null. */
  get takesNull(): boolean {
    if (!this.accepts(null)) return false;
    return (
      this.default !== undefined ||
      this.mayHaveOtherDefault ||
      !this.accepts(undefined)
    );
  }

  private accepts(value: unknown): boolean {
    return this.readers.every((one) => probe(one, value).issues.length === 0);
  }

  /** Undefined stands for the removal of the member. */
  check(value: unknown): void {
    if (value !== undefined) this.checkDeclared();
    for (const reader of this.readers) this.checkWith(reader, value);
  }

  /** The limits of the member do not apply to what is added to it. */
  checkAmount(amount: unknown): void {
    this.checkDeclared();
    if (this.description?.type === 'integer' && Number(amount) % 1 !== 0)
      throw new WrongType(`${this.place} must remain an integer`);
    for (const reader of this.readers) {
      this.checkWith(reader, amount, isAboutType);
      // An amount beyond the limits would not show a transformation.
      this.checkWith(reader, 1, () => false);
    }
  }

  /** The rules for the whole array do not apply to some of its elements. */
  checkElements(elements: unknown[]): void {
    this.checkDeclared();
    for (const reader of this.readers) {
      this.checkWith(
        reader,
        elements,
        (issue) => pathOf(issue).length > 0 || isAboutType(issue),
      );
      const [only, other] = reader.own ? choicesOf(reader.own) : [];
      const owner = only && !other && elementOf(only);
      if (owner)
        elements.forEach((one) => this.checkWith({ owner, path: [] }, one));
    }
  }

  private checkDeclared(): void {
    if (this.isUndeclared)
      throw new WrongType(`${this.place} is not in the schema`);
  }

  private checkWith(
    reader: Reader,
    value: unknown,
    counts = (_: Issue) => true,
  ): void {
    const { issues, read } = probe(reader, value);
    const issue = issues.find(counts);
    if (issue) {
      const at = [this.place, ...pathOf(issue)].join('.');
      throw new WrongType(`${at} does not fit the schema: ${issue.message}`);
    }
    if (value === undefined || issues.length > 0) return;
    if (!read && isKnown(reader.owner))
      throw new WrongType(
        `${this.place} cannot be checked without the whole item: use update`,
      );
    const loss =
      read && findLoss(plainOf(value), plainOf(read.value ?? null), this.place);
    if (loss)
      throw new WrongType(
        `${loss} would be read back differently, or not at all`,
      );
  }
}
