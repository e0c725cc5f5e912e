/* SPDX-License-Identifier: MIT
 *
 * One level of the tree of keys, in which colons separate folders. Keys are percent-encoded. As they
 * come in order, a large folder is skipped without reading it. */

const COLON = '%3A';
const AFTER_COLON = '%3B';
export const ENTRIES_MAX = 100;
const READS_MAX = 20;

/* Returns keys that have the prefix, in order and beginning at `start`. */
export type Source = (prefix: string, start: string) => Promise<{ keys: string[]; more: boolean }>;

export interface Entry {
  name: string; // a key, or the prefix of a folder
  folder?: { count: number; exact: boolean };
}

export interface Level {
  entries: Entry[];
  next: string; // the start of further entries; '': there are none
}

function entriesOf(keys: string[], prefix: string): Entry[] {
  const entries: Entry[] = [];

  for (const key of keys) {
    const colon = key.startsWith('%FF') ? -1 : key.indexOf(COLON, prefix.length);
    const name = colon < 0 ? key : key.slice(0, colon + COLON.length);
    const last = entries.at(-1);

    if (last?.folder && last.name === name) {
      last.folder.count++;
    } else {
      entries.push(colon < 0 ? { name } : { name, folder: { count: 1, exact: true } });
    }
  }
  return entries;
}

export async function levelOf(source: Source, prefix: string, from: string): Promise<Level> {
  const entries: Entry[] = [];
  let [start, reads] = [from, 0];

  do {
    const { keys, more } = await source(prefix, start);
    const found = entriesOf(keys, prefix);
    const last = found.at(-1);

    if (!more || !last) {
      start = '';
    } else if (found.length > 1) {
      start = found.pop()!.name; // read again, so that a folder is counted from its beginning
    } else if (last.folder) {
      last.folder.exact = false;
      start = last.name.slice(0, -COLON.length) + AFTER_COLON;
    } else {
      start = `${last.name}%00`;
    }
    entries.push(...found);
  } while (start && entries.length <= ENTRIES_MAX && ++reads < READS_MAX);
  return { entries: entries.slice(0, ENTRIES_MAX), next: entries[ENTRIES_MAX]?.name ?? start };
}

/* The prefix of the folder that contains all keys with this prefix. */
export function folderOf(prefix: string): string {
  const colon = prefix.lastIndexOf(COLON);

  return colon < 0 ? '' : prefix.slice(0, colon + COLON.length);
}
