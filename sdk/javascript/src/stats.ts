// SPDX-License-Identifier: MIT
// Adds up the statistics of pages; see "Statistics" in sdk/client/protocol.md.

import { InvalidRequest } from './errors.js';
import { fromJson, literalText, toJson } from './values.js';

/** Describes one member of the items of a query. */
export interface Stats {
  /** Of the items. */
  count: number;
  /** Of those in which the member is neither missing nor null. */
  numberCount: number;
  /** The double that is nearest to the exact sum; 0 without numbers. */
  sum: number;
  /** The same with all its digits, such as "15.10". */
  exactSum: string;
  /** These three are null without numbers. */
  min: number | null;
  max: number | null;
  average: number | null;
}

/** The value by which a group was formed; for several paths, the JSON of an
 * array of these. */
export type GroupKey = string | number | bigint | boolean | null;

export const NO_STATS: Readonly<Stats> = {
  count: 0,
  numberCount: 0,
  sum: 0,
  exactSum: '0',
  min: null,
  max: null,
  average: null,
};

/** A decimal number is `digits` times ten to the power of `exponent`. */
function parseDecimal(text: string): { digits: bigint; exponent: number } {
  const [mantissa = '', power = '0'] = text.split(/e/i);
  const [whole, fraction = ''] = mantissa.split('.');
  const digits = BigInt(whole + fraction);
  return { digits, exponent: Number(power) - fraction.length };
}

/** Far beyond the range of a double. A smaller term counts as 0. */
const EXPONENT_MAX = 1000;

function addDecimals(...texts: string[]): string {
  const terms = texts
    .map(parseDecimal)
    .filter(({ exponent }) => exponent >= -EXPONENT_MAX);
  if (terms.some(({ exponent }) => exponent > EXPONENT_MAX))
    throw new InvalidRequest(
      'the sum is too large for a number: leave such items out with `where`',
    );
  const places = Math.max(0, ...terms.map(({ exponent }) => -exponent));
  let sum = 0n;
  for (const { digits, exponent } of terms)
    sum += digits * 10n ** BigInt(exponent + places);
  const text = String(sum < 0 ? -sum : sum).padStart(places + 1, '0');
  const point = text.length - places;
  const fraction = places > 0 ? `.${text.slice(point)}` : '';
  return (sum < 0 ? '-' : '') + text.slice(0, point) + fraction;
}

const numberOf = (value: unknown): number => Number(literalText(value));

function withGroup(before: Stats, group: any): Stats {
  if (group.stats.length > 1)
    throw new InvalidRequest('`of` must be a single path');
  const count = before.count + numberOf(group.count);
  const [more] = group.stats;
  if (more?.min === undefined) return { ...before, count };
  const numberCount = before.numberCount + numberOf(more.count);
  const exactSum = addDecimals(before.exactSum, literalText(more.sum)!);
  return {
    count,
    numberCount,
    sum: Number(exactSum),
    exactSum,
    min: Math.min(before.min ?? Infinity, numberOf(more.min)),
    max: Math.max(before.max ?? -Infinity, numberOf(more.max)),
    average: Number(exactSum) / numberCount,
  };
}

/** `groups` are those of a page whose numbers are literals. Without `by`, the
 * key is "[]". */
export function addGroups(totals: Map<GroupKey, Stats>, groups: any[]): void {
  for (const group of groups) {
    const by = group.by.map((value: unknown) => {
      const number = literalText(value);
      return number === undefined ? value : fromJson(number);
    });
    const key = by.length === 1 ? by[0] : toJson(by);
    totals.set(key, withGroup(totals.get(key) ?? NO_STATS, group));
  }
}
