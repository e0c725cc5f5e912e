/* SPDX-License-Identifier: MIT
 *
 * Large keys in an export. A head and its parts must be of one moment, so they are read from the
 * copy that a backup gets, and the parts name their head as in `kvsctl export`. Keys and ids are
 * strings with one character for each byte. */
import { parseExact } from '../lib/items/json.ts';
import { percent } from '../lib/items/keys.ts';
import { readCopies } from './backup.ts';
import { callJson } from './http.ts';
import { itemBytes, itemName, keyBytes } from './items.ts';
import { patiently } from './patience.ts';
import type { Item, Table } from './types.ts';

const PART_TYPE = 'application/x.kvs-part';
const TRANSIENT = /^\xff[vw]/; // these parts belong to unfinished imports
const DESCRIBED_MAX = 500;

interface Layout {
  head_type: string;
  id_size: number;
  marker_prefix_base64: string;
  part_prefix_base64: string;
  alias_prefix_base64?: string;
}

export interface Layouts {
  layouts: Layout[];
  isAssumed?: boolean; // the servers lack procedure-redis, so they cannot describe or select keys
}

const REDIS: Layout = {
  head_type: 'application/x.redis-',
  id_size: 8,
  marker_prefix_base64: btoa('\xffc'),
  part_prefix_base64: btoa('\xffm'),
  alias_prefix_base64: btoa('\xff\x01\x01'),
};

export const binary = (bytes: Uint8Array) =>
  Array.from(bytes, (b) => String.fromCharCode(b)).join('');
export const encoded = (text: string) => percent(Uint8Array.from(text, (c) => c.charCodeAt(0)));
export const keyOf = (item: Item) => binary(keyBytes(itemName(item)));

export async function loadLayouts(table: string): Promise<Layouts> {
  const told = await patiently(() => callJson<Layouts>('GET', `/v1/tables/${table}/keys/layouts`));

  return told.layouts.length ? told : { layouts: [REDIS], isAssumed: true };
}

/* Of a marker or a part. `group` is the same for all of one key. */
function placeOf(all: Layouts, item: Item) {
  const key = item.content_type === PART_TYPE ? keyOf(item) : '';

  for (const layout of all.layouts) {
    const [marker, part] = [atob(layout.marker_prefix_base64), atob(layout.part_prefix_base64)];
    const id = key.slice(part.length, part.length + layout.id_size);

    if (id.length === layout.id_size && (key === marker + id || key.startsWith(part))) {
      return { id, group: part + id, isMarker: key === marker + id };
    }
  }
  return undefined;
}

/* Whether the item is exported only with a head, if at all. */
export const isDependent = (all: Layouts, item: Item) =>
  item.content_type === PART_TYPE && (TRANSIENT.test(keyOf(item)) || Boolean(placeOf(all, item)));

const mayBeHead = (all: Layouts, item: Item) =>
  all.layouts.some((layout) => item.content_type?.startsWith(layout.head_type));

function sized(bytes: Uint8Array): Uint8Array[] {
  const size = [];
  let n = bytes.length;

  for (; n > 127; n >>>= 7) {
    size.push((n & 127) | 128);
  }
  return [Uint8Array.of(...size, n), bytes];
}

/* Those of the items that have parts, or with an assumed layout may have some. */
export async function headsAmong(table: string, all: Layouts, items: Item[]): Promise<Item[]> {
  const asked = items.filter((item) => mayBeHead(all, item));
  const heads: Item[] = [];

  for (let at = 0; !all.isAssumed && at < asked.length; at += DESCRIBED_MAX) {
    const fields = asked
      .slice(at, at + DESCRIBED_MAX)
      .flatMap((i) => [
        keyBytes(itemName(i)),
        new TextEncoder().encode(i.content_type),
        itemBytes(i),
      ]);
    const told = await patiently(() =>
      callJson<{ heads: { index: number; id_at?: number }[] }>(
        'POST',
        `/v1/tables/${table}/keys/describe`,
        { body: new Blob(fields.flatMap(sized) as BlobPart[]) },
      ),
    );

    heads.push(...told.heads.filter((h) => 'id_at' in h).map((h) => asked[at + h.index]!));
  }
  return all.isAssumed ? asked : heads;
}

async function* itemsOf(pages: AsyncIterable<Response>): AsyncGenerator<Item> {
  for await (const page of pages) {
    for (const line of (await page.text()).split('\n').filter(Boolean)) {
      yield parseExact(line) as Item;
    }
  }
}

interface Group {
  marker?: Item;
  parts: Item[];
  isUnwanted?: boolean;
}

export interface Selection {
  prefix: string; // of all that is wanted
  takes: (item: Item) => boolean;
  mayTake: (key: string) => boolean;
}

async function selectFrom(copy: AsyncIterable<Item>, all: Layouts, selection: Selection) {
  const [heads, groups] = [new Map<string, Item[]>(), new Map<string, Group>()];
  const items: Item[] = [];

  for await (const item of copy) {
    const place = placeOf(all, item);

    if (place) {
      const group = groups.get(place.group) ?? { parts: [] };

      groups.set(place.group, group);
      if (place.isMarker) {
        group.marker = item;
        group.isUnwanted = !selection.mayTake(binary(itemBytes(item)));
      } else if (!group.isUnwanted) {
        group.parts.push(item);
      }
    } else if (!isDependent(all, item) && selection.takes(item)) {
      items.push(item);
      if (mayBeHead(all, item)) {
        heads.set(keyOf(item), [...(heads.get(keyOf(item)) ?? []), item]);
      }
    }
  }
  for (const { marker, parts } of groups.values()) {
    const named = marker ? heads.get(binary(itemBytes(marker))) : [];
    const head = named?.find((h) => binary(itemBytes(h)).includes(placeOf(all, marker!)!.id));

    for (const part of head ? [marker!, ...parts] : []) {
      items.push({ ...part, version: `${part.version}/${head!.version}/${parts.length}` });
    }
  }
  return items;
}

/* Returns the selected items and their parts, as of one moment. */
export async function readCopy(table: Table, all: Layouts, selection: Selection): Promise<Item[]> {
  const prefix = selection.prefix && !all.isAssumed ? `&prefix=${encoded(selection.prefix)}` : '';

  return (
    await readCopies(table, prefix, (pages) => selectFrom(itemsOf(pages), all, selection))
  ).flat();
}
