/* SPDX-License-Identifier: MIT
 *
 * Saves a table to a file, in the format of `POST /v1/tables/{table}/backup`. */
import { call, callJson, Problem } from './http.ts';
import type { Table } from './types.ts';

export const FORMAT = 'kvs-table-1';

/* The first line ends with the lists of traces of recent writes, if there are any. Tabs divide it
 * into segments, as sdk/internal/encodings/trace_lists.h says. */
export const RECENT_BEGIN = ',"recent":[\t';

const LIST_BEGIN = new TextEncoder().encode('{"traces":"');
const isTraceList = (page: Uint8Array) => LIST_BEGIN.every((byte, i) => page[i] === byte);

const LOST = ['backup_not_found', 'backup_running', 'conflict'];
const TRIES_MAX = 60;
const PAUSE_MS = 1000;
const POLYNOMIAL = 0x82f63b78; // CRC-32C, reflected
const REMAINDERS = Uint32Array.from({ length: 256 }, (_, n) => {
  for (let bit = 0; bit < 8; bit++) {
    n = n & 1 ? (n >>> 1) ^ POLYNOMIAL : n >>> 1;
  }
  return n;
});

export function crc32c(bytes: Uint8Array, before = 0): number {
  let crc = ~before;

  for (const b of bytes) {
    crc = REMAINDERS[(crc ^ b) & 255]! ^ (crc >>> 8);
  }
  return ~crc >>> 0;
}

const linesIn = (bytes: Uint8Array) => bytes.reduce((n, b) => n + Number(b === 0x0a), 0);

interface Copy {
  path: string;
  cursor?: string | null;
  traced_cursor?: string; // with it, pages with a list of traces precede the items
}

async function* pagesOf(copy: Copy): AsyncGenerator<Response> {
  while (copy.cursor) {
    const page = await call('GET', `${copy.path}&cursor=${copy.cursor}`);

    yield page;
    copy.cursor = page.headers.get('KVS-Next');
  }
}

/* Returns the parameter that ends the pause. */
async function pauseOf(copy: Copy): Promise<string> {
  const { pause } = await callJson<{ pause: string }>('POST', copy.path.replace('?', '/pause?'));

  return `&pause=${pause}`;
}

/* All partitions pause their transactions before the first copy begins, so none is saved in part. */
async function begin(copies: Copy[], query: string, wantsTraces: boolean): Promise<void> {
  const pauses = await Promise.all(copies.map(pauseOf));
  const begun = await Promise.allSettled(
    copies.map(async (copy, i) => {
      const first = await callJson<Copy>('POST', copy.path + query + pauses[i]);

      copy.cursor = (wantsTraces && first.traced_cursor) || first.cursor;
    }),
  );

  for (const result of begun) {
    if (result.status === 'rejected') {
      throw result.reason;
    }
  }
}

/* Lets `read` read the copy of each partition. A copy is lost with its leader, and then all of them
 * begin again. */
export async function readCopies<T>(
  table: Table,
  query: string,
  read: (pages: AsyncIterable<Response>) => Promise<T>,
  wantsTraces = false,
): Promise<T[]> {
  for (let tries = 1; ; tries++) {
    const results: T[] = [];
    const copies: Copy[] = Array.from({ length: table.partitions }, (_, i) => ({
      path: `/v1/tables/${table.name}/backup?partition=${i}`,
    }));

    try {
      await begin(copies, `&of=${table.partitions}${query}`, wantsTraces);
      for (const copy of copies) {
        results.push(await read(pagesOf(copy)));
      }
      return results;
    } catch (e) {
      const open = copies.filter((copy) => copy.cursor);

      await Promise.allSettled(open.map((c) => call('DELETE', `${c.path}&cursor=${c.cursor}`)));
      if (
        !(e instanceof Problem && (LOST.includes(e.code) || e.status >= 502)) ||
        tries === TRIES_MAX
      ) {
        throw e;
      }
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  }
}

async function partsOf(pages: AsyncIterable<Response>) {
  const parts = { lists: [] as Blob[], items: [] as Blob[], count: 0 };

  for await (const page of pages) {
    const lines = new Uint8Array(await page.arrayBuffer());

    if (isTraceList(lines)) {
      parts.lists.push(new Blob([lines.subarray(0, -1), '\t']));
    } else {
      parts.items.push(new Blob([lines]));
      parts.count += linesIn(lines); // the server's count includes expired items
    }
  }
  return parts;
}

function headOf(members: object, lists: Blob[]): Blob[] {
  const text = JSON.stringify(members);

  if (lists.length === 0) {
    return [new Blob([text, '\n'])];
  }
  return [
    new Blob([text.slice(0, -1), RECENT_BEGIN]),
    ...lists.map((list, i) => new Blob([i === 0 ? '' : ',', list])),
    new Blob([']}\n']),
  ];
}

/* A restore checks the number of items and the checksum in the last line. */
export async function backUp(table: Table): Promise<Blob> {
  const members = { format: FORMAT, as_of: Date.now(), table };
  const partitions = await readCopies(table, '', partsOf, true);
  const lists = partitions.flatMap((p) => p.lists);
  const parts = [...headOf(members, lists), ...partitions.flatMap((p) => p.items)];
  const items = partitions.reduce((sum, p) => sum + p.count, 0);
  let crc = 0;

  for (const part of parts) {
    crc = crc32c(new Uint8Array(await part.arrayBuffer()), crc);
  }
  const end = { end: true, items, crc32c: crc.toString(16).padStart(8, '0') };

  return new Blob([...parts, `${JSON.stringify(end)}\n`]);
}
