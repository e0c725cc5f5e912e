/* SPDX-License-Identifier: MIT */
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { callJson } from '../api/http.ts';
import { refresh, usePoll } from '../api/poll.ts';
import { findTable } from '../api/tables.ts';
import type { LoadTest, Table } from '../api/types.ts';
import { mayForCluster } from '../lib/access.ts';
import { useAction } from '../lib/action.ts';
import { apiDuration, sizeOf, textOf } from '../lib/fields.ts';
import { count, exactBytes } from '../lib/format.ts';
import { go } from '../lib/route.ts';
import { Act } from './Act.tsx';
import { Trouble } from './State.tsx';
import { InUse } from './tables/InUse.tsx';
import { TableChoice } from './tables/TableChoice.tsx';

/* The form that starts a load test. At first, its fields have the settings of the last run. */
export function LoadForm({
  running,
  last,
}: {
  running: LoadTest | undefined;
  last: LoadTest | undefined;
}) {
  const tables = usePoll<{ tables: Table[] }>('/v1/tables', 5000);
  const form = useRef<HTMLFormElement>(null);
  const settings = last?.settings;
  const touched = useSignal<number | null>(null);
  const reads = touched.value ?? settings?.read_percent ?? 95;
  const asked = useSignal<{ table: Table; json: object } | null>(null);
  const action = useAction();

  async function send(json: object): Promise<void> {
    await callJson('POST', '/loadtests', { json });
    asked.value = null;
    go('#load');
    refresh('/loadtests');
  }

  async function start(): Promise<void> {
    const fields = new FormData(form.current!);
    const name = String(fields.get('table'));
    const json = {
      ...(name ? { table: name } : {}),
      read_percent: reads,
      clients: sizeOf(fields, 'clients', 'clients'),
      value_bytes: sizeOf(fields, 'value_bytes', 'value size'),
      keys: sizeOf(fields, 'keys', 'keys'),
      distribution: fields.get('distribution'),
      duration: apiDuration(textOf(fields, 'duration')),
      rate: fields.get('rate') ? sizeOf(fields, 'rate', 'rate') : 0,
    };
    const table = name ? await findTable(name) : null;

    asked.value = table && { table, json };
    if (!table) {
      await send(json);
    }
  }

  const input = (name: string, label: string, value: string) => (
    <label>
      <span>{label}</span>
      <input name={name} defaultValue={value} required />
    </label>
  );

  return (
    <div>
      <form
        onInput={() => (asked.value = null)}
        ref={form}
        class="form"
        onSubmit={(e) => {
          e.preventDefault();
          void action.run(start);
        }}
      >
        <TableChoice
          tables={tables.data?.tables ?? []}
          value={settings?.table ?? ''}
          none={mayForCluster('operator') ? 'temporary table' : undefined}
        />
        <label>
          <span>Reads and writes</span>
          <input
            type="range"
            min="0"
            max="100"
            step="5"
            value={reads}
            onInput={(e) => (touched.value = Number(e.currentTarget.value))}
          />
          <span class="told">
            {reads} % reads, {100 - reads} % writes
          </span>
        </label>
        <div class="pair">
          {input('clients', 'Clients', String(settings?.clients ?? 64))}
          {input('duration', 'Duration', settings?.duration ?? '30s')}
        </div>
        <div class="pair">
          {input('keys', 'Keys', count(settings?.keys ?? 100_000))}
          {input('value_bytes', 'Value size', exactBytes(settings?.value_bytes ?? 100))}
        </div>
        <label>
          <span>Key distribution</span>
          <select name="distribution">
            {[
              ['uniform', 'Uniform'],
              ['zipfian', 'Zipfian: few hot keys'],
              ['hot', 'Hot: most requests on a few keys'],
            ].map(([value, label]) => (
              <option key={value} value={value} selected={value === settings?.distribution}>
                {label}
              </option>
            ))}
          </select>
        </label>
        <label>
          <span>Target rate, operations per second</span>
          <input
            name="rate"
            placeholder="no limit"
            defaultValue={settings?.rate ? count(settings.rate) : ''}
          />
        </label>
        <div class="acts">
          <button class="btn main" disabled={action.busy || running !== undefined}>
            Start
          </button>
          {running && (
            <Act onAct={() => callJson('POST', `/loadtests/${running.id}/stop`)}>
              Stop run {running.id}
            </Act>
          )}
        </div>
        <Trouble error={action.error} />
      </form>
      {asked.value && (
        <InUse
          table={asked.value.table}
          act="Start in this table"
          onAct={() => send(asked.value!.json)}
          onKeep={() => (asked.value = null)}
        >
          The test writes items whose keys begin with <code>load-test:</code>. They replace items
          with the same keys, and expire after two hours.
        </InUse>
      )}
    </div>
  );
}
