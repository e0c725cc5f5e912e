/* SPDX-License-Identifier: MIT
 *
 * The settings of a table: all of them when it is created, later those that can be changed. */
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useRef } from 'preact/hooks';
import { callJson } from '../../api/http.ts';
import { refresh } from '../../api/poll.ts';
import { isDatabase } from '../../api/redis/procedure.ts';
import type { Index, Table } from '../../api/types.ts';
import { indexChanges, plain } from '../../lib/items/indexes.ts';
import { useDraft, type Draft } from '../../lib/draft.ts';
import { sizeOf } from '../../lib/fields.ts';
import { count, exactBytes } from '../../lib/format.ts';
import { Form } from '../Form.tsx';
import { Indexes } from './Indexes.tsx';
import { Kept } from '../Kept.tsx';

/* The default for a new table. */
const LARGEST_VALUE = 1024 ** 2;

export const WAITS = { all: 'all in-sync replicas', leader: 'the leader', none: 'nothing' };
export const WHEN_FULL = { refuse: 'refuse writes', evict: 'evict items that are rarely read' };
export const DURABILITIES = {
  always: 'on disk before the reply',
  interval: 'on disk shortly after the reply',
};
export const SLOTS = {
  off: 'off: any keys in one transaction',
  warn: 'warn: count what slots would refuse',
  on: 'on: one {tag} in a transaction',
};
export const RECOVERIES = {
  manual: 'wait for one to return',
  balanced: 'elect the replica that was in sync last',
  proactive: 'elect any replica',
};

interface Props {
  table?: Table;
  onDone: (name?: string) => void;
}

interface ChoiceProps {
  name: string;
  label: string;
  options: Record<string, string>;
  value: string;
}

function Choice({ name, label, options, value }: ChoiceProps) {
  return (
    <label>
      <span>{label}</span>
      <select name={name}>
        {Object.entries(options).map(([v, text]) => (
          <option key={v} value={v} selected={v === value}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

function Limits({ table, draft }: { table: Table | undefined; draft: Draft }) {
  const limit = (name: string, label: string, value: string) => (
    <label>
      <span>{label}</span>
      <input name={name} placeholder="no limit" defaultValue={draft.of(name, value)} />
    </label>
  );

  return (
    <>
      <label>
        <span>Maximum size of a value</span>
        <input
          name="max_value_bytes"
          required
          defaultValue={draft.of(
            'max_value_bytes',
            exactBytes(table?.max_value_bytes ?? LARGEST_VALUE),
          )}
        />
      </label>
      {limit(
        'max_items',
        'Maximum number of items',
        table?.max_items ? count(table.max_items) : '',
      )}
      {limit(
        'max_bytes',
        'Maximum size of all items',
        table?.max_bytes ? exactBytes(table.max_bytes) : '',
      )}
      <Choice
        name="when_full"
        label="When full"
        options={WHEN_FULL}
        value={draft.of('when_full', table?.when_full ?? 'refuse')}
      />
    </>
  );
}

/* A new table needs only a name. The rest opens by itself if one of its fields is invalid. */
function More({ folded, children }: { folded: boolean; children: ComponentChildren }) {
  const fields = <div class="form table-form">{children}</div>;

  return folded ? (
    <details onInvalidCapture={(e) => (e.currentTarget.open = true)}>
      <summary>More settings</summary>
      {fields}
    </details>
  ) : (
    fields
  );
}

/* With another number of replicas, the server chooses how many must be in sync, unless that was
 * changed, too. */
function replication(table: Table, replicas?: number, needed?: number): object {
  if (replicas === table.replication_factor) {
    return {};
  }
  return {
    replication_factor: replicas,
    min_in_sync_replicas: needed === table.min_in_sync_replicas ? undefined : needed,
  };
}

export function TableForm({ table, onDone }: Props) {
  const form = useRef<HTMLFormElement>(null);
  const draft = useDraft(`table ${table?.name ?? ''}`, form);
  const indexes = useSignal<Index[]>(
    JSON.parse(draft.of('indexes', JSON.stringify(table?.indexes ?? []))) as Index[],
  );

  async function save(fields: FormData): Promise<void> {
    const value = (name: string) => String(fields.get(name) ?? '').trim();
    const number = (name: string) => (value(name) ? Number(value(name)) : undefined);
    const whenFull = value('when_full');
    const durability = value('durability');
    const slots = value('slots') || (table?.slots ?? 'off'); // the field may be absent
    const common = {
      min_in_sync_replicas: number('needed'),
      acks: value('acks'),
      ttl: value('ttl') || 'none',
      max_value_bytes: sizeOf(fields, 'max_value_bytes', 'the largest value'),
      max_items: value('max_items') ? sizeOf(fields, 'max_items', 'the number of items') : 0,
      max_bytes: value('max_bytes') ? sizeOf(fields, 'max_bytes', 'the size of the table') : 0,
      when_full: whenFull,
      durability,
      slots: slots === (table?.slots ?? 'off') ? undefined : slots,
      unclean_recovery: value('unclean_recovery'),
    };

    if (table) {
      await callJson('PATCH', `/v1/tables/${table.name}`, {
        json: {
          ...common,
          ...replication(table, number('replicas'), common.min_in_sync_replicas),
          ...indexChanges(table.indexes, indexes.value),
        },
      });
    } else {
      await callJson('POST', '/v1/tables', {
        json: {
          ...common,
          name: value('name'),
          partitions: number('partitions'),
          replication_factor: number('replicas'),
          index: value('index'),
          compression: value('compression'),
          indexes: indexes.value.map(plain),
        },
      });
    }
    draft.end();
    refresh('/v1/');
    onDone(table?.name ?? value('name'));
  }

  return (
    <Form
      kind="table-settings"
      act={table ? 'Save' : 'Create table'}
      form={form}
      onAct={save}
      onClose={() => onDone(table?.name)}
      onInput={draft.keep}
    >
      <Kept draft={draft} onDone={() => onDone(table?.name)} />
      <input type="hidden" name="indexes" value={JSON.stringify(indexes.value)} />
      {!table && (
        <label>
          <span>Name</span>
          <input
            name="name"
            class="mono"
            required
            pattern="[a-z][a-z0-9_\-]{0,63}"
            title="Lower-case letters, digits, - and _"
            defaultValue={draft.of('name')}
          />
        </label>
      )}
      <More folded={!table && !draft.kept}>
        {!table && (
          <label>
            <span>Partitions</span>
            <input
              name="partitions"
              type="number"
              min="1"
              max="4096"
              placeholder="cluster default"
              defaultValue={draft.of('partitions')}
            />
          </label>
        )}
        <label>
          <span>Replicas</span>
          <input
            name="replicas"
            type="number"
            min="1"
            max="9"
            defaultValue={draft.of('replicas', String(table?.replication_factor ?? ''))}
            placeholder="cluster default"
            required={table !== undefined}
          />
        </label>
        <label>
          <span>Replicas that must be in sync for writes</span>
          <input
            name="needed"
            type="number"
            min="1"
            max="9"
            defaultValue={draft.of('needed', String(table?.min_in_sync_replicas ?? ''))}
            placeholder="automatic"
            required={table !== undefined}
          />
        </label>
        <Choice
          name="acks"
          label="Writes wait for"
          options={WAITS}
          value={draft.of('acks', table?.acks ?? 'all')}
        />
        <Choice
          name="durability"
          label="Durability"
          options={DURABILITIES}
          value={draft.of('durability', table?.durability ?? 'always')}
        />
        <Choice
          name="unclean_recovery"
          label="If no replica is in sync"
          options={RECOVERIES}
          value={draft.of('unclean_recovery', table?.unclean_recovery ?? 'manual')}
        />
        <label>
          <span>Items expire after</span>
          <input
            name="ttl"
            placeholder="never"
            defaultValue={draft.of('ttl', table?.ttl_ms ? (table.ttl ?? '') : '')}
          />
        </label>
        {(!table || (isDatabase(table) && table.partitions === 1)) && (
          <Choice
            name="slots"
            label="Redis slots"
            options={SLOTS}
            value={draft.of('slots', table?.slots ?? 'off')}
          />
        )}
        <Limits table={table} draft={draft} />
        {!table && (
          <>
            <Choice
              name="index"
              label="Primary key index"
              options={{ btree: 'btree: sorted, find by prefix', hash: 'hash: single keys only' }}
              value={draft.of('index', 'btree')}
            />
            <Choice
              name="compression"
              label="Compression"
              options={{ lz4: 'lz4: fast', zlib: 'zlib: smaller, slower', none: 'none' }}
              value={draft.of('compression', 'lz4')}
            />
          </>
        )}
        <Indexes
          indexes={indexes.value}
          onChange={(list) => {
            indexes.value = list;
            setTimeout(draft.keep);
          }}
        />
      </More>
    </Form>
  );
}
