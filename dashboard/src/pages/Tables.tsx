/* SPDX-License-Identifier: MIT
 *
 * The list of tables with their size and requests, and the selected table next to it. */
import type { ComponentChildren } from 'preact';
import { useMemo, useRef } from 'preact/hooks';
import { useKeyCount } from '../api/redis/procedure.ts';
import { usePoll } from '../api/poll.ts';
import { figureText, useAllFigures, useFigures } from '../api/tables.ts';
import { useMap } from '../api/servers.ts';
import type { Archive, Severity, Table } from '../api/types.ts';
import { RestoreForm } from '../components/tables/Backup.tsx';
import { Beside } from '../components/Beside.tsx';
import { Find } from '../components/Find.tsx';
import { Head } from '../components/Head.tsx';
import { Icon } from '../components/Icon.tsx';
import { LongList } from '../components/LongList.tsx';
import { Empty, Loaded } from '../components/State.tsx';
import { TableDetail } from '../components/tables/TableDetail.tsx';
import { TableForm } from '../components/tables/TableForm.tsx';
import { may, mayReplace } from '../lib/access.ts';
import { worstOf } from '../lib/cluster/map.ts';
import { count, many } from '../lib/format.ts';
import { go, here, href, route, text } from '../lib/route.ts';
import { moveBetweenRows } from '../lib/rows.ts';
import { useSeen } from '../lib/seen.ts';
import { needsFigures, sorted, type Column } from '../lib/sort.ts';

const ROW_HEIGHT = 33;
const COLUMNS: [Column, string][] = [
  ['name', 'Table'],
  ['partitions', 'Partitions'],
  ['replicas', 'Replicas'],
  ['items', 'Items'],
  ['memory', 'Memory'],
  ['reads', 'Reads/s'],
  ['writes', 'Writes/s'],
];
const WORDS = { bad: 'Unavailable:', warn: 'Degraded:', info: '' };

interface RowProps {
  table: Table;
  severity: Severity;
  unarchived: boolean;
  chosen: boolean;
  stop: boolean; // where the Tab key stops
}

function Row({ table, severity, unarchived, chosen, stop }: RowProps) {
  const row = useRef<HTMLAnchorElement>(null);
  const seen = useSeen(row) ? table.name : null;
  const f = useFigures(seen);
  const keys = useKeyCount(seen ? table : undefined);
  const notes = [table.when_full === 'evict' && 'cache', unarchived && 'not archived'].filter(
    Boolean,
  );

  return (
    <a
      ref={row}
      class="table-row"
      href={here({ table: chosen ? undefined : table.name, new: undefined })}
      aria-current={chosen}
      data-row
      tabIndex={stop ? 0 : -1}
      title={table.name}
    >
      <span>
        {severity !== 'info' && <Icon name={severity} label={WORDS[severity]} />} {table.name}
        {notes.length > 0 && <small> {notes.join(', ')}</small>}
      </span>
      <span class="num">{count(table.partitions)}</span>
      <span class="num">{table.replication_factor}</span>
      <span class="num">{keys === undefined ? figureText(f, 'items') : many(keys, 'key')}</span>
      <span class="num">{figureText(f, 'memory')}</span>
      <span class="num">{figureText(f, 'reads')}</span>
      <span class="num">{figureText(f, 'writes')}</span>
    </a>
  );
}

function List({ tables, chosen }: { tables: Table[]; chosen: string }) {
  const find = text(route.value, 'find');
  const sort = (text(route.value, 'sort') || 'name') as Column;
  const map = useMap().data;
  const archives = usePoll<{ archives: Archive[] }>('/v1/cluster/archives', 5000).data?.archives;
  const archived = useMemo(
    () =>
      archives &&
      new Set(archives.flatMap((a) => a.tables.filter((t) => t.from).map((t) => t.name))),
    [archives],
  );
  const figures = useAllFigures(needsFigures(sort));
  const worst = useMemo(() => (map ? worstOf(map) : new Map<string, Severity>()), [map]);
  const list = useMemo(
    () =>
      sorted(
        tables.filter((t) => t.name.includes(find)),
        sort,
        worst,
        figures.data,
      ),
    [tables, find, sort, worst, figures.data],
  );

  return (
    <>
      <div class="query">
        <Find what="table" />
        <span class="quiet" role="status">
          {needsFigures(sort) && !figures.data
            ? 'Loading the figures of all tables …'
            : find && many(list.length, 'match', 'matches')}
        </span>
        <span class="quiet note">Memory counts one replica of each partition.</span>
      </div>
      <div class="table-row th">
        {COLUMNS.map(([column, label]) => (
          <button
            key={column}
            class={column === 'name' ? '' : 'num'}
            aria-pressed={column === sort}
            title={`Sort by ${label.toLowerCase()}`}
            onClick={() => go(here({ sort: column }), true)}
          >
            {label}
          </button>
        ))}
      </div>
      <div onKeyDown={moveBetweenRows}>
        <LongList
          items={list}
          rowHeight={ROW_HEIGHT}
          row={(t) => (
            <Row
              key={t.id}
              table={t}
              severity={worst.get(t.name) ?? 'info'}
              unarchived={archived?.has(t.name) === false}
              chosen={t.name === chosen}
              stop={t === list[0] || t.name === chosen}
            />
          )}
        />
      </div>
      {list.length === 0 && <Empty title={`No table is called ${find}`} />}
    </>
  );
}

function detailOf(table: Table | undefined, name: string, making: string): ComponentChildren {
  if (making === 'restored') {
    return (
      <>
        <h2>Restore a table</h2>
        <RestoreForm onDone={(made) => go(href('tables', { table: made }))} />
      </>
    );
  }
  if (making) {
    return (
      <>
        <h2>New table</h2>
        <TableForm onDone={(made) => go(href('tables', { table: made }))} />
      </>
    );
  }
  if (table) {
    return <TableDetail key={table.id} table={table} />;
  }
  return name && <Empty title={`There is no table ${name}`} />;
}

export function Tables() {
  const answer = usePoll<{ tables: Table[] }>('/v1/tables');
  const chosen = text(route.value, 'table');
  const making = may('operator') ? text(route.value, 'new') : '';
  const add = may('operator') && (
    <>
      <a class="btn" href={here({ new: 'table', table: undefined })}>
        New table
      </a>
      {mayReplace() && (
        <a class="btn" href={here({ new: 'restored', table: undefined })}>
          Restore
        </a>
      )}
    </>
  );

  return (
    <>
      <Head title="Tables" text={answer.data && `${many(answer.data.tables.length, 'table')}.`}>
        {add}
      </Head>
      <Loaded answer={answer}>
        {({ tables }) =>
          tables.length === 0 && !making ? (
            <Empty title="No tables yet" act={add}>
              A table holds items, and determines how they are replicated.
            </Empty>
          ) : (
            <Beside
              wide
              list={tables.length > 0 && <List tables={tables} chosen={chosen} />}
              detail={detailOf(
                tables.find((t) => t.name === chosen),
                chosen,
                making,
              )}
              back={here({ table: undefined, new: undefined })}
            />
          )
        }
      </Loaded>
    </>
  );
}
