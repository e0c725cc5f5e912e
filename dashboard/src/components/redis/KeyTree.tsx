/* SPDX-License-Identifier: MIT
 *
 * The keys of a database as a tree. A folder is read when it is opened. */
import { useState } from 'preact/hooks';
import { itemName } from '../../api/items.ts';
import { usePoll } from '../../api/poll.ts';
import { describe } from '../../api/redis/keys.ts';
import type { Table } from '../../api/types.ts';
import { count, many } from '../../lib/format.ts';
import { readable, unpercent } from '../../lib/items/keys.ts';
import { folderOf, levelOf, type Entry, type Source } from '../../lib/redis/tree.ts';
import { route } from '../../lib/route.ts';
import { moveBetweenRows } from '../../lib/rows.ts';
import { Icon } from '../Icon.tsx';
import { indented, ItemRow, ItemsHead } from '../items/ItemRow.tsx';
import { Trouble } from '../State.tsx';

interface Keys {
  table: Table;
  source: Source;
  id: string; // differs whenever the source does
}

interface LevelProps {
  keys: Keys;
  prefix: string;
  start: string;
  depth: number;
}

async function loadLevel({ keys, prefix, start }: LevelProps) {
  const level = await levelOf(keys.source, prefix, start);
  const leaves = level.entries.filter((e) => !e.folder).map((e) => e.name);
  const items = await describe(keys.table, leaves);

  return { ...level, items: new Map(items.map((item) => [itemName(item).key, item])) };
}

function Folder({ entry, stop, ...level }: LevelProps & { entry: Entry; stop: boolean }) {
  const [open, setOpen] = useState((route.value.raw['key'] ?? '').startsWith(entry.name));
  const { count: n, exact } = entry.folder!;

  return (
    <>
      <button
        class="item folder"
        data-row
        tabIndex={stop ? 0 : -1}
        aria-expanded={open}
        onClick={() => setOpen(!open)}
      >
        <span class="mono" style={indented(level.depth)}>
          <Icon name="chevron" />
          {readable(unpercent(entry.name.slice(folderOf(level.prefix).length)))}
        </span>
        <span class="num faint">{exact ? many(n, 'key') : `${count(n)}+ keys`}</span>
      </button>
      {open && <Level keys={level.keys} prefix={entry.name} start="" depth={level.depth + 1} />}
    </>
  );
}

function Level(props: LevelProps) {
  const { keys, prefix, start, depth } = props;
  const { data, error } = usePoll(`keys in ${keys.id} ${prefix} ${start}`, 15_000, () =>
    loadLevel(props),
  );
  const [more, setMore] = useState(false);
  const chosen = route.value.raw['key'];

  if (!data) {
    return (
      <div class="tree-note" style={indented(depth)} aria-busy={!error}>
        {error ? <Trouble error={error} /> : 'Loading …'}
      </div>
    );
  }
  return (
    <>
      {data.entries.map((entry, i) => {
        const item = data.items.get(entry.name);
        const stop = depth === 0 && !start && i === 0;

        return entry.folder ? (
          <Folder key={entry.name} {...props} entry={entry} stop={stop} />
        ) : (
          item && (
            <ItemRow
              key={entry.name}
              item={item}
              sized
              chosen={entry.name === chosen}
              stop={stop || entry.name === chosen}
              within={{ folder: folderOf(prefix), depth }}
            />
          )
        );
      })}
      {data.entries.length === 0 && !start && <div class="tree-note">No keys.</div>}
      {data.next && more && <Level {...props} start={data.next} />}
      {data.next && !more && (
        <div class="tree-note" style={indented(depth)}>
          <button class="btn small bare" onClick={() => setMore(true)}>
            Show more
          </button>
        </div>
      )}
    </>
  );
}

export function KeyTree({ prefix, ...keys }: Keys & { prefix: string }) {
  return (
    <div class="item-list sized key-tree" onKeyDown={moveBetweenRows}>
      <ItemsHead sized />
      <Level key={`${keys.table.name} ${prefix}`} keys={keys} prefix={prefix} start="" depth={0} />
    </div>
  );
}
