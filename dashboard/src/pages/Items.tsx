/* SPDX-License-Identifier: MIT
 *
 * Lists items by key or index, page by page, and shows the selected item next to the list. The
 * address contains the whole query, so it can be shared. */
import { useSignal, type Signal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { useChanges } from '../api/changes.ts';
import { isPart, kindOf, withoutParts } from '../api/collections.ts';
import {
  itemBytes,
  itemName,
  itemText,
  listPath,
  loadPage,
  turned,
  type ItemName,
  type Page,
} from '../api/items.ts';
import { refresh, usePoll } from '../api/poll.ts';
import { isDatabase, useKeyCount } from '../api/redis.ts';
import { loadLargest, loadSized, type SizedItem, type SizedPage } from '../api/sizes.ts';
import { useFigures } from '../api/tables.ts';
import type { Table } from '../api/types.ts';
import { Batch } from '../components/items/Batch.tsx';
import { Beside } from '../components/Beside.tsx';
import { DeleteForm, ExportForm } from '../components/items/Bulk.tsx';
import { Head } from '../components/Head.tsx';
import { ItemDetail } from '../components/items/ItemDetail.tsx';
import { ItemForm } from '../components/items/ItemForm.tsx';
import { Query } from '../components/items/Query.tsx';
import { Empty, Loaded } from '../components/State.tsx';
import { isSorted } from '../lib/items/indexes.ts';
import { may } from '../lib/access.ts';
import { now } from '../lib/connection.ts';
import { bytes, count, many, span } from '../lib/format.ts';
import { preview } from '../lib/items/json.ts';
import { readable, unpercent } from '../lib/items/keys.ts';
import { go, here, href, hrefRaw, route } from '../lib/route.ts';
import { moveBetweenRows } from '../lib/rows.ts';

/* Closes the form when the user clicks a row, which shows that item. Text typed into the form is
 * kept for later. */
const closeForm = (mode: ContentsProps['mode']) => (e: MouseEvent) => {
  if ((e.target as Element).closest('[data-row], .back')) {
    mode.value = '';
  }
};

const sameName = (a: ItemName, b: ItemName) => a.key === b.key && a.partitionKey === b.partitionKey;

interface RowProps {
  item: SizedItem;
  sized: boolean;
  by: string; // the index that found it, or ''
  chosen: boolean;
  stop: boolean; // where the Tab key stops
}

function Row({ item, sized, by, chosen, stop }: RowProps) {
  const name = itemName(item);
  const text = itemText(item);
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
      <span class="mono">{key}</span>
      {sized ? (
        <>
          <span class="faint">{kind?.name ?? (item.length === undefined ? '' : 'string')}</span>
          <span class="num">{item.length !== undefined && count(item.length)}</span>
          <span class="num">{item.memory !== undefined && bytes(item.memory)}</span>
        </>
      ) : kind ? (
        <span class="faint">{kind.name}</span>
      ) : (
        <span class="mono faint">{text === null ? value : preview(value)}</span>
      )}
      <span class={`num ${left !== null && left < 60_000 ? 'warn' : ''}`}>
        {left === null ? 'never' : left <= 0 ? 'expired' : `in ${span(left)}`}
      </span>
    </a>
  );
}

interface ListProps {
  page: SizedPage;
  chosen: ItemName;
  before: string[]; // cursors of the previous pages
}

function List({ page: whole, chosen, before }: ListProps) {
  const raw = route.value.raw;
  const page = raw['parts'] ? whole : withoutParts(whole);
  const by = raw['by'] ?? '';
  const sized = whole.items.some((item) => item.memory !== undefined);
  const { among } = whole;
  const turn = (cursor: string | undefined) =>
    go(hrefRaw('items', { ...raw, cursor, key: '', pkey: '' }));
  const at = page.items.findIndex((item) => sameName(itemName(item), chosen));

  return (
    <div>
      {sized && (
        <p class="quiet">
          {among &&
            `The largest of ${among.isAll ? '' : 'the first '}${many(among.count, 'key')}. `}
          <a href={hrefRaw('items', { ...raw, cursor: '', largest: among ? '' : '1' })}>
            {among ? 'Sort by key' : 'Show the largest keys'}
          </a>
        </p>
      )}
      <div class={`item-list ${by ? 'by' : sized ? 'sized' : ''}`} onKeyDown={moveBetweenRows}>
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
        {page.items.map((item, i) => {
          const name = itemName(item);

          return (
            <Row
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
        <button class="btn" disabled={!raw['cursor']} onClick={() => turn(before.at(-1))}>
          {raw['cursor'] && before.length === 0 ? 'First page' : 'Previous'}
        </button>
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

function None({ table }: { table: Table }) {
  const raw = route.value.raw;
  const all = (
    <a class="btn" href={href('items', { table: table.name })}>
      Show all of {table.name}
    </a>
  );

  if (raw['cursor']) {
    return <Empty title="No more items" act={all} />;
  }
  if (raw['by']) {
    return (
      <Empty title={`No matching items in index ${raw['by']}`} act={all}>
        Text is compared byte by byte, numbers by value.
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
        may('writer') && (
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

type Mode = '' | 'new' | 'batch' | 'export' | 'delete'; // what is shown instead of an item

interface ContentsProps {
  table: Table;
  mode: Signal<Mode>;
}

/* Identifies the search in an address, whichever page of its results is shown. */
const searchOf = (raw: Readonly<Record<string, string>>) =>
  ['table', 'by', 'prefix', 'eq', 'from', 'to'].map((n) => raw[n] ?? '').join(' ');

/* If a search finds a single item, that item opens. This happens only once per search, so that later
 * writes by others do not change what is open. */
function useOnly(page: Page | undefined): void {
  const { raw } = route.value;
  const search = searchOf(raw);
  const done = useRef('');

  useEffect(() => {
    if (!page || done.current === search) {
      return;
    }
    done.current = search;
    if (raw['prefix'] && !raw['key'] && page.items.length === 1 && !page.next) {
      const { key, partitionKey } = itemName(page.items[0]!);

      go(hrefRaw('items', { ...raw, key, pkey: partitionKey }), true);
    }
  }, [page, search]);
}

/* Finding the largest keys reads all of them, so changes do not repeat it. */
function usePage(table: string, listed: boolean) {
  const { raw } = route.value;
  const path = listed ? listPath(table, raw) : null;
  const sized = listed && isDatabase(table) && !raw['by'];

  return sized && raw['largest']
    ? usePoll(`largest ${path}`, 600_000, () => loadLargest(table, raw['prefix'] ?? ''))
    : usePoll<SizedPage>(path, 5000, sized ? () => loadSized(table, path!) : loadPage);
}

function Contents({ table, mode }: ContentsProps) {
  const raw = route.value.raw;
  const listed = isSorted(table) || raw['by'] !== undefined; // otherwise items are only found by their whole key
  const answer = usePage(table.name, listed);
  const before = useRef<string[]>([]);
  const chosen = { key: raw['key'] ?? '', partitionKey: raw['pkey'] ?? '' };
  /* The list already shows this error, so the detail does not. */
  const silent = !answer.data && answer.error?.code === 'node_unreachable';
  const detail = mode.value !== '' || (chosen.key !== '' && !silent);
  const changed = () => refresh(`/v1/tables/${table.name}/`);

  useChanges(table.name, changed);
  useOnly(answer.data);
  before.current = turned(before.current, raw['cursor'] ?? '');
  const show = (name?: ItemName) => {
    mode.value = '';
    if (name) {
      changed();
      go(hrefRaw('items', { ...raw, key: name.key, pkey: name.partitionKey }));
    }
  };

  return (
    <div onClick={closeForm(mode)}>
      <Beside
        back={hrefRaw('items', { ...raw, key: '', pkey: '' })}
        list={
          listed && (
            <Loaded answer={answer}>
              {(page) =>
                page.items.length > 0 ? (
                  <List page={page} chosen={chosen} before={before.current} />
                ) : (
                  <None table={table} />
                )
              }
            </Loaded>
          )
        }
        detail={
          detail && (
            <>
              {mode.value === 'new' && <ItemForm table={table} onDone={show} />}
              {mode.value === 'batch' && <Batch table={table} onDone={() => (mode.value = '')} />}
              {mode.value === 'export' && <ExportForm table={table} onDone={() => show()} />}
              {mode.value === 'delete' && <DeleteForm table={table} onDone={() => show()} />}
              {mode.value === '' && (
                <ItemDetail
                  key={`${chosen.key} ${chosen.partitionKey}`}
                  table={table}
                  name={chosen}
                  onChange={changed}
                />
              )}
            </>
          )
        }
      />
      {!listed && !detail && (
        <Empty title={`${table.name} cannot be listed`}>
          Its primary key index is a hash. Enter a key to see its item.
        </Empty>
      )}
    </div>
  );
}

let last = ''; // the last table viewed; returning to this page reopens it

export function Items() {
  const answer = usePoll<{ tables: Table[] }>('/v1/tables');
  const mode = useSignal<Mode>('');
  const named = route.value.raw['table'];
  const wanted = named ?? answer.data?.tables.find((t) => t.name === last)?.name;
  const table = wanted
    ? answer.data?.tables.find((t) => t.name === wanted)
    : answer.data?.tables[0];
  /* Export and Delete concern all that match, which a list of the largest does not show. */
  const listed = table && (isSorted(table) || route.value.raw['by']) && !route.value.raw['largest'];
  const act = (to: Mode, label: string, kind = '') => (
    <button class={`btn ${kind}`} onClick={() => (mode.value = to)}>
      {label}
    </button>
  );
  const some = ['prefix', 'eq', 'from', 'to'].some((n) => route.value.raw[n]);

  useEffect(() => {
    if (named) {
      last = named;
    } else if (table) {
      go(here({ table: table.name }), true); // so that links to this page name the table
    }
  }, [named, table]);
  useEffect(() => {
    mode.value = ''; // a new search closes the form, which was for the previous results
  }, [searchOf(route.value.raw)]);
  const sums = useFigures(table?.name ?? null)?.sums;
  const keys = useKeyCount(table?.name ?? null);

  return (
    <>
      <Head
        title="Items"
        text={
          table &&
          sums?.whole &&
          `${keys === undefined ? count(sums.items) : many(keys, 'key')} in ${table.name}.`
        }
      >
        {table && may('writer') && (
          <>
            {act('new', 'New item')}
            {act('batch', 'Run a batch')}
          </>
        )}
        {listed && act('export', 'Export')}
        {listed &&
          may('writer') &&
          act('delete', some ? 'Delete matching' : 'Delete all', 'danger')}
      </Head>
      <Loaded answer={answer}>
        {({ tables }) => {
          if (!table) {
            return (
              <Empty
                title={wanted ? `There is no table ${wanted}` : 'No tables yet'}
                act={
                  <a class="btn" href="#tables">
                    Show tables
                  </a>
                }
              >
                A table holds items and determines how they are replicated.
              </Empty>
            );
          }
          return (
            <>
              <Query tables={tables} table={table} />
              <Contents table={table} mode={mode} />
            </>
          );
        }}
      </Loaded>
    </>
  );
}
