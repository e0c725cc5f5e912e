/* SPDX-License-Identifier: MIT
 *
 * The members of a collection, page by page, and the consumer groups of a stream. */
import { useState } from 'preact/hooks';
import { GROUP_COLUMNS, loadCollection, type Kind } from '../../api/collections.ts';
import type { ItemName } from '../../api/items.ts';
import { usePoll } from '../../api/poll.ts';
import { readPath } from '../../api/redis.ts';
import { count, many } from '../../lib/format.ts';
import { Loaded } from '../State.tsx';

function Rows({ columns, rows }: { columns: string[]; rows: string[][] }) {
  return (
    <div class="rows" tabIndex={0}>
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column}>{column}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row, i) => (
            <tr key={i}>
              {row.map((text, k) => (
                <td key={k} class="mono">
                  {text}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

export function Members({ table, name, kind }: { table: string; name: ItemName; kind: Kind }) {
  const [starts, setStarts] = useState<string[]>([]); // of the pages after the first, up to this one
  const [part, setPart] = useState('');
  const at = starts.at(-1) ?? '';
  const answer = usePoll(
    `${readPath(table, name)} ${kind.name} ${name.key} ${at} ${part}`,
    5000,
    () => loadCollection(table, name, kind, at, part),
  );
  const next = answer.data?.next;

  return (
    <div class="members">
      {kind.searches && (
        <input
          type="search"
          aria-label={`Find a ${kind.unit[0]}`}
          placeholder={`Find a ${kind.unit[0]}`}
          onChange={(e) => {
            setPart(e.currentTarget.value);
            setStarts([]);
          }}
        />
      )}
      <Loaded answer={answer}>
        {({ count: all, rows, groups }) => (
          <>
            {groups.length > 0 && <Rows columns={GROUP_COLUMNS} rows={groups} />}
            <p class="quiet">
              {rows.length < all && `${count(rows.length)} of `}
              {many(all, ...kind.unit)}
            </p>
            <Rows key={at} columns={kind.columns} rows={rows} />
          </>
        )}
      </Loaded>
      {(at || next) && (
        <div class="pager">
          <button class="btn" disabled={!at} onClick={() => setStarts(starts.slice(0, -1))}>
            Previous {kind.unit[1]}
          </button>
          <span class="quiet">Page {starts.length + 1}</span>
          <button class="btn" disabled={!next} onClick={() => setStarts([...starts, next!])}>
            Next {kind.unit[1]}
          </button>
        </div>
      )}
    </div>
  );
}
