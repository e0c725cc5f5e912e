/* SPDX-License-Identifier: MIT
 *
 * Saves a table to a file and restores it, in the format of `POST /v1/tables/{table}/backup`. The
 * browser sends the file in one request, whose size is limited; larger files need `kvsctl`. */
import { call, callJson } from './http.ts';
import type { Table } from './types.ts';

export const RESTORE_MAX = 16 * 1024 ** 2; // maximum size of the file, in bytes

const NAME_MAX = 64;
const LINE_EXTRA = 60; // bytes by which a line of a backup exceeds its item in memory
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

/* Reads one partition after another, page by page. Each partition is copied as it was at one
 * moment. A restore checks the number of items and the checksum in the last line. */
export async function backUp(table: Table): Promise<Blob> {
  const path = `/v1/tables/${table.name}/backup?partition=`;
  const of = 'roots' in table ? `&of=${table.partitions}` : ''; /* it was split */
  const parts: Uint8Array<ArrayBuffer>[] = [];
  let crc = 0;
  let items = 0;
  const add = (part: Uint8Array<ArrayBuffer>) => {
    parts.push(part);
    crc = crc32c(part, crc);
  };
  const line = (o: object) => new TextEncoder().encode(`${JSON.stringify(o)}\n`);

  add(line({ format: 'kvs-table-1', as_of: Date.now(), table }));
  for (let partition = 0; partition < table.partitions; partition++) {
    const begun = await callJson<{ cursor: string }>('POST', path + partition + of);

    for (let cursor: string | null = begun.cursor; cursor;) {
      const page = await call('GET', `${path}${partition}&cursor=${cursor}`);
      const lines = new Uint8Array(await page.arrayBuffer());

      add(lines);
      items += linesIn(lines); // counted here, because the server's count includes expired items
      cursor = page.headers.get('KVS-Next');
    }
  }
  parts.push(line({ end: true, items, crc32c: crc.toString(16).padStart(8, '0') }));
  return new Blob(parts);
}

/* Returns the name of the new table. An empty `table` means the name in the backup. */
export async function restore(file: Blob, table: string): Promise<string> {
  const query = table ? `?table=${table}` : '';
  const made = await callJson<{ name: string }>('POST', `/v1/restore${query}`, {
    body: file,
    long: true,
  });

  return made.name;
}

export interface Replacement {
  file: Blob;
  table: Table; // that has the name now
  copy: string; // the name of the backup while it is restored
  kept: string; // the name of `table` afterwards
  memory: number; // of all replicas of the copy, in bytes
}

/* NAME_WORD, or else NAME_WORD-2 and so on, as in kvsctl. */
export function freeName(taken: string[], name: string, word: string, n = 1): string {
  const end = n === 1 ? `_${word}` : `_${word}-${n}`;
  const whole = name.slice(0, NAME_MAX - end.length) + end;

  return taken.includes(whole) ? freeName(taken, name, word, n + 1) : whole;
}

/* The server judges whether the file is a backup. */
function savedTable(content: Uint8Array): Partial<Table> {
  try {
    const head = content.subarray(0, content.indexOf(0x0a));

    return JSON.parse(new TextDecoder().decode(head)).table ?? {};
  } catch {
    return {};
  }
}

/* Returns null if no table has the name. An empty `name` means that in the backup. */
export async function planReplacement(file: Blob, name: string): Promise<Replacement | null> {
  const content = new Uint8Array(await file.arrayBuffer());
  const saved = savedTable(content);
  const { tables } = await callJson<{ tables: Table[] }>('GET', '/v1/tables');
  const table = tables.find((t) => t.name === (name || saved.name));
  const taken = tables.map((t) => t.name);
  const each = Math.max(file.size - linesIn(content) * LINE_EXTRA, file.size / 2);

  return table
    ? {
        file,
        table,
        copy: freeName(taken, table.name, 'restoring'),
        kept: freeName(taken, table.name, 'replaced'),
        memory: Math.ceil(each * (saved.replication_factor ?? table.replication_factor)),
      }
    : null;
}

/* With the same seed, clients divide a batch that they repeat as they did before. */
export async function restoreBeside({ file, table, copy }: Replacement): Promise<Table> {
  const query = `table=${copy}&seed=${table.hash!.seed}`;

  await call('POST', `/v1/restore?${query}`, { body: file, long: true });
  return callJson<Table>('GET', `/v1/tables/${copy}`);
}
