// SPDX-License-Identifier: MIT
// Keeps the text of the numbers that an update does not change.
//
// A double has about 17 digits, and JSON any number of them. So the old value
// is parsed a second time, with its numbers as text. A number of the new value
// is unchanged if the same place had an equal one. An object or array that has
// moved takes its places along.

import { InvalidRequest } from './errors.js';
import { literal, literalText, parseWithLiterals, toJson } from './values.js';

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null;

/** The digits of a number, without its sign, exponent and outer zeros. */
const digitsOf = (text: string): string =>
  text.replace(/e.*|[-.]/gi, '').replace(/^0+|0+$/g, '');

export const losesDigits = (text: string): boolean =>
  digitsOf(text) !== digitsOf(String(Number(text)));

export class Numbers {
  private readonly exact: unknown;
  /** For each object and array of the old value, its part of `exact`. */
  private readonly twins = new WeakMap<object, unknown>();
  /** For each double, the texts with more digits that it stands for. */
  private readonly rounded = new Map<number, Set<string>>();

  /** `value` has been parsed from `json`, and nobody has changed it yet. */
  constructor(json: string, value: unknown) {
    this.exact = parseWithLiterals(json);
    this.pair(value, this.exact);
  }

  private pair(value: unknown, exact: any): void {
    const text = literalText(exact);
    if (isObject(value)) {
      this.twins.set(value, exact);
      for (const name of Object.keys(value))
        this.pair(value[name], exact[name]);
    } else if (typeof value === 'number' && text && losesDigits(text)) {
      this.rounded.set(value, (this.rounded.get(value) ?? new Set()).add(text));
    }
  }

  encode(value: unknown): string {
    const kept = new Set<string>();
    this.write(value, (number, text) => {
      if (text !== undefined) kept.add(text);
      return Number.isFinite(number) ? number : 0;
    });
    return this.write(value, (number, text) => {
      text ??= this.movedText(number, kept);
      return text === undefined ? number : literal(text);
    });
  }

  /** A number that is no longer in its place may have moved to another. */
  private movedText(number: number, kept: Set<string>): string | undefined {
    const texts = [...(this.rounded.get(number) ?? [])];
    const [text, other] = texts.filter((one) => !kept.has(one));
    if (other === undefined) return text;
    throw new InvalidRequest(
      `the item has several numbers that JavaScript rounds to ${number}, so ` +
        'this update would lose digits: use patch()',
    );
  }

  /** Passes each number through `convert`, with its text if it is unchanged. */
  private write(
    value: unknown,
    convert: (number: number, text?: string) => unknown,
  ): string {
    const places = new WeakMap<object, any>();
    return toJson(value, false, (holder, name, member) => {
      const place = places.get(holder);
      const old = places.has(holder) ? place?.[name] : this.exact;
      if (isObject(member)) places.set(member, this.twins.get(member) ?? old);
      if (typeof member !== 'number') return member;
      const text = literalText(old);
      // In an array whose length has changed, the place does not tell apart
      // numbers that are rounded alike.
      const isUnsure =
        Array.isArray(holder) &&
        holder.length !== place?.length &&
        (this.rounded.get(member)?.size ?? 0) > 1;
      const isSame = text !== undefined && Object.is(Number(text), member);
      return convert(member, isSame && !isUnsure ? text : undefined);
    });
  }
}
