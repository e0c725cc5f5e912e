/* SPDX-License-Identifier: MIT
 *
 * The first members of a collection. */
import { loadCollection, readPath, type Collection, type Kind } from '../../api/collections.ts';
import type { ItemName } from '../../api/items.ts';
import { usePoll } from '../../api/poll.ts';
import { count, many } from '../../lib/format.ts';
import { Loaded } from '../State.tsx';

export function Members({ table, name, kind }: { table: string; name: ItemName; kind: Kind }) {
  const answer = usePoll<Collection>(
    `${readPath(table, name)} ${kind.name} ${name.key}`,
    5000,
    () => loadCollection(table, name, kind),
  );

  return (
    <div class="members">
      <Loaded answer={answer}>
        {({ count: all, rows }) => (
          <>
            <p class="quiet">
              {rows.length < all && `The first ${count(rows.length)} of `}
              {many(all, ...kind.unit)}
            </p>
            <div class="rows" tabIndex={0}>
              <table>
                <thead>
                  <tr>
                    {kind.columns.map((column) => (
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
          </>
        )}
      </Loaded>
    </div>
  );
}
