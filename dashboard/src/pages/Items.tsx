/* SPDX-License-Identifier: MIT
 *
 * Lists items by key or index, page by page, and shows the selected item next to the list. The
 * address contains the whole query, so it can be shared. */
import { useSignal, type Signal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { useChanges } from '../api/changes.ts';
import { itemName, listPath, loadPage, type ItemName, type Page } from '../api/items.ts';
import { refresh, usePoll } from '../api/poll.ts';
import { useKeyCount } from '../api/redis/procedure.ts';
import { isDatabase } from '../lib/redis/databases.ts';
import { loadLargest, loadSized, type SizedPage } from '../api/redis/sizes.ts';
import { scanAgain, useScan } from '../api/scan.ts';
import { useFigures } from '../api/tables.ts';
import type { Table } from '../api/types.ts';
import { Batch } from '../components/items/Batch.tsx';
import { Beside } from '../components/Beside.tsx';
import { DeleteForm, ExportForm } from '../components/items/Bulk.tsx';
import { Head } from '../components/Head.tsx';
import { ItemDetail } from '../components/items/ItemDetail.tsx';
import { ItemForm } from '../components/items/ItemForm.tsx';
import { ItemList } from '../components/items/ItemList.tsx';
import { Query } from '../components/items/Query.tsx';
import { Count, Filtered, Refused } from '../components/items/Scans.tsx';
import { Keys } from '../components/redis/Keys.tsx';
import { NewCollection } from '../components/redis/MemberForms.tsx';
import { Empty, Loaded } from '../components/State.tsx';
import { isSorted } from '../lib/items/indexes.ts';
import { criteriaOf, searchOf } from '../lib/items/question.ts';
import { may } from '../lib/access.ts';
import { count, many } from '../lib/format.ts';
import { go, here, href, hrefRaw, route } from '../lib/route.ts';

/* Closes the form when the user clicks a row, which shows that item. Text typed into the form is
 * kept for later. */
const closeForm = (mode: ContentsProps['mode']) => (e: MouseEvent) => {
  if ((e.target as Element).closest('[data-row], .back')) {
    mode.value = '';
  }
};

type Mode = '' | 'new' | 'collection' | 'batch' | 'export' | 'delete'; // what is shown instead of an item

interface ContentsProps {
  table: Table;
  mode: Signal<Mode>;
}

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

/* Finding the largest keys reads all of them, so changes do not repeat it. A tree and a pattern load
 * their keys themselves. */
function usePage(table: Table, listed: boolean, sized: boolean) {
  const { raw } = route.value;
  const path =
    listed && !(sized && (raw['match'] || raw['view'])) ? listPath(table.name, raw) : null;
  const name = path && `${path} ${table.partitions}`; // a split changes where the sizes come from

  return sized && raw['largest']
    ? usePoll(name && `largest ${name}`, 600_000, () => loadLargest(table, raw['prefix'] ?? ''))
    : usePoll<SizedPage>(name, 5000, () => (sized ? loadSized(table, path!) : loadPage(path!)));
}

function Contents({ table, mode }: ContentsProps) {
  const raw = route.value.raw;
  const listed = isSorted(table) || raw['by'] !== undefined; // otherwise items are only found by their whole key
  const filtered = listed && Boolean(raw['where']);
  const hasKeys = isDatabase(table) && !raw['by'] && !raw['select'] && !filtered;
  const answer = usePage(table, listed && !filtered, hasKeys);
  const scan = useScan(filtered ? listPath(table.name, raw) : null, { table: table.name, raw });
  const chosen = { key: raw['key'] ?? '', partitionKey: raw['pkey'] ?? '' };
  /* The list already shows this error, so the detail does not. */
  const silent = !answer.data && answer.error?.code === 'node_unreachable';
  const detail = mode.value !== '' || (chosen.key !== '' && !silent);
  const reload = () => refresh(`/v1/tables/${table.name}/`);
  const changed = () => {
    reload();
    scanAgain(); // a count is too costly to repeat for the changes of others
  };

  function list() {
    if (filtered) {
      return <Filtered table={table} scan={scan} />;
    }
    if (raw['select'] && answer.error?.status === 400) {
      return <Refused error={answer.error} />;
    }
    return hasKeys ? (
      <Keys table={table} page={answer} />
    ) : (
      <ItemList table={table} answer={answer} />
    );
  }

  useChanges(table.name, reload);
  useOnly(answer.data);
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
            <>
              {raw['count'] && <Count table={table} />}
              {list()}
            </>
          )
        }
        detail={
          detail && (
            <>
              {mode.value === 'new' && <ItemForm table={table} onDone={show} />}
              {mode.value === 'collection' && <NewCollection table={table} onDone={show} />}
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
  const { by, largest, match } = route.value.raw;
  /* Export and Delete concern all items with the prefix, which these two lists do not show. */
  const listed = table && (isSorted(table) || by) && !largest && !match;
  const act = (to: Mode, label: string, kind = '') => (
    <button class={`btn ${kind}`} onClick={() => (mode.value = to)}>
      {label}
    </button>
  );
  const some = criteriaOf(route.value.raw).length > 0;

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
  const keys = useKeyCount(table);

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
        {table && may('writer', table.name) && (
          <>
            {act('new', 'New item')}
            {keys === undefined ? act('batch', 'Run a batch') : act('collection', 'New collection')}
          </>
        )}
        {table &&
          !may('writer', table.name) &&
          keys === undefined &&
          act('batch', 'Get several items')}
        {keys !== undefined && (
          <a class="btn" href={href('console', { table: table?.name })}>
            Console
          </a>
        )}
        {listed && act('export', 'Export')}
        {listed &&
          may('writer', table.name) &&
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
              <Query key={table.name} tables={tables} table={table} />
              <Contents table={table} mode={mode} />
            </>
          );
        }}
      </Loaded>
    </>
  );
}
