// SPDX-License-Identifier: MIT
// Applies the changes of a value to the document that a schema has read it
// from.
//
// There are three values: the stored one, the base, which is what the schema
// has made of it, and the new one. Whatever the new value has in common with
// the base is taken from the stored one, which may have more members and more
// digits. See "Updates" in sdk/client/protocol.md.

import { WrongType } from './errors.js';
import { losesDigits } from './numbers.js';
import { groupBy, pair } from './pairing.js';
import { literalText, toJson } from './values.js';

/** A snapshot of a value, or of a part of one. */
export interface Part {
  json: string;
  /** The object or array that it was made from. */
  source?: object;
  /** The members of an object, or the elements of an array. */
  parts: Map<string, Part>;
}

const isArray = ({ json }: Part): boolean => json.startsWith('[');
const isObject = ({ json }: Part): boolean => json.startsWith('{');

function join(inArray: boolean, texts: Iterable<[string, string]>): string {
  const all = Array.from(texts, ([name, json]) =>
    inArray ? json : `${JSON.stringify(name)}:${json}`,
  );
  return inArray ? `[${all.join()}]` : `{${all.join()}}`;
}

export function partOf(given: any): Part {
  const value = typeof given?.toJSON === 'function' ? given.toJSON() : given;
  const parts = new Map<string, Part>();
  if (typeof value !== 'object' || value === null) {
    return { json: literalText(value) ?? toJson(value), parts };
  }
  for (const [name, member] of Object.entries(value)) {
    if (member !== undefined) parts.set(name, partOf(member));
  }
  const texts = Array.from(parts, ([name, { json }]): [string, string] => [
    name,
    json,
  ]);
  return { json: join(Array.isArray(value), texts), source: given, parts };
}

/** A part of the base, with the stored part that it stands for. */
class Origin {
  readonly parts = new Map<string, Origin>();
  /** The stored part has members or digits that the base lacks. */
  hides: boolean;
  /** It is an array, and they cannot be assigned to the elements of the base. */
  isUnclear = false;

  constructor(
    readonly stored: Part,
    readonly base: Part,
  ) {
    this.hides = /^-?\d+[.eE]/.test(stored.json) && losesDigits(stored.json);
    if (isArray(stored) && isArray(base)) this.pairElements();
    else this.pairMembers();
  }

  /** Elements that hide nothing need no certain partner. */
  private pairElements(): void {
    const stored = [...this.stored.parts.values()];
    const base = [...this.base.parts.values()];
    const pairs = pair(stored, base);
    const taken = new Set(pairs.values());
    const reads = base.filter((read) => !pairs.has(read));
    const guesses = new Map<Part, Origin>();
    const olds = reads.length ? stored.filter((old) => !taken.has(old)) : [];
    olds.forEach((old, at) => {
      const guess = new Origin(old, reads[at % reads.length]!);
      this.isUnclear ||= guess.hides;
      if (at < reads.length) guesses.set(guess.base, guess);
    });
    this.hides = this.isUnclear;
    if (this.isUnclear) return;
    for (const [at, read] of this.base.parts) {
      const old = pairs.get(read);
      const origin = old ? new Origin(old, read) : guesses.get(read);
      if (origin) this.parts.set(at, origin);
      this.hides ||= !!origin?.hides;
    }
  }

  private pairMembers(): void {
    const { stored, base } = this;
    for (const [name, part] of stored.parts) {
      const read = base.parts.get(name);
      if (read) this.parts.set(name, new Origin(part, read));
      this.hides ||= this.parts.get(name)?.hides ?? part.json !== 'null';
    }
  }

  isLike(part: Part): boolean {
    return [this.stored, this.base].every(
      (own) =>
        isArray(own) === isArray(part) && isObject(own) === isObject(part),
    );
  }
}

function* walk<T extends { parts: Map<string, T> }>(root: T): Generator<T> {
  yield root;
  for (const part of root.parts.values()) yield* walk(part);
}

/** Returns the JSON to store. Members that only a default has filled stay
 * absent, unless `withDefaults` is set. */
export function merge(
  stored: Part,
  base: Part,
  changed: Part,
  withDefaults: boolean,
): string {
  const root = new Origin(stored, base);
  const run = new Merge(root, changed, withDefaults);
  const json = run.value(changed, root);
  if (run.hasStrangers && run.hasLost(root))
    throw unsure('an object was replaced by a new one');
  return json;
}

function unsure(what: string): WrongType {
  return new WrongType(
    `the item has members or digits that its schema lacks, and ${what}, so ` +
      'the client cannot tell where they belong. Change the objects in place, ' +
      'or use patch, or drop those members with asPut',
  );
}

class Merge {
  /** The new value has an object without an origin. */
  hasStrangers = false;
  private readonly used = new Set<Origin>();
  /** The origins of the objects that the new value still has. */
  private readonly bySource = new Map<object | undefined, Origin>();

  constructor(
    root: Origin,
    changed: Part,
    private readonly withDefaults: boolean,
  ) {
    const present = new Set(Array.from(walk(changed), (part) => part.source));
    for (const origin of walk(root)) {
      const { source } = origin.base;
      if (source && present.has(source)) this.bySource.set(source, origin);
    }
  }

  hasLost(origin: Origin): boolean {
    if (!this.used.has(origin)) return origin.hides && !!origin.base.source;
    return [...origin.parts.values()].some((part) => this.hasLost(part));
  }

  value(part: Part, here: Origin | undefined): string {
    let origin = this.bySource.get(part.source) ?? here;
    if (here?.hides && this.hasLeft(here, part))
      throw unsure('an object was moved, and a new one has taken its place');
    const isSame =
      origin?.base.json === part.json &&
      !(part.source && this.withDefaults) &&
      !this.hasMoved(part, origin);
    this.hasStrangers ||= !origin && isObject(part);
    if (origin && (isSame || !origin.isLike(part))) {
      for (const one of walk(origin)) this.used.add(one);
      if (isSame) return origin.stored.json;
      origin = undefined; // it was replaced on purpose
    }
    if (origin) this.used.add(origin);
    if (isObject(part)) return this.members(part, origin);
    return isArray(part) ? this.elements(part, origin) : part.json;
  }

  /** Whether it has an object from another place, which may look the same. */
  private hasMoved(part: Part, here: Origin | undefined): boolean {
    if ((this.bySource.get(part.source) ?? here) !== here) return true;
    return [...part.parts].some(([name, one]) =>
      this.hasMoved(one, here?.parts.get(name)),
    );
  }

  /** Whether `part` may be either a changed copy of a moved object, or another. */
  private hasLeft(here: Origin, part: Part): boolean {
    const isNew = isObject(part) && !this.bySource.has(part.source);
    return isNew && this.bySource.has(here.base.source) && here.isLike(part);
  }

  private members({ parts }: Part, origin: Origin | undefined): string {
    const merged = new Map<string, string>();
    for (const [name, { json }] of origin?.stored.parts ?? []) {
      if (parts.has(name) || !origin!.parts.has(name)) merged.set(name, json);
    }
    for (const [name, member] of parts) {
      const isDefault =
        !merged.has(name) && origin?.base.parts.get(name)?.json === member.json;
      if (isDefault && !this.withDefaults) continue;
      merged.set(name, this.value(member, origin?.parts.get(name)));
    }
    return join(false, merged);
  }

  /** An element is the same object as an old one, or else equal to one. */
  private elements({ json, parts }: Part, origin: Origin | undefined): string {
    if (origin?.isUnclear && parts.size > 0) {
      if (json === origin.base.json) return origin.stored.json;
      throw unsure('the schema reorders or changes the elements of an array');
    }
    const isFree = (part: Part) => !this.bySource.has(part.source);
    const olds = [...(origin?.parts.values() ?? [])].reverse();
    const free = groupBy(
      olds.filter(({ base }) => isFree(base)),
      ({ base }) => base.json,
    );
    const wanted = groupBy(
      [...parts.values()].filter(isFree),
      ({ json }) => json,
    );
    for (const [json, { length }] of wanted) {
      const alike = free.get(json) ?? [];
      if (length === alike.length || !alike.some(({ hides }) => hides))
        continue;
      if (alike.some(({ stored }) => stored.json !== alike[0]!.stored.json))
        throw unsure('several elements of an array look alike');
    }
    const texts = Array.from(parts, ([at, part]): [string, string] => {
      const equal = isFree(part) ? free.get(part.json)?.pop() : undefined;
      return [at, this.value(part, equal)];
    });
    return join(true, texts);
  }
}
