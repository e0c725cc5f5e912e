/* SPDX-License-Identifier: MIT
 *
 * The search, opened by "/" and Ctrl-K: pages, tables, servers, settings, and keys of a table. */
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { itemName, type Page } from '../api/items.ts';
import { usePoll } from '../api/poll.ts';
import { useMap } from '../api/servers.ts';
import type { ClusterMap, Setting, Table } from '../api/types.ts';
import { isSorted } from '../lib/items/indexes.ts';
import { percent, readable, typed, unpercent } from '../lib/items/keys.ts';
import { go, href, hrefRaw, route, text as valueOf } from '../lib/route.ts';
import { found, keyWanted, type Entry } from '../lib/search.ts';

const KEYS_MAX = 5;

function entriesOf(
  pages: [string, string][],
  tables: Table[],
  map: ClusterMap | undefined,
  settings: Setting[],
): Entry[] {
  const storage = new Set(map?.nodes.filter((n) => n.state !== 'removed').map((n) => n.id));
  const others = (map?.members ?? []).map((m) => m.id).filter((id) => !storage.has(id));
  const entry = (kind: Entry['kind']) => (name: string, address: string) => ({
    kind,
    name,
    address,
  });

  return [
    ...pages.map(([page, title]) => entry('Page')(title, `#${page}`)),
    ...tables.map((t) => entry('Table')(t.name, href('tables', { table: t.name }))),
    ...[...storage].map((id) => entry('Server')(id, href('storage', { server: id }))),
    ...others.map((id) => entry('Server')(id, '#metadata')),
    ...settings.map((s) => entry('Setting')(s.name, href('configuration', { find: s.name }))),
  ];
}

/* Keys that begin with the text. In an unordered table only the complete key can be found. */
function useKeys(text: string, tables: Table[]): Entry[] {
  const near = valueOf(route.value, 'table') || tables[0]?.name || '';
  const wanted = keyWanted(
    text,
    tables.map((t) => t.name),
    near,
  );
  const table = tables.find((t) => t.name === wanted.table);
  const prefix = percent(typed(wanted.key));
  const path =
    table && isSorted(table) && prefix
      ? `/v1/tables/${table.name}/items?limit=${KEYS_MAX}&values=false&prefix=${prefix}`
      : null;
  const items = usePoll<Page>(path, 0).data?.items ?? [];
  const entry = (key: string, pkey = ''): Entry => ({
    kind: 'Key',
    name: `${wanted.table}/${readable(unpercent(key))}`,
    address: hrefRaw('items', { table: wanted.table, key, pkey }),
  });

  if (table && !isSorted(table) && prefix) {
    return [entry(prefix)];
  }
  return items.map((item) => {
    const { key, partitionKey } = itemName(item);

    return entry(key, partitionKey);
  });
}

interface Props {
  pages: [string, string][];
  onClose: () => void;
}

export function Search({ pages, onClose }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [text, setText] = useState('');
  const [at, setAt] = useState(0);
  const tables = usePoll<{ tables: Table[] }>('/v1/tables').data?.tables ?? [];
  const map = useMap().data;
  const settings = usePoll<{ configuration: Setting[] }>('/v1/configuration', 5000).data;
  const entries = useMemo(
    () => entriesOf(pages, tables, map, settings?.configuration ?? []),
    [tables, map, settings],
  );
  const keys = useKeys(text, tables);
  const list = [...found(entries, text), ...keys];
  const chosen = list[Math.min(at, list.length - 1)];

  useLayoutEffect(() => dialog.current?.showModal(), []); // before the next key is pressed
  const open = (address: string) => {
    onClose();
    go(address);
  };
  const move = (step: number) =>
    setAt((Math.min(at, list.length - 1) + step + list.length) % Math.max(1, list.length));

  return (
    <dialog
      ref={dialog}
      class="search"
      aria-label="Search"
      onClose={onClose}
      onClick={(e) => e.target === dialog.current && onClose()}
    >
      <input
        role="combobox"
        aria-label="Search"
        aria-expanded="true"
        aria-controls="found"
        aria-activedescendant={chosen && `found-${list.indexOf(chosen)}`}
        placeholder="Tables, servers, settings, pages, keys"
        autocomplete="off"
        spellcheck={false}
        value={text}
        onInput={(e) => {
          setText(e.currentTarget.value);
          setAt(0);
        }}
        onKeyDown={(e) => {
          if (e.key === 'ArrowDown' || e.key === 'ArrowUp') {
            e.preventDefault();
            move(e.key === 'ArrowDown' ? 1 : -1);
          } else if (e.key === 'Enter' && chosen) {
            open(chosen.address);
          }
        }}
      />
      <ul id="found" role="listbox" aria-label="Results">
        {list.map((e, i) => (
          <li
            key={`${e.kind} ${e.name}`}
            id={`found-${i}`}
            role="option"
            aria-selected={e === chosen}
            onClick={() => open(e.address)}
            onPointerMove={() => setAt(i)}
          >
            {e.name} <small>{e.kind}</small>
          </li>
        ))}
      </ul>
      {list.length === 0 && <p class="quiet">No results for {text}.</p>}
    </dialog>
  );
}
