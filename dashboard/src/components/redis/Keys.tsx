/* SPDX-License-Identifier: MIT
 *
 * The keys of a database, as a list or a tree: all, those with a prefix, or those that match a
 * pattern. */
import { usePoll, type Answer } from '../../api/poll.ts';
import {
  loadMatches,
  pageOfMatches,
  sourceOfMatches,
  sourceOfTable,
  type Matches,
} from '../../api/redis/keys.ts';
import { idOf } from '../../api/redis/procedure.ts';
import type { SizedPage } from '../../api/redis/sizes.ts';
import type { Table } from '../../api/types.ts';
import { many } from '../../lib/format.ts';
import { go, hrefRaw, route } from '../../lib/route.ts';
import { AsOf } from '../items/AsOf.tsx';
import { ItemList } from '../items/ItemList.tsx';
import { Segments } from '../Segments.tsx';
import { Loaded } from '../State.tsx';
import { KeyTree } from './KeyTree.tsx';

function Matching({ table, matches, id }: { table: Table; matches: Matches; id: string }) {
  const { cursor = '', view } = route.value.raw;
  const isTree = view === 'tree' && matches.keys.length > 0;
  const page = usePoll(isTree ? null : `keys on page ${id} ${cursor}`, 5000, () =>
    pageOfMatches(table, matches, cursor),
  );

  return isTree ? (
    <KeyTree table={table} source={sourceOfMatches(matches)} id={id} prefix="" />
  ) : (
    <ItemList table={table} answer={page} />
  );
}

function Largest({ among }: Pick<SizedPage, 'among'>) {
  return (
    <p class="quiet">
      {among && `The largest of ${among.isAll ? '' : 'the first '}${many(among.count, 'key')}. `}
      <a href={hrefRaw('items', { ...route.value.raw, cursor: '', largest: among ? '' : '1' })}>
        {among ? 'Sort by key' : 'Show the largest keys'}
      </a>
    </p>
  );
}

/* `page` is that of the list without a pattern. A pattern reads all keys, so it is not polled. */
export function Keys({ table, page }: { table: Table; page: Answer<SizedPage> }) {
  const { raw } = route.value;
  const { match, prefix = '', view = 'list' } = raw;
  const id = idOf(table);
  const found = usePoll(match ? `keys like ${id} ${match}` : null, 0, () =>
    loadMatches(table, match!),
  );

  return (
    <>
      <div class="keys-head">
        <Segments
          label="View"
          name="view"
          value={view}
          options={[
            ['list', 'List'],
            ['tree', 'Tree'],
          ]}
          onChange={(to) =>
            go(hrefRaw('items', { ...raw, view: to === 'tree' ? to : '', cursor: '', largest: '' }))
          }
        />
        {page.data?.items.some((item) => item.memory !== undefined) && (
          <Largest among={page.data.among} />
        )}
        {found.data && (
          <p class="quiet" role="status">
            {many(found.data.keys.length, 'match', 'matches')}
            {found.data.isAll ? '.' : ' so far. To see others, begin the pattern with more text.'}
          </p>
        )}
        {found.data && <AsOf table={table.name} at={found.data.at} />}
        {page.data?.among && <AsOf table={table.name} at={page.at} />}
      </div>
      {match ? (
        <Loaded answer={found}>
          {(matches) => <Matching table={table} matches={matches} id={`${id} ${found.at}`} />}
        </Loaded>
      ) : view === 'tree' ? (
        <KeyTree table={table} source={sourceOfTable(table)} id={id} prefix={prefix} />
      ) : (
        <ItemList table={table} answer={page} />
      )}
    </>
  );
}
