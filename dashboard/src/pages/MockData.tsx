/* SPDX-License-Identifier: MIT
 *
 * Realistic products, users and orders, written by the dashboard's server. */
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { callJson, Problem } from '../api/http.ts';
import { refresh, usePoll } from '../api/poll.ts';
import { findTable } from '../api/tables.ts';
import type { MockData, Table } from '../api/types.ts';
import { Act } from '../components/Act.tsx';
import { Head } from '../components/Head.tsx';
import { Icon } from '../components/Icon.tsx';
import { Empty, Loaded, Trouble } from '../components/State.tsx';
import { InUse } from '../components/tables/InUse.tsx';
import { may, mayManage } from '../lib/access.ts';
import { useAction } from '../lib/action.ts';
import { sizeOf } from '../lib/fields.ts';
import { count, moment, span } from '../lib/format.ts';
import { href, route, text } from '../lib/route.ts';

const KINDS = ['products', 'users', 'orders'] as const;

interface Settings {
  kind: string;
  table: string;
  count: number;
  seed: number;
}

async function generate(settings: Settings, replaces: boolean): Promise<void> {
  await callJson('POST', '/mockdata', { json: { ...settings, if_absent: !replaces } });
  refresh('/mockdata');
}

function Question(props: { table: Table; settings: Settings; onDone: () => void }) {
  const { table, settings, onDone } = props;
  const replaces = useSignal(false);

  return (
    <InUse
      table={table}
      act="Add mock rows"
      replaces={replaces.value}
      onAct={() => generate(settings, replaces.value).then(onDone)}
      onKeep={onDone}
    >
      The mock rows are added to its items. This cannot be undone.{' '}
      <label>
        <input type="checkbox" onChange={(e) => (replaces.value = e.currentTarget.checked)} />
        Also replace items that have the same keys
      </label>
    </InUse>
  );
}

function Maker() {
  const kind = useSignal<(typeof KINDS)[number]>('products');
  const asked = useSignal<{ table: Table; settings: Settings } | null>(null);
  const form = useRef<HTMLFormElement>(null);
  const action = useAction();

  async function make(): Promise<void> {
    const fields = new FormData(form.current!);
    const settings = {
      kind: kind.value,
      table: String(fields.get('table') || kind.value),
      count: sizeOf(fields, 'count', 'the number of rows'),
      seed: Number(fields.get('seed')),
    };
    const table = await findTable(settings.table);

    asked.value = table && { table, settings };
    if (!table && !may('operator')) {
      throw new Problem({
        code: 'page',
        detail: `there is no table ${settings.table}, and creating one needs the role operator. Enter a table that exists, or ask an operator to create this one`,
      });
    }
    if (!table) {
      await generate(settings, false);
    }
  }

  return (
    <>
      <form
        onInput={() => (asked.value = null)}
        ref={form}
        class="query mock"
        onSubmit={(e) => {
          e.preventDefault();
          void action.run(make);
        }}
      >
        <label>
          <span>Kind</span>
          <select
            value={kind.value}
            onChange={(e) => (kind.value = e.currentTarget.value as typeof kind.value)}
          >
            {KINDS.map((k) => (
              <option key={k}>{k}</option>
            ))}
          </select>
        </label>
        <label>
          <span>Into table</span>
          <input
            name="table"
            class="mono"
            defaultValue={text(route.value, 'table')}
            placeholder={kind.value}
            pattern="[a-z][a-z0-9_\-]{0,63}"
            title="Lower-case letters, digits, - and _"
          />
        </label>
        <label>
          <span>Rows</span>
          <input
            name="count"
            defaultValue="10,000"
            pattern="[\d,.]+ ?[kM]?"
            title="A number, such as 10,000 or 1M"
            required
          />
        </label>
        <label>
          <span>Seed</span>
          <input name="seed" type="number" min="0" defaultValue="1" required />
        </label>
        <button class="btn main" disabled={action.busy}>
          Generate rows
        </button>
        <Trouble error={action.error} />
      </form>
      {asked.value && <Question {...asked.value} onDone={() => (asked.value = null)} />}
    </>
  );
}

function State({ run }: { run: MockData }) {
  if (run.state === 'running') {
    return <>Writing{run.left_ms ? `, ${span(run.left_ms)} left` : ''}</>;
  }
  return (
    <>
      <Icon name={run.state === 'failed' ? 'bad' : run.state === 'done' ? 'good' : 'info'} />{' '}
      {run.state === 'done'
        ? 'Done'
        : run.state === 'stopped'
          ? 'Stopped'
          : `Failed: ${run.detail ?? 'no reason given'}`}
    </>
  );
}

function Row({ run }: { run: MockData }) {
  return (
    <tr>
      <td>
        <a href={href('items', { table: run.table })}>{run.table}</a>
        {run.kind !== run.table && <small>{run.kind}</small>}
      </td>
      <td class="num" data-l="Rows">
        {count(run.count)}
      </td>
      <td class="num" data-l="Seed">
        {run.seed}
      </td>
      <td data-l="Started">{moment(run.started_at)}</td>
      <td data-l="State">
        <State run={run} />
        {run.state === 'running' && (
          <div class="progress">
            <i
              style={{
                width: `${((run.written + (run.kept ?? 0)) / Math.max(1, run.count)) * 100}%`,
              }}
            />
          </div>
        )}
      </td>
      <td class="num" data-l="Written">
        {count(run.written)}
        {run.kept && <small>{count(run.kept)} existing items kept</small>}
        {run.unknown && <small>and up to {count(run.unknown)} more</small>}
        {run.per_second > 0 && <small>{count(run.per_second)} per second</small>}
      </td>
      <td class="num">
        {run.state === 'running' && mayManage('writer') && (
          <Act onAct={() => callJson('POST', `/mockdata/${run.id}/stop`)}>Stop</Act>
        )}
      </td>
    </tr>
  );
}

export function MockDataPage() {
  const answer = usePoll<{ mockdata: MockData[] }>('/mockdata', 1000);

  return (
    <>
      <Head
        title="Mock data"
        text="Realistic products, users and orders. The same seed generates the same rows."
      />
      {mayManage('writer') && <Maker />}
      <Loaded answer={answer}>
        {({ mockdata }) =>
          mockdata.length === 0 ? (
            <Empty title="No rows generated yet">
              {may('operator')
                ? 'The table is created if it does not exist, with indexes that fit the rows.'
                : 'With the role writer, you can add rows to a table that exists.'}
            </Empty>
          ) : (
            <table>
              <thead>
                <tr>
                  <th>Table</th>
                  <th class="num">Rows</th>
                  <th class="num">Seed</th>
                  <th>Started</th>
                  <th>State</th>
                  <th class="num">Written</th>
                  <th />
                </tr>
              </thead>
              <tbody>
                {mockdata.map((run) => (
                  <Row key={run.id} run={run} />
                ))}
              </tbody>
            </table>
          )
        }
      </Loaded>
    </>
  );
}
