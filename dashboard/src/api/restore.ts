/* SPDX-License-Identifier: MIT
 *
 * Restores a table from a file of any size, with the same requests as kvsctl: it begins a restore,
 * writes the items into the hidden copy in batches, and finishes it. The file is read twice, first
 * to check and measure it, so only a batch is in memory at a time. */
import { stopped } from '../lib/format.ts';
import { parseExact } from '../lib/items/json.ts';
import { joined } from '../lib/redis/frames.ts';
import { encode } from '../lib/route.ts';
import { crc32c, FORMAT, RECENT_BEGIN } from './backup.ts';
import { asProblem, call, callJson, Problem } from './http.ts';
import { itemBytes, itemName, itemPath, keyBytes } from './items.ts';
import { callOnce, patiently, pause, randomId, runBatch, throwIfFailed } from './patience.ts';
import type { Item, Table } from './types.ts';

const BATCH_LINES = 5000;
const BATCH_BYTES = 1024 ** 2; // the item of a longer line is sent alone, without its escapes
const LINE_MAX = 100 * 1024 ** 2; // the longest value, with every byte escaped
const ALIVE_MS = 15_000; // the cluster deletes the copy if nobody asks for the restore
const LIBRARY = '%FFl'; // begins the key of a library of Redis functions

const SCAN_POLL_MS = 500;

export const LOSE_RETRIES = 'Leave out the fingerprints of recent writes';

const utf8 = new TextDecoder();
const invalid = () => new Problem({ status: 400, code: 'invalid_backup' });

const [TAB, NEWLINE] = [0x09, 0x0a];

/* Each with its line break, which only the last one may lack. The first line comes in its segments,
 * which end with a tab. */
async function* linesOf(file: Blob): AsyncGenerator<Uint8Array[]> {
  const begun: Uint8Array[] = [];
  let isFirst = true;
  const endOf = (piece: Uint8Array, at: number) => {
    const end = isFirst
      ? piece.subarray(at).findIndex((byte) => byte === TAB || byte === NEWLINE)
      : piece.subarray(at).indexOf(NEWLINE);

    isFirst &&= end < 0 || piece[at + end] === TAB;
    return end < 0 ? 0 : at + end + 1;
  };

  for (let offset = 0; offset < file.size; offset += BATCH_BYTES) {
    const piece = new Uint8Array(await file.slice(offset, offset + BATCH_BYTES).arrayBuffer());
    const lines: Uint8Array[] = [];
    let at = 0;

    for (let end; (end = endOf(piece, at)) > 0; at = end) {
      lines.push(
        at === 0 ? joined(...begun.splice(0), piece.subarray(0, end)) : piece.subarray(at, end),
      );
    }
    if (begun.push(piece.subarray(at)) * BATCH_BYTES > LINE_MAX) {
      throw invalid();
    }
    yield lines;
  }
  yield [joined(...begun)].filter((line) => line.length > 0);
}

/* Of a line or a segment. That which only ends the first line counts as empty. */
function objectOf<T>(line: Uint8Array): T {
  const text = utf8.decode(line);

  try {
    if (text.endsWith(RECENT_BEGIN)) {
      return JSON.parse(`${text}]}`) as T;
    }
    return { ...JSON.parse(text === ']}\n' ? '{}' : text.replace(/^,/, '')) } as T;
  } catch {
    throw invalid();
  }
}

interface Head {
  format: string;
  table: Table;
  leader_epoch?: number;
}

interface End {
  end: boolean;
  items: number;
  crc32c: string;
}

/* Checks the file. `content` lets the cluster say in advance whether there is room. */
async function survey(file: Blob, told: (share: number) => void) {
  const content = { items: 0, bytes: 0, libraries: {} as Record<string, number> };
  let [crc, count, segments, read] = [0, 0, 0, 0];
  let isInHead = true;
  let head: Head | undefined;
  let end: End | undefined;

  for await (const lines of linesOf(file)) {
    for (const line of lines) {
      const o = objectOf<Head & End & Item>(line);

      read += line.length;
      if (end || (!head && (o.format !== FORMAT || !o.table?.name))) {
        throw invalid();
      }
      if (o.end) {
        end = o;
        continue;
      }
      crc = crc32c(line, crc);
      if (isInHead) {
        head ??= o;
        segments++;
        isInHead = line.at(-1) === TAB;
        continue;
      }
      const name = itemName(o);

      count++;
      if (!o.expires_at || o.expires_at > Date.now()) {
        content.items++;
        content.bytes += keyBytes(name).length + itemBytes(o).length;
      }
      if (name.key.startsWith(LIBRARY)) {
        const value = new TextEncoder().encode(o.value ?? o.value_base64);

        content.libraries[name.key.slice(LIBRARY.length)] = crc32c(value);
      }
    }
    told(read / file.size);
  }
  if (!head || end?.items !== count || parseInt(end.crc32c, 16) !== crc) {
    throw invalid();
  }
  return { table: head.table, leader_epoch: head.leader_epoch, content, count, segments };
}

interface Begun {
  id: number;
  state: string; // a repeated request finds the copy 'verified' or 'done'
  keep_as?: string; // the name for the table that is replaced
  table: Table; // the copy
  memory_bytes: number;
  warnings?: string[];
}

/* What the cluster would do with a file. */
export interface Plan extends Omit<Begun, 'id' | 'state' | 'table'> {
  file: Blob;
  name: string;
  source: string; // with it, a repeated restore takes effect once
  count: number; // of the lines with items
  segments: number; // of the first line
  request: { table: Table; existing: 'refuse' | 'replace' };
  losesRetries?: boolean; // the traces of recent writes are left out
}

const begin = (name: string, json: object, query = '') =>
  patiently(() => callJson<Begun>('POST', `/v1/tables/${name}/restores${query}`, { json }));

/* An empty `table` means the name in the backup. */
export async function planRestore(
  file: Blob,
  table: string,
  told: (share: number) => void,
): Promise<Plan> {
  const { count, segments, ...saved } = await survey(file, told);
  const name = table || saved.table.name;
  const plan = async (existing: 'refuse' | 'replace'): Promise<Plan> => {
    const request = { ...saved, existing };

    return {
      ...(await begin(encode(name), request, '?dry_run=true')),
      file,
      name,
      source: randomId(),
      count,
      segments,
      request,
    };
  };

  return plan('refuse').catch((error: unknown) => {
    if (error instanceof Problem && error.code === 'already_exists') {
      return plan('replace');
    }
    throw error;
  });
}

async function write(name: string, query: Record<string, string>, operations: string[]) {
  const path = `/v1/tables/${name}/batch?${new URLSearchParams(query)}`;

  (await runBatch(path, `[${operations.join(',')}]`)).forEach(throwIfFailed);
}

/* In JSON, the longest values would exceed the size of a request. A put takes only a time to live,
 * so a touch sets the deadline. */
async function putLong({ name, request }: Plan, query: Record<string, string>, line: Uint8Array) {
  const item = parseExact(utf8.decode(line)) as Item;
  const { key, key_base64, partition_key, partition_key_base64, expires_at } = item;
  const touch = { op: 'touch', key, key_base64, partition_key, partition_key_base64, expires_at };
  const indexes = request.table.indexes
    .filter((x) => !x.path)
    .flatMap((x) =>
      (item.indexes?.[x.name] ?? []).map((v) => `${encode(x.name)}=${encode(String(v))}`),
    );

  if (expires_at && expires_at <= Date.now()) {
    return;
  }
  await callOnce('PUT', itemPath(name, itemName(item), { ...query, ttl: 'none' }), {
    body: new Blob([itemBytes(item) as BlobPart]),
    long: true,
    headers: {
      ...(item.content_type && { 'Content-Type': item.content_type }),
      ...(indexes.length > 0 && { 'KVS-Index': indexes.join(',') }),
    },
  });
  if (expires_at) {
    await write(name, query, [JSON.stringify(touch)]);
  }
}

interface TraceList {
  traces: string;
  partition: number;
  of: number;
  until: number;
}

/* The partitions of the copy that can have items of the one that the list comes from. This is the
 * rule of sdk/internal/encodings/trace_lists.c. */
function reachOf({ partition, of }: TraceList, saved: Table, copy: Table): number[] {
  const layout = (t: Table) => [t.hash?.algorithm, t.hash?.seed, t.roots ?? t.partitions].join();
  const count = copy.partitions;
  const all = Array.from({ length: count }, (_, i) => i);

  if (layout(saved) !== layout(copy) || (of % count !== 0 && count % of !== 0)) {
    return all;
  }
  return all.slice(Math.floor((partition * count) / of), Math.ceil(((partition + 1) * count) / of));
}

/* With them, the restored table does not apply the retry of a recent write again. */
async function writeTraces(plan: Plan, { id, table }: Begun, list: TraceList): Promise<void> {
  if (plan.losesRetries || list.until <= Date.now() || list.traces === '') {
    return;
  }
  for (const partition of reachOf(list, plan.request.table, table)) {
    const path = `/v1/tables/${plan.name}/backup/traces?partition=${partition}&restore=${id}`;

    await patiently(() => call('POST', path, { body: new Blob([list.traces]) })).catch(
      ({ status, message }: Problem) => {
        const detail = `${stopped(message)} Try again later, or choose “${LOSE_RETRIES}”`;

        throw new Problem({ status, code: 'fingerprints_refused', detail });
      },
    );
  }
}

async function fill(plan: Plan, begun: Begun, told: (share: number) => void): Promise<void> {
  const query = { restore: String(begun.id), acks: 'all' };
  let [at, heard] = [0, Date.now()];
  const keepAlive = async () => {
    if (Date.now() - heard > ALIVE_MS) {
      heard = Date.now();
      await patiently(() => call('GET', `/v1/tables/${plan.name}/restores/${begun.id}`));
    }
  };

  for await (const all of linesOf(plan.file)) {
    const lists = all.filter((_, i) => at + i > 0 && at + i < plan.segments - 1);
    const lines = all.filter(
      (_, i) => at + i >= plan.segments && at + i < plan.segments + plan.count,
    );
    const short = lines.filter((line) => line.length <= BATCH_BYTES);

    while (short.length > 0) {
      const puts = short
        .splice(0, BATCH_LINES)
        .map((l) => `{"op":"put",${utf8.decode(l).slice(1)}`);

      await write(plan.name, query, puts);
    }
    for (const line of lines.filter(({ length }) => length > BATCH_BYTES)) {
      await putLong(plan, query, line);
    }
    for (const line of lists) {
      await writeTraces(plan, begun, objectOf<TraceList>(line));
      await keepAlive();
    }
    await keepAlive();
    at += all.length;
    told(at / (plan.segments + plan.count + 1));
  }
}

/* `told` may throw to give up. Nothing is restored then. */
export async function restore(plan: Plan, told: (share: number) => void): Promise<void> {
  const begun = await begin(plan.name, {
    ...plan.request,
    source: plan.source,
    once: true,
  });
  const { id, state, keep_as } = begun;
  const path = `/v1/tables/${plan.name}/restores/${id}`;

  try {
    if (state === 'filling') {
      await fill(plan, begun, told);
      told(1);
    }
  } catch (e) {
    /* If the cluster has ended the restore, its refusal to cancel says why. */
    const why = await call('DELETE', path).catch((problem: Problem) => problem);
    const { status, code, message } =
      why instanceof Problem && why.status === 409 ? why : asProblem(e);

    throw new Problem({ status, code, detail: `${stopped(message)} Nothing was restored` });
  }
  await patiently(() => call('POST', path, { json: { keep_as, more: true }, long: true }));
}

/* A restored table has all its items, even if they break a unique index. This waits for the scan that
 * finds those. `told` may throw to stop waiting. */
export async function duplicatesOf(
  name: string,
  told: () => void,
): Promise<NonNullable<Table['duplicates']>> {
  for (;;) {
    const table = await patiently(() => callJson<Table>('GET', `/v1/tables/${name}`));

    if (!table.scan) {
      return table.duplicates ?? [];
    }
    try {
      told();
    } catch {
      throw new Problem({
        code: 'canceled',
        detail: `${name} is restored. Its page will name the duplicates that the scan finds`,
      });
    }
    await pause(SCAN_POLL_MS);
  }
}
