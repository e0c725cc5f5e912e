/* SPDX-License-Identifier: MIT
 *
 * One table: its size, charts and settings, and actions for operators. */
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useMemo } from 'preact/hooks';
import { useKeyCount } from '../../api/redis/procedure.ts';
import { isDatabase } from '../../lib/redis/databases.ts';
import { callJson } from '../../api/http.ts';
import { refresh } from '../../api/poll.ts';
import { figureText, useFigures, type Figures } from '../../api/tables.ts';
import { useMap } from '../../api/servers.ts';
import type { Table } from '../../api/types.ts';
import { useAction } from '../../lib/action.ts';
import { mayForWhole, mayReplace } from '../../lib/access.ts';
import { partitionsOf, partitionsText } from '../../lib/cluster/map.ts';
import { bytes, count, many, perSecond } from '../../lib/format.ts';
import { uniqueness } from '../../lib/items/indexes.ts';
import { membersOf } from '../../lib/items/members.ts';
import { go, href } from '../../lib/route.ts';
import { BackupButton } from './Backup.tsx';
import { Confirm } from '../Confirm.tsx';
import { Icon } from '../Icon.tsx';
import { Trouble } from '../State.tsx';
import { RenameForm } from './RenameForm.tsx';
import { splitCounts, SplitForm } from './SplitForm.tsx';
import { TableCharts } from './TableCharts.tsx';
import {
  DURABILITIES,
  PREVIOUS,
  RECOVERIES,
  SLOTS,
  TableForm,
  WAITS,
  WHEN_FULL,
} from './TableForm.tsx';

const Fact = ({ name, children }: { name: string; children: ComponentChildren }) => (
  <div>
    <dt>{name}</dt>
    <dd>{children}</dd>
  </div>
);

const built = (share: number | undefined) =>
  share === undefined ? '' : `, ${Math.floor(share * 100)} % built`;

const leftOut = (items: number | undefined) => (items ? `, leaves out ${many(items, 'item')}` : '');

const limits = (table: Table) =>
  [
    table.max_items ? many(table.max_items, 'item') : '',
    table.max_bytes ? `${bytes(table.max_bytes)} of keys and values` : '',
    `${bytes(table.max_value_bytes)} per value`,
  ]
    .filter(Boolean)
    .join(', ');

/* What is wrong with its partitions, if anything is. */
function Harm({ table }: { table: Table }) {
  const map = useMap().data;
  const list = useMemo(
    () => (map ? partitionsOf(map).filter((p) => p.table === table.name) : []),
    [map, table.name],
  );
  const severity = list[0]?.severity ?? 'info'; // the worst partition comes first

  return severity === 'info' ? null : (
    <p class="harm">
      <Icon name={severity} />{' '}
      <a href={href('partitions', { find: `${table.name}/` })}>{partitionsText(list)}</a>
    </p>
  );
}

/* The items that break a unique index, after a restore or an unclean election. */
function Duplicates({ table }: { table: Table }) {
  const action = useAction();
  const scan = async () => {
    await callJson('PATCH', `/v1/tables/${table.name}`, { json: { scan_indexes: true } });
    refresh('/v1/');
  };

  return (
    <>
      {table.duplicates?.map((pair) => (
        <p class="harm" key={pair.index + pair.reason}>
          <Icon name="warn" /> In the unique index {pair.index}, {pair.reason}.
        </p>
      ))}
      {table.duplicates && mayForWhole('operator', table) && (
        <div class="acts">
          <button
            class="btn"
            disabled={action.busy || !!table.scan}
            onClick={() => void action.run(scan)}
          >
            Scan again
          </button>
          <span class="quiet">First change or delete one item of each pair.</span>
          <Trouble error={action.error} />
        </div>
      )}
    </>
  );
}

function Traffic({ table, figures: { rates } }: { table: Table; figures: Figures }) {
  const gets = rates ? rates.hits + rates.misses : 0;

  return (
    <>
      <Fact name="Requests">{rates ? perSecond(rates.requests) : '…'}</Fact>
      <Fact name="Errors">
        {rates && rates.errors > 0 && <Icon name="bad" label="Failing:" />}{' '}
        {rates ? perSecond(rates.errors) : '…'}
      </Fact>
      <Fact name="Received">{rates ? `${bytes(Math.ceil(rates.received_bytes))}/s` : '…'}</Fact>
      <Fact name="Sent">{rates ? `${bytes(Math.ceil(rates.sent_bytes))}/s` : '…'}</Fact>
      {rates && gets > 0 && (
        <Fact name="Gets that hit">{Math.floor((rates.hits / gets) * 100)} %</Fact>
      )}
      {rates && table.when_full === 'evict' && (
        <Fact name="Evictions">{perSecond(rates.evictions)}</Fact>
      )}
    </>
  );
}

function Facts({ table }: { table: Table }) {
  const f = useFigures(table.name);
  const keys = useKeyCount(table);

  return (
    <dl class="facts">
      {keys === undefined ? (
        <Fact name="Items">{figureText(f, 'items')}</Fact>
      ) : (
        <Fact name="Keys">{count(keys)}</Fact>
      )}
      <Fact name="Memory of one replica">{figureText(f, 'memory')}</Fact>
      {f && f.usage.length > 0 && <Traffic table={table} figures={f} />}
    </dl>
  );
}

function Settings({ table }: { table: Table }) {
  const f = useFigures(table.name);

  return (
    <dl class="settings-list">
      <Fact name="Partitions">
        <a href={href('partitions', { find: `${table.name}/` })}>{count(table.partitions)}</a>
      </Fact>
      {isDatabase(table) && <Fact name="Redis slots">{SLOTS[table.slots ?? 'off']}</Fact>}
      <Fact name="Replicas">
        {table.replication_factor}, at least {table.min_in_sync_replicas} in sync to write
      </Fact>
      {table.leader_zone && <Fact name="Zone of the leaders">{table.leader_zone}</Fact>}
      <Fact name="Items expire after">{table.ttl_ms ? table.ttl : 'never'}</Fact>
      <Fact name="When full">{WHEN_FULL[table.when_full ?? 'refuse']}</Fact>
      <Fact name="Writes wait for">{WAITS[table.acks]}</Fact>
      <Fact name="Durability">{DURABILITIES[table.durability ?? 'always']}</Fact>
      <Fact name="If no replica is in sync">{RECOVERIES[table.unclean_recovery]}</Fact>
      <Fact name="At most">{limits(table)}</Fact>
      {table.split_above_bytes ? (
        <Fact name="Redis strings in pieces">above {bytes(table.split_above_bytes)}</Fact>
      ) : null}
      {table.check && (
        <Fact name="Check for new values">
          <code>{table.check}</code>
          {table.check_id && <span class="quiet"> is being tested on the stored items</span>}
        </Fact>
      )}
      {table.keep_previous && <Fact name="Removed items in the change feed">{PREVIOUS.true}</Fact>}
      <Fact name="Primary key index">{table.index}</Fact>
      {table.indexes.length > 0 && (
        <Fact name="Secondary indexes">
          {table.indexes.map((i) => (
            <div key={i.name}>
              <a href={href('items', { table: table.name, by: i.name })}>{i.name}</a>{' '}
              <span class="quiet">
                {membersOf(i).map((m, at) => (
                  <span key={at}>
                    {at > 0 && '; '}
                    {m.path ? <code>{m.path}</code> : 'values set by clients'}, {m.type}
                  </span>
                ))}
                {uniqueness(i)}
                {i.unique && table.scan && ', being scanned for duplicates'}
                {built(f?.sums.building.get(i.name))}
                {leftOut(f?.sums.leftOut.get(i.name))}
              </span>
            </div>
          ))}
        </Fact>
      )}
      {table.refused_indexes && (
        <Fact name="Indexes and checks that were not added">
          {table.refused_indexes.map((i) => (
            <div key={i.name}>
              {i.name === '(check)' ? 'A new check' : i.name}{' '}
              <span class="quiet">was dropped, because {i.reason}.</span>
            </div>
          ))}
        </Fact>
      )}
      <Fact name="Compression">{table.compression}</Fact>
    </dl>
  );
}

export function TableDetail({ table }: { table: Table }) {
  const mode = useSignal<'' | 'change' | 'split' | 'rename' | 'delete'>('');
  const done = () => (mode.value = '');

  return (
    <>
      <h2 class="mono">{table.name}</h2>
      <Harm table={table} />
      {mode.value === '' && <Duplicates table={table} />}
      {table.split && (
        <p class="harm">
          <a href="#jobs">Being split into {table.split.partitions} partitions</a>:{' '}
          {table.split.state === 'switching'
            ? 'switching over'
            : `${Math.round(table.split.progress * 100)} % copied`}
          . Its settings cannot change meanwhile.
        </p>
      )}
      {mode.value !== 'change' && <Facts table={table} />}
      {mode.value === '' && (
        <div class="acts">
          <a class="btn" href={href('items', { table: table.name })}>
            Show items
          </a>
          {mayForWhole('viewer', table) && <BackupButton table={table} />}
          {mayForWhole('operator', table) && (
            <>
              {!table.split && (
                <button class="btn" onClick={() => (mode.value = 'change')}>
                  <Icon name="edit" />
                  Change
                </button>
              )}
              {!table.split && splitCounts(table).length > 0 && (
                <button class="btn" onClick={() => (mode.value = 'split')}>
                  Split
                </button>
              )}
              {!table.split && mayReplace() && (
                <button class="btn" onClick={() => (mode.value = 'rename')}>
                  Rename
                </button>
              )}
              <button class="btn danger" onClick={() => (mode.value = 'delete')}>
                <Icon name="bin" />
                Delete
              </button>
            </>
          )}
        </div>
      )}
      {mode.value === 'change' && <TableForm table={table} onDone={done} />}
      {mode.value === 'split' && <SplitForm table={table} onDone={done} />}
      {mode.value === 'rename' && <RenameForm table={table} onDone={done} />}
      {mode.value === 'delete' && (
        <Confirm
          name={table.name}
          act="Delete the table"
          keep="Keep"
          onKeep={done}
          onAct={async () => {
            await callJson('DELETE', `/v1/tables/${table.name}?id=${table.id}`);
            go('#tables');
            refresh('/v1/');
          }}
        >
          <b>Delete {table.name}?</b> All its items are deleted on every server. This cannot be
          undone.
        </Confirm>
      )}
      {mode.value === '' && (
        <>
          <TableCharts table={table.name} />
          <Settings table={table} />
        </>
      )}
    </>
  );
}
