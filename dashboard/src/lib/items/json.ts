/* SPDX-License-Identifier: MIT
 *
 * JSON without loss: integers that do not fit into a JavaScript number become BigInt. */

export type Json = null | boolean | number | bigint | string | Json[] | { [name: string]: Json };

/* Puts the large integers of valid JSON in quotes, after a mark. Only recent browsers could tell a
 * reviver their digits. */
function marked(text: string, mark: string): string {
  const next = /"|-?\d[\d.eE+-]*/g;
  let out = '';
  let from = 0;

  for (let found = next.exec(text); found; found = next.exec(text)) {
    if (found[0] === '"') {
      while (text[next.lastIndex] !== '"') {
        next.lastIndex += text[next.lastIndex] === '\\' ? 2 : 1;
      }
      next.lastIndex++;
    } else if (/^-?\d+$/.test(found[0]) && !Number.isSafeInteger(Number(found[0]))) {
      out += `${text.slice(from, found.index)}"${mark}${found[0]}"`;
      from = next.lastIndex;
    }
  }
  return out + text.slice(from);
}

/* Throws if the text is not JSON. */
export function parseExact(text: string): unknown {
  const rounded: unknown = JSON.parse(text);
  const mark = `#${Math.random()}#`;

  return !/\d{16}/.test(text)
    ? rounded
    : JSON.parse(marked(text, mark), (_, v: unknown) =>
        typeof v === 'string' && v.startsWith(mark) ? BigInt(v.slice(mark.length)) : v,
      );
}

/* Like JSON.stringify, for what parseExact returns. */
export function stringifyExact(value: unknown): string {
  if (value === null || typeof value !== 'object') {
    return typeof value === 'bigint' ? String(value) : JSON.stringify(value);
  }
  return Array.isArray(value)
    ? `[${value.map(stringifyExact).join(',')}]`
    : `{${Object.entries(value)
        .map(([name, v]) => `${JSON.stringify(name)}:${stringifyExact(v)}`)
        .join(',')}}`;
}

/* Returns undefined if the text is not JSON. */
export function parseJson(text: string): Json | undefined {
  try {
    return parseExact(text) as Json;
  } catch {
    return undefined;
  }
}

const LINES_MAX = 10_000; // browsers need seconds for a field with more

/* Only members up to this depth get their own lines. */
function outline(value: unknown, depth: number, indent = ''): string {
  if (value === null || typeof value !== 'object' || depth === 0) {
    return JSON.stringify(value);
  }
  const inner = `${indent}  `;
  const list = Array.isArray(value);
  const lines = Object.entries(value).map(
    ([k, v]) => `${inner}${list ? '' : `${JSON.stringify(k)}: `}${outline(v, depth - 1, inner)}`,
  );
  const [open, close] = list ? '[]' : '{}';

  return lines.length === 0
    ? `${open}${close}`
    : `${open}\n${lines.join(',\n')}\n${indent}${close}`;
}

/* Indents a value, on at most LINES_MAX lines. */
function indented(value: unknown): string {
  let text = JSON.stringify(value, null, 2);

  for (let depth = 2; depth >= 0 && text.split('\n', LINES_MAX + 1).length > LINES_MAX; depth--) {
    text = outline(value, depth);
  }
  return text;
}

/* Indents compact JSON for editing. Any other text stays as it is, because `compact` could not
 * restore it. */
export function pretty(text: string): string {
  try {
    const value: unknown = JSON.parse(text);

    return JSON.stringify(value) === text ? indented(value) : text;
  } catch {
    return text;
  }
}

/* Removes the white space of JSON, and changes nothing else. Any other text stays as it is. */
export function compact(text: string): string {
  return faultOf(text) === null ? text.replace(/("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g, '$1') : text;
}

const SHOWN = 240;
const STRING_OR_SEPARATOR = /"((?:[^"\\]|\\.)*)"?|([,:])\s*/g;

/* The beginning of a value in one line, without the outer brackets. */
export function preview(text: string): string {
  const whole = text.length <= SHOWN ? text.replace(/[}\]]\s*$/, '') : text;
  const start = whole.slice(0, SHOWN);

  return /^\s*[{[]/.test(start)
    ? start
        .replace(/^\s*[{[]/, '')
        .replace(STRING_OR_SEPARATOR, (_, string: string | undefined, separator: string) =>
          separator ? `${separator} ` : string!,
        )
    : start;
}

/* The index at which a text stops being valid JSON, or null if it is valid. If the browser does not
 * report the position, this is the end of the text. */
export function faultOf(text: string): number | null {
  try {
    JSON.parse(text);
    return null;
  } catch (e) {
    const [, position] = /position (\d+)/.exec(String(e)) ?? [];
    const [, line, column] = /line (\d+) column (\d+)/.exec(String(e)) ?? [];

    if (position) {
      return Number(position);
    }
    return line
      ? text.split('\n', Number(line) - 1).reduce((n, l) => n + l.length + 1, 0) +
          Number(column) -
          1
      : text.length;
  }
}

/* "line 3, column 14" */
export function placeOf(text: string, index: number): string {
  const before = text.slice(0, index).split('\n');

  return `line ${before.length}, column ${before.at(-1)!.length + 1}`;
}
