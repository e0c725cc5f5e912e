/* SPDX-License-Identifier: MIT
 *
 * Saves a table to a file, in the format of `POST /v1/tables/{table}/backup`. */
import { call, callJson, Problem } from './http.ts';
import type { Table } from './types.ts';

export const FORMAT = 'kvs-table-1';

const LOST = ['backup_not_found', 'backup_running'];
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

/* The pages of the copy of a partition, which is as of one moment. */
async function* pagesOf(path: string, query: string): AsyncGenerator<Response> {
  let { cursor } = await callJson<{ cursor: string | null }>('POST', path + query);

  while (cursor) {
    const page = await call('GET', `${path}&cursor=${cursor}`);

    yield page;
    cursor = page.headers.get('KVS-Next');
  }
}

/* Lets `read` read the copy of each partition. A copy is lost with its leader, and `read` then
 * gets a new one from the beginning. */
export async function readCopies<T>(
  table: Table,
  query: string,
  read: (pages: AsyncIterable<Response>) => Promise<T>,
): Promise<T[]> {
  const results: T[] = [];

  for (let tries = 1; results.length < table.partitions;) {
    const path = `/v1/tables/${table.name}/backup?partition=${results.length}`;

    try {
      results.push(await read(pagesOf(path, `&of=${table.partitions}${query}`)));
    } catch (e) {
      if (
        !(e instanceof Problem && (LOST.includes(e.code) || e.status >= 502)) ||
        tries++ === TRIES_MAX
      ) {
        throw e;
      }
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  }
  return results;
}

/* A restore checks the number of items and the checksum in the last line. */
export async function backUp(table: Table): Promise<Blob> {
  const line = (o: object) => new TextEncoder().encode(`${JSON.stringify(o)}\n`);
  const head = line({ format: FORMAT, as_of: Date.now(), table });
  let sums = { crc: crc32c(head), items: 0 };
  const partitions = await readCopies(table, '', async (pages) => {
    const parts: Blob[] = [];
    let { crc, items } = sums;

    for await (const page of pages) {
      const lines = new Uint8Array(await page.arrayBuffer());

      parts.push(new Blob([lines]));
      crc = crc32c(lines, crc);
      items += linesIn(lines); // counted here, because the server's count includes expired items
    }
    sums = { crc, items };
    return parts;
  });
  const crc = sums.crc.toString(16).padStart(8, '0');

  return new Blob([
    head,
    ...partitions.flat(),
    line({ end: true, items: sums.items, crc32c: crc }),
  ]);
}
