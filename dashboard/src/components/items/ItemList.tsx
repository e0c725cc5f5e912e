/* SPDX-License-Identifier: MIT
 *
 * A page of items, or why there is none. */
import { itemName, sameName, turned, type ItemName } from '../../api/items.ts';
import type { Answer } from '../../api/poll.ts';
import { isPart, withoutParts } from '../../api/redis/collections.ts';
import type { SizedPage } from '../../api/redis/sizes.ts';
import type { Table } from '../../api/types.ts';
import { mayManage } from '../../lib/access.ts';
import { many } from '../../lib/format.ts';
import { readable, unpercent } from '../../lib/items/keys.ts';
import { isCompound } from '../../lib/items/members.ts';
import { searchOf } from '../../lib/items/question.ts';
import { go, href, hrefRaw, route } from '../../lib/route.ts';
import { moveBetweenRows } from '../../lib/rows.ts';
import { Empty, Loaded } from '../State.tsx';
import { ItemRow, ItemsHead } from './ItemRow.tsx';

interface ListProps {
  page: SizedPage;
  by: string; // the index whose values get a column
  chosen: ItemName;
  before: string[]; // cursors of the previous pages
}

const turn = (cursor: string | undefined) =>
  go(hrefRaw('items', { ...route.value.raw, cursor, key: '', pkey: '' }));

function Previous({ before }: Pick<ListProps, 'before'>) {
  const { cursor } = route.value.raw;

  return (
    <button class="btn" disabled={!cursor} onClick={() => turn(before.at(-1))}>
      {cursor && before.length === 0 ? 'First page' : 'Previous'}
    </button>
  );
}

function List({ page: whole, by, chosen, before }: ListProps) {
  const raw = route.value.raw;
  const page = raw['parts'] ? whole : withoutParts(whole);
  const sized = whole.items.some((item) => item.memory !== undefined);
  const at = page.items.findIndex((item) => sameName(itemName(item), chosen));

  return (
    <div>
      <div class={`item-list ${by ? 'by' : sized ? 'sized' : ''}`} onKeyDown={moveBetweenRows}>
        <ItemsHead sized={sized} by={by} />
        {page.items.map((item, i) => {
          const name = itemName(item);

          return (
            <ItemRow
              key={`${name.key} ${name.partitionKey}`}
              item={item}
              sized={sized}
              by={by}
              chosen={i === at}
              stop={i === Math.max(0, at)}
            />
          );
        })}
      </div>
      <div class="pager">
        <Previous before={before} />
        <span class="quiet">
          {raw['cursor'] && before.length > 0 ? `Page ${before.length + 1}, ` : ''}
          {many(page.items.length, 'item')}
        </span>
        <button
          class="btn"
          disabled={!page.next}
          onClick={() => {
            before.push(raw['cursor'] ?? '');
            turn(page.next);
          }}
        >
          Next
        </button>
      </div>
      {whole.items.some(isPart) && (
        <p class="quiet">
          Items that are parts of collections or scripts are {raw['parts'] ? 'shown' : 'hidden'}.{' '}
          <a href={hrefRaw('items', { ...raw, parts: raw['parts'] ? '' : '1' })}>
            {raw['parts'] ? 'Hide them' : 'Show them'}
          </a>
        </p>
      )}
    </div>
  );
}

function None({ table, before }: { table: Table; before: string[] }) {
  const raw = route.value.raw;
  const all = (
    <a class="btn" href={href('items', { table: table.name })}>
      Show all of {table.name}
    </a>
  );

  if (raw['cursor']) {
    return (
      <Empty
        title="No more items"
        act={
          <>
            <Previous before={before} />
            {all}
          </>
        }
      />
    );
  }
  if (raw['where']) {
    return (
      <Empty title="No item passes this filter" act={all}>
        Text needs quotes, and case matters. A value that is not JSON passes no filter.
      </Empty>
    );
  }
  if (raw['by']) {
    return (
      <Empty title={`No matching items in index ${raw['by']}`} act={all}>
        Text is compared byte by byte, numbers by value.
      </Empty>
    );
  }
  if (raw['match']) {
    return (
      <Empty title={`No key matches ${readable(unpercent(raw['match']))}`} act={all}>
        A pattern must match the whole key. * stands for any text, ? for one byte, and [a-c] for one
        of these.
      </Empty>
    );
  }
  if (raw['prefix']) {
    return (
      <Empty
        title={`No key in ${table.name} begins with ${readable(unpercent(raw['prefix']))}`}
        act={all}
      >
        Keys are compared byte by byte: case matters.
      </Empty>
    );
  }
  return (
    <Empty
      title={`${table.name} is empty`}
      act={
        mayManage('writer') && (
          <a class="btn" href={href('mockdata', { table: table.name })}>
            Generate mock data
          </a>
        )
      }
    >
      Items appear here when clients write them.
    </Empty>
  );
}

/* The cursors of the previous pages. They outlast the list, which a search replaces while it runs. */
let trail = { search: '', before: [] as string[] };

export function ItemList({ table, answer }: { table: Table; answer: Answer<SizedPage> }) {
  const { raw } = route.value;
  const chosen = { key: raw['key'] ?? '', partitionKey: raw['pkey'] ?? '' };
  const index = table.indexes.find((i) => i.name === raw['by']);
  const by = index && !isCompound(index) ? index.name : ''; // items omit compound indexes

  trail = {
    search: searchOf(raw),
    before: turned(trail.search === searchOf(raw) ? trail.before : [], raw['cursor'] ?? ''),
  };
  return (
    <Loaded answer={answer}>
      {(page) =>
        page.items.length > 0 || page.next ? (
          <List page={page} by={by} chosen={chosen} before={trail.before} />
        ) : (
          <None table={table} before={trail.before} />
        )
      }
    </Loaded>
  );
}
