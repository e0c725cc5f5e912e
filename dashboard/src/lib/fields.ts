/* SPDX-License-Identifier: MIT
 *
 * Reads numbers and durations from forms. A field takes them in any form in which a page shows
 * them. */
import { Problem } from '../api/http.ts';
import { parseDuration, parseSize } from './format.ts';

export const textOf = (fields: FormData, name: string) => String(fields.get(name) ?? '').trim();

export function wholeOf(text: string, label: string): number {
  const value = parseSize(text.replace(/\/s$/, ''));

  if (value === null) {
    throw new Problem({
      code: 'value',
      detail: `${label} must be a whole number or a size, such as 1,000 or 64 MiB`,
    });
  }
  return value;
}

/* A number or size from a field of a form. */
export const sizeOf = (fields: FormData, name: string, label: string): number =>
  wholeOf(textOf(fields, name), label);

/* The same for a field that may be empty. */
export const optionalSizeOf = (fields: FormData, name: string, label: string) =>
  textOf(fields, name) ? sizeOf(fields, name, label) : undefined;

/* "2 h 15 min" in the form of the API. Any other text is left for the server to judge. */
export function apiDuration(text: string): string {
  const ms = /^\d+[a-z]{1,2}$/.test(text) ? null : parseDuration(text);

  if (ms === null) {
    return text === 'never' ? 'none' : text;
  }
  return ms % 1000 ? `${ms}ms` : `${ms / 1000}s`;
}
