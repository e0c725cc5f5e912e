/* SPDX-License-Identifier: MIT
 *
 * A text field turns every line break into LF. These functions take a text there and back with the
 * line breaks that it had. */

export const CR_MARK = '␍';

/* What a line break in the field stands for. `marked`: LF, and CR_MARK stands for CR. */
export type Breaks = 'lf' | 'crlf' | 'cr' | 'marked';

/* Returns null if a field cannot hold the text. */
export function breaksOf(text: string): Breaks | null {
  if (!text.includes('\r')) {
    return 'lf';
  }
  if (!text.includes('\n')) {
    return 'cr';
  }
  if (!/[\r\n]/.test(text.replaceAll('\r\n', ''))) {
    return 'crlf';
  }
  return text.includes(CR_MARK) ? null : 'marked';
}

/* In the text, and in the field. */
const PAIRS: Record<Breaks, [string, string]> = {
  lf: ['\n', '\n'],
  crlf: ['\r\n', '\n'],
  cr: ['\r', '\n'],
  marked: ['\r', CR_MARK],
};

export const toField = (text: string, breaks: Breaks): string => text.replaceAll(...PAIRS[breaks]);

export const fromField = (text: string, breaks: Breaks): string =>
  text.replaceAll(PAIRS[breaks][1], PAIRS[breaks][0]);
