/* SPDX-License-Identifier: MIT
 *
 * An item in a list or in the tree of keys, and the head above such rows. */
import { itemBytes, itemName, itemText } from '../../api/items.ts';
import { isHead, kindOf } from '../../api/redis/collections.ts';
import type { SizedItem } from '../../api/redis/sizes.ts';
import { isLongString } from '../../api/redis/strings.ts';
import { now } from '../../lib/connection.ts';
import { bytes, many, span } from '../../lib/format.ts';
import { preview, stringifyExact } from '../../lib/items/json.ts';
import { readable, unpercent } from '../../lib/items/keys.ts';
import { hrefRaw, route } from '../../lib/route.ts';

const INDENT = 18; // pixels

export const indented = (depth: number) => ({ paddingLeft: `${depth * INDENT}px` });

export function ItemsHead({ sized, by }: { sized: boolean; by?: string }) {
  return (
    <div class="item th">
      {by && <span>{by}</span>}
      <span>Key</span>
      {sized ? (
        <>
          <span>Type</span>
          <span class="num">Length</span>
          <span class="num">Memory</span>
        </>
      ) : (
        <span>Value</span>
      )}
      <span class="num">Expires</span>
    </div>
  );
}

interface RowProps {
  item: SizedItem;
  sized: boolean;
  by?: string; // the index that found it
  within?: { folder: string; depth: number }; // of the tree
  chosen: boolean;
  stop: boolean; // where the Tab key stops
}

export function ItemRow({ item, sized, by, within, chosen, stop }: RowProps) {
  const name = itemName(item);
  const text = item.json === undefined ? itemText(item) : stringifyExact(item.json);
  const left = item.expires_at ? item.expires_at - now.value : null;
  const address = hrefRaw('items', { ...route.value.raw, key: name.key, pkey: name.partitionKey });
  const key = readable(unpercent(name.key));
  const kind = kindOf(item);
  const value =
    text ??
    [...itemBytes(item).subarray(0, 40)].map((b) => b.toString(16).padStart(2, '0')).join(' ');

  return (
    <a
      class="item"
      href={address}
      aria-current={chosen}
      data-row
      tabIndex={stop ? 0 : -1}
      title={key}
    >
      {by && <span class="mono">{item.indexes?.[by]?.join(', ')}</span>}
      <span class="mono" style={within && indented(within.depth + 1)}>
        {(within && readable(unpercent(name.key.slice(within.folder.length)))) || key}
      </span>
      {sized ? (
        <>
          <span class="faint">{kind?.name ?? (item.length === undefined ? '' : 'string')}</span>
          <span class="num">
            {item.length !== undefined &&
              (kind ? many(item.length, ...kind.unit) : bytes(item.length))}
          </span>
          <span class="num">{item.memory !== undefined && bytes(item.memory)}</span>
        </>
      ) : isHead(item) ? (
        <span class="faint">
          {kind?.name ?? (isLongString(item) ? 'string' : item.content_type)}
        </span>
      ) : (
        <span class="mono faint">{text === null ? value : preview(value)}</span>
      )}
      <span class={`num ${left === null ? 'never' : left < 60_000 ? 'warn' : ''}`}>
        {left === null ? 'never' : left <= 0 ? 'expired' : `in ${span(left)}`}
      </span>
    </a>
  );
}
