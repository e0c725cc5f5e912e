/* SPDX-License-Identifier: MIT
 *
 * What is typed into the console, and what it prints. Both follow redis-cli. */
import { readable, typed } from '../items/keys.ts';
import { bytesOf, type Reply } from './resp.ts';

const LINES_MAX = 1000;
const BYTES_MAX = 10_000; // of one string
const WORD = /\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s"']\S*))(?=\s|$)/y;
const ESCAPES: Record<string, string> = {
  n: '\n',
  r: '\r',
  t: '\t',
  a: '\x07',
  b: '\b',
  '\\': '\\x5c',
};

const unescaped = (text: string) =>
  typed(text.replace(/\\(?!x[0-9a-fA-F]{2})(.)/g, (_, c: string) => ESCAPES[c] ?? c));

/* Returns null if a quote is not closed, or not followed by a space. */
export function wordsOf(line: string): Uint8Array[] | null {
  const text = line.trim();
  const words: Uint8Array[] = [];

  WORD.lastIndex = 0;
  while (WORD.lastIndex < text.length) {
    const [found, double, single, bare] = WORD.exec(text) ?? [];

    if (found === undefined) {
      return null;
    }
    words.push(
      double === undefined ? bytesOf(bare ?? single!.replaceAll("\\'", "'")) : unescaped(double),
    );
  }
  return words;
}

/* In double quotes, so that wordsOf reads the same bytes. */
export const quotedOf = (bytes: Uint8Array): string =>
  `"${readable(bytes).replace(/"|\\(?!x[0-9a-f]{2})/g, '\\$&')}"`.replace(
    /\\x0([789ad])/g,
    (_, digit: string) => `\\${'abtnr'['789ad'.indexOf(digit)]}`,
  );

/* Quotes only if that is needed. */
export const wordOf = (bytes: Uint8Array): string =>
  quotedOf(bytes).replace(/^"([^\s"'\\]+)"$/, '$1');

function linesOf(reply: Reply): string[] {
  if (Array.isArray(reply)) {
    const width = String(reply.length).length;
    const lines = reply.slice(0, LINES_MAX + 1).flatMap((element, i) => {
      const number = `${String(i + 1).padStart(width)}) `;

      return linesOf(element).map((l, k) => (k ? ' '.repeat(number.length) : number) + l);
    });

    return lines.length > 0 ? lines : ['(empty array)'];
  }
  if (reply instanceof Uint8Array) {
    const rest = reply.length - BYTES_MAX;

    return [quotedOf(reply.subarray(0, BYTES_MAX)) + (rest > 0 ? ` … ${rest} more bytes` : '')];
  }
  if (reply instanceof Error) {
    return [`(error) ${reply.message}`];
  }
  return [reply === null ? '(nil)' : typeof reply === 'bigint' ? `(integer) ${reply}` : reply];
}

export function printed(reply: Reply): string {
  const lines = linesOf(reply);

  return lines.length > LINES_MAX
    ? [...lines.slice(0, LINES_MAX), `… only the first ${LINES_MAX} lines are shown`].join('\n')
    : lines.join('\n');
}
