/* SPDX-License-Identifier: MIT
 *
 * The protocol of Redis, RESP2. */

/* A string is a status, such as OK. */
export type Reply = Uint8Array | string | bigint | null | Error | Reply[];
export type Word = Uint8Array | string;

export const bytesOf = (word: Word): Uint8Array =>
  typeof word === 'string' ? new TextEncoder().encode(word) : word;

export const textOf = (word: Word | undefined): string =>
  typeof word === 'string' ? word : new TextDecoder().decode(word);

export function commandOf(words: Word[]): Blob {
  const parts = words.map(bytesOf).flatMap((w) => [`$${w.length}\r\n`, w.slice(), '\r\n']);

  return new Blob([`*${words.length}\r\n`, ...parts]);
}

export function repliesOf(bytes: Uint8Array): Reply[] {
  const all: Reply[] = [];
  let at = 0;

  function next(): Reply {
    const end = bytes.indexOf(13, at);

    if (end < 0) {
      throw new Error('the reply is incomplete');
    }
    const kind = String.fromCharCode(bytes[at]!);
    const line = textOf(bytes.subarray(at + 1, end));

    at = end + 2;
    if ((kind === '$' || kind === '*') && line === '-1') {
      return null;
    }
    switch (kind) {
      case '$':
        at += Number(line) + 2;
        return bytes.subarray(end + 2, at - 2);
      case '*':
        return Array.from({ length: Number(line) }, next);
      case ':':
        return BigInt(line);
      case '-':
        return new Error(line);
      default:
        return line;
    }
  }

  while (at < bytes.length) {
    all.push(next());
  }
  return all;
}
