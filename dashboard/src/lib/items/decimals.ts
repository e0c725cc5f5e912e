/* SPDX-License-Identifier: MIT
 *
 * Adds JSON numbers as decimals, so that 0.1 and 0.2 make 0.3, and large integers keep their digits. */

/* The number is digits / 10 ** places. */
function partsOf(text: string): { digits: bigint; places: number } {
  const [mantissa = '', exponent = '0'] = text.split(/e/i);
  const [whole = '', fraction = ''] = mantissa.split('.');

  return { digits: BigInt(whole + fraction), places: fraction.length - Number(exponent) };
}

export function addDecimals(a: string, b: string): string {
  const terms = [partsOf(a), partsOf(b)];
  const places = Math.max(0, ...terms.map((t) => t.places));
  const sum = terms.reduce((n, t) => n + t.digits * 10n ** BigInt(places - t.places), 0n);
  const digits = String(sum < 0n ? -sum : sum).padStart(places + 1, '0');
  const point = digits.length - places;

  return `${sum < 0n ? '-' : ''}${digits.slice(0, point)}${places > 0 ? '.' : ''}${digits.slice(point)}`;
}
