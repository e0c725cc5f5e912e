/* SPDX-License-Identifier: MIT
 *
 * The settings of a table: all of them when it is created, later those that can be changed. */
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useRef } from 'preact/hooks';
import { callJson } from '../../api/http.ts';
import { patiently } from '../../api/patience.ts';
import { refresh } from '../../api/poll.ts';
import { isDatabase } from '../../lib/redis/databases.ts';
import type { Index, Table } from '../../api/types.ts';
import { useAsSeen, useFirst } from '../../lib/asSeen.ts';
import { useDraft } from '../../lib/draft.ts';
import { optionalSizeOf, textOf } from '../../lib/fields.ts';
import { indexChanges, indexesEdited, indexFacts, plain } from '../../lib/items/indexes.ts';
import {
  requestOf,
  SETTING_LABELS,
  SETTING_NAMES,
  settingsOf,
  type SettingName,
} from '../../lib/items/settings.ts';
import { Form } from '../Form.tsx';
import { Indexes } from './Indexes.tsx';
import { Kept } from '../Kept.tsx';

export const WAITS = { all: 'all in-sync replicas', leader: 'the leader', none: 'nothing' };
export const WHEN_FULL = { refuse: 'refuse writes', evict: 'evict items that are rarely read' };
export const DURABILITIES = {
  always: 'on disk before the reply',
  interval: 'on disk shortly after the reply',
};
export const PREVIOUS = { false: 'show only their keys', true: 'show their last values' };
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

/* A new table gets these only if the user has changed them. Older clusters lack the last three. */
const SENT_IF_CHOSEN: SettingName[] = ['slots', 'check', 'keep_previous', 'leader_zone'];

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

export function TableForm({ table: live, onDone }: Props) {
  const table = useFirst(live);
  const form = useRef<HTMLFormElement>(null);
  const draft = useDraft(`table ${table?.name ?? ''}`, form);
  const asSeen = useAsSeen();
  const settings = settingsOf(table);
  const indexes = useSignal<Index[]>(
    JSON.parse(draft.of('indexes', JSON.stringify(table?.indexes ?? []))) as Index[],
  );

  /* Sends only what the user has changed, and only if nobody else has changed that, too. */
  async function change(name: string, fields: FormData): Promise<void> {
    const path = `/v1/tables/${name}`;
    const names = SETTING_NAMES.filter(draft.isChanged);
    const members = requestOf(fields, names);
    const now = await patiently(() => callJson<Table>('GET', path));
    const seen = JSON.parse(draft.base('indexes')) as Index[];
    const { list, touched } = indexesEdited(seen, indexes.value, now.indexes);
    const facts = (of: (name: SettingName) => string) =>
      Object.fromEntries(names.map((n) => [SETTING_LABELS[n], of(n)]));
    const json = { ...members, ...indexChanges(now.indexes, list) };

    asSeen(
      { ...facts(draft.base), ...touched },
      { ...facts((n) => settingsOf(now)[n]), ...indexFacts(now.indexes) },
    );
    if (Object.keys(json).length > 0) {
      await callJson('PATCH', path, { json });
    }
  }

  async function save(fields: FormData): Promise<void> {
    const name = table?.name ?? textOf(fields, 'name');

    if (table) {
      await change(name, fields);
    } else {
      await callJson('POST', '/v1/tables', {
        json: {
          ...requestOf(
            fields,
            SETTING_NAMES.filter((n) => !SENT_IF_CHOSEN.includes(n) || draft.isChanged(n)),
          ),
          name,
          partitions: optionalSizeOf(fields, 'partitions', 'the number of partitions'),
          index: textOf(fields, 'index'),
          compression: textOf(fields, 'compression'),
          indexes: indexes.value.map(plain),
        },
      });
    }
    draft.end();
    refresh('/v1/');
    onDone(name);
  }

  const input = (name: SettingName, placeholder: string, more = {}) => (
    <label>
      <span>{SETTING_LABELS[name]}</span>
      <input
        name={name}
        placeholder={placeholder}
        defaultValue={draft.of(name, settings[name])}
        {...more}
      />
    </label>
  );
  const choice = (name: SettingName, options: Record<string, string>) => (
    <Choice
      name={name}
      label={SETTING_LABELS[name]}
      options={options}
      value={draft.of(name, settings[name])}
    />
  );
  const replicas = { type: 'number', min: 1, max: 9, required: table !== undefined };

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
              inputMode="numeric"
              pattern="[1-9][\d,]*"
              title="A number from 1 to 4,096"
              placeholder="cluster default"
              defaultValue={draft.of('partitions')}
            />
          </label>
        )}
        {input('replication_factor', 'cluster default', replicas)}
        {input('min_in_sync_replicas', 'automatic', replicas)}
        {input('leader_zone', 'cluster default', { spellcheck: false })}
        {choice('acks', WAITS)}
        {choice('durability', DURABILITIES)}
        {choice('unclean_recovery', RECOVERIES)}
        {input('ttl', 'never')}
        {(!table || (isDatabase(table) && table.partitions === 1)) && choice('slots', SLOTS)}
        {input('max_value_bytes', '', { required: true })}
        {input('max_items', 'no limit')}
        {input('max_bytes', 'no limit')}
        {choice('when_full', WHEN_FULL)}
        {!(table && isDatabase(table)) && (
          <>
            {choice('keep_previous', PREVIOUS)}
            <div class="whole-row">
              {input('check', 'such as @.left >= 0', { class: 'mono', spellcheck: false })}
            </div>
          </>
        )}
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
