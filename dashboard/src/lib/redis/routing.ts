/* SPDX-License-Identifier: MIT
 *
 * Which partitions of a database a command goes to, and how their replies are joined. */
import { keyPosition, nameOf } from './commands.ts';
import { bytesOf, textOf, type Reply, type Word } from './resp.ts';
import { partitionOf } from './slots.ts';

type Join = (replies: Reply[]) => Reply;

export interface Routed {
  parts: { words: Word[]; partition: number }[];
  join: Join;
}

const CURSOR_PARTITIONS = 256; // the low bits of a cursor are its partition

const first: Join = (replies) => replies[0] ?? null;
const summed: Join = (replies) => (replies as bigint[]).reduce((a, b) => a + b);
const appended: Join = (replies) => (replies as Reply[][]).flat();

const TO_ALL: Record<string, Join> = {
  DBSIZE: summed,
  KEYS: appended,
  FLUSHDB: first,
  RANDOMKEY: (replies) => {
    const keys = replies.filter((key) => key !== null);

    return keys[Math.floor(Math.random() * keys.length)] ?? null;
  },
};

/* The number of words for each key. */
const BY_KEY: Record<string, [step: number, join: Join]> = {
  MGET: [1, appended],
  MSET: [2, first],
  DEL: [1, summed],
  UNLINK: [1, summed],
  EXISTS: [1, summed],
  TOUCH: [1, summed],
};

function partitionFor(words: Word[], count: number): number {
  const at = keyPosition(words);

  if (nameOf(words) === 'SCAN') {
    return (Number(textOf(words[1])) % CURSOR_PARTITIONS) % count || 0;
  }
  return at > 0 && words[at] !== undefined ? partitionOf(bytesOf(words[at]), count) : 0;
}

export function routed(words: Word[], count: number): Routed {
  const [toAll, byKey] = count > 1 ? [TO_ALL[nameOf(words)], BY_KEY[nameOf(words)]] : [];
  const part = (some: Word[]) => ({ words: some, partition: partitionFor(some, count) });

  if (toAll) {
    const parts = Array.from({ length: count }, (_, partition) => ({ words, partition }));

    return { parts, join: toAll };
  }
  if (byKey && words.length > 1 && (words.length - 1) % byKey[0] === 0) {
    const [step, join] = byKey;
    const parts = Array.from({ length: (words.length - 1) / step }, (_, i) =>
      part([words[0]!, ...words.slice(1 + i * step, 1 + (i + 1) * step)]),
    );

    return { parts, join };
  }
  return { parts: [part(words)], join: first };
}
