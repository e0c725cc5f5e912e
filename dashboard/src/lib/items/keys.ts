/* SPDX-License-Identifier: MIT
 *
 * Keys and values are bytes, which have three forms: percent-encoded, as in addresses and as names
 * in these pages; readable text, in which \xHH stands for a byte that is no character; and base64,
 * as in JSON for bytes that are not UTF-8. */

const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }); // keeps a BOM

export function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (c) => c.charCodeAt(0));
}

export function toBase64(bytes: Uint8Array): string {
  let s = '';

  for (const b of bytes) {
    s += String.fromCharCode(b);
  }
  return btoa(s);
}

/* Returns null if the bytes are not UTF-8. */
export function decode(bytes: Uint8Array): string | null {
  try {
    return strict.decode(bytes);
  } catch {
    return null;
  }
}

const hex = (b: number) => b.toString(16).padStart(2, '0');

export function percent(bytes: Uint8Array): string {
  let s = '';

  for (const b of bytes) {
    const c = String.fromCharCode(b);

    s += /[A-Za-z0-9._~-]/.test(c) ? c : `%${hex(b).toUpperCase()}`;
  }
  return s;
}

export function unpercent(text: string): Uint8Array {
  const out: number[] = [];

  for (let i = 0; i < text.length; i++) {
    if (text[i] === '%' && /^[0-9a-fA-F]{2}$/.test(text.slice(i + 1, i + 3))) {
      out.push(parseInt(text.slice(i + 1, i + 3), 16));
      i += 2;
    } else {
      const character = String.fromCodePoint(text.codePointAt(i)!);

      out.push(...new TextEncoder().encode(character));
      i += character.length - 1;
    }
  }
  return Uint8Array.from(out);
}

/* Orders percent-encoded keys by their bytes, as the servers do. */
export function compareNames(a: string, b: string): number {
  const bytesOf = (name: string) =>
    name.replace(/%(..)/g, (_, digits: string) => String.fromCharCode(parseInt(digits, 16)));
  const [x, y] = [bytesOf(a), bytesOf(b)];

  return x < y ? -1 : x > y ? 1 : 0;
}

/* Escapes a backslash that would look like an escape, and the byte order mark, which is invisible
 * and may be in keys of imported files. */
export function readable(bytes: Uint8Array): string {
  const text = decode(bytes);

  if (text === null) {
    return [...bytes]
      .map((b) => (b >= 0x20 && b < 0x7f && b !== 0x5c ? String.fromCharCode(b) : `\\x${hex(b)}`))
      .join('');
  }
  return text
    .replace(/\\(?=x[0-9a-fA-F]{2})/g, '\\x5c')
    .replaceAll('\ufeff', '\\xef\\xbb\\xbf')
    .replace(/[\u0000-\u001f\u007f]/g, (c) => `\\x${hex(c.charCodeAt(0))}`);
}

export function typed(text: string): Uint8Array {
  const encoded = text.replaceAll('%', '%25').replace(/\\x([0-9a-fA-F]{2})/g, '%$1');

  return unpercent(encoded);
}

/* The percent-encoded form of a pair of JSON members such as key and key_base64. */
export function nameOf(text: string | undefined, base64: string | undefined): string {
  return percent(base64 === undefined ? new TextEncoder().encode(text ?? '') : fromBase64(base64));
}

/* Rows of 16 bytes: offset, hexadecimal, characters. */
export function hexRows(bytes: Uint8Array, rowsMax: number): string[] {
  const rows: string[] = [];

  for (let at = 0; at < bytes.length && rows.length < rowsMax; at += 16) {
    const row = [...bytes.subarray(at, at + 16)];
    const text = row.map((b) => (b >= 0x20 && b < 0x7f ? String.fromCharCode(b) : '.')).join('');

    rows.push(`${at.toString(16).padStart(6, '0')}  ${row.map(hex).join(' ').padEnd(47)}  ${text}`);
  }
  return rows;
}
