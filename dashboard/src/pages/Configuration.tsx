/* SPDX-License-Identifier: MIT
 *
 * Every setting with its value and source, and where servers differ. Settings of the cluster are
 * changed here, those of a server in its file. */
import { useSignal } from '@preact/signals';
import { useMemo, useRef } from 'preact/hooks';
import { callJson } from '../api/http.ts';
import {
  differs,
  lackingText,
  loadServers,
  oddText,
  optionText,
  optionRows,
  serversText,
  silent,
  type OptionRow,
  type Server,
} from '../api/plugins.ts';
import { refresh, usePoll } from '../api/poll.ts';
import type { Setting } from '../api/types.ts';
import { Find } from '../components/Find.tsx';
import { Head } from '../components/Head.tsx';
import { Icon } from '../components/Icon.tsx';
import { Segments } from '../components/Segments.tsx';
import { Empty, Loaded, Trouble } from '../components/State.tsx';
import { mayForCluster } from '../lib/access.ts';
import { useAction } from '../lib/action.ts';
import { useAsSeen, useFirst } from '../lib/asSeen.ts';
import { apiDuration, wholeOf } from '../lib/fields.ts';
import { useFocus } from '../lib/focus.ts';
import { count, exactBytes, many } from '../lib/format.ts';
import { go, href, route, text } from '../lib/route.ts';

function Editor({ setting, onDone }: { setting: Setting; onDone: () => void }) {
  const seen = useFirst(setting);
  const asSeen = useAsSeen();
  const value = useSignal(seen.value === '' ? '' : shown(seen, seen.value));
  const action = useAction();
  const form = useRef<HTMLFormElement>(null);

  useFocus(form);
  const save = (to: string | null) =>
    void action.run(async () => {
      const all = await callJson<{ configuration: Setting[] }>('GET', '/v1/configuration');
      const now = all.configuration.find((s) => s.name === seen.name)!;
      const typed = to && parsed(seen, to);

      asSeen({ 'The value': shown(seen, seen.value) }, { 'The value': shown(now, now.value) });
      await callJson('PATCH', '/v1/configuration', { json: { [setting.name]: typed } });
      refresh('/v1/');
      onDone();
    });

  return (
    <form
      ref={form}
      class="inline"
      onSubmit={(e) => {
        e.preventDefault();
        save(value.value.trim());
      }}
      onKeyDown={(e) => e.key === 'Escape' && onDone()}
    >
      <input
        aria-label={setting.name}
        value={value.value}
        onInput={(e) => (value.value = e.currentTarget.value)}
        required={setting.unit !== 'text'}
      />
      <button class="btn main" disabled={action.busy}>
        Save
      </button>
      {setting.origin !== 'default' && (
        <button type="button" class="btn" onClick={() => save(null)}>
          Reset to {shown(setting, setting.default)}
        </button>
      )}
      <button type="button" class="btn" onClick={onDone}>
        Cancel
      </button>
      <Trouble error={action.error} />
    </form>
  );
}

function parsed({ unit }: Setting, typed: string): string | number {
  if (unit === 'text') {
    return typed;
  }
  return unit === 'number' ? wholeOf(typed, 'the value') : apiDuration(typed);
}

/* Numbers have separators, and sizes have a unit. */
function shown(s: Setting, value: string | number): string {
  if (typeof value === 'string') {
    return value || 'none';
  }
  return s.name.includes('bytes') ? exactBytes(value) : count(value);
}

function SettingRow({ setting: s }: { setting: Setting }) {
  const editing = useSignal(false);
  const name = (
    <td>
      <code>{s.name}</code>
      <small>{s.help}</small>
    </td>
  );

  if (editing.value) {
    return (
      <tr>
        {name}
        <td data-l="Value" colSpan={4}>
          <Editor setting={s} onDone={() => (editing.value = false)} />
        </td>
      </tr>
    );
  }
  return (
    <tr>
      {name}
      <td data-l="Value">
        {mayForCluster('admin') ? (
          <button
            class="btn bare value"
            aria-label={`Change ${s.name}, ${s.value === '' ? 'none' : s.value}`}
            onClick={() => (editing.value = true)}
          >
            {shown(s, s.value)}
            <Icon name="edit" />
          </button>
        ) : (
          shown(s, s.value)
        )}
      </td>
      <td data-l="Source">{s.origin}</td>
      <td data-l="Default">{shown(s, s.default)}</td>
      <td data-l="Takes effect">{s.needs_restart ? 'after a restart' : 'immediately'}</td>
    </tr>
  );
}

function Value({ row, servers }: { row: OptionRow; servers: Server[] }) {
  if (row.spread.length === 1) {
    return <>{row.spread[0]!.value}</>;
  }
  const different = differs(row);
  const values = row.spread.map((s, i) => (
    <div key={s.value}>
      {different && i === 0 && <Icon name="warn" label="Servers differ:" />} {s.value}{' '}
      <span class="faint">on {serversText(s.servers, servers)}</span>
    </div>
  ));

  if (!different) {
    return (
      <details>
        <summary>{many(values.length, 'value')}</summary>
        {values}
      </details>
    );
  }
  return <>{values}</>;
}

const Group = ({ name }: { name: string }) => (
  <tr class="group">
    <td colSpan={5}>{name}</td>
  </tr>
);

function Options({ rows, servers }: { rows: OptionRow[]; servers: Server[] }) {
  return (
    <tbody>
      {rows.length > 0 && <Group name="Server settings, from each server's configuration file" />}
      {rows.map((r) => (
        <tr key={r.name}>
          <td>
            <code>{r.name}</code>
            <small>{r.option.help}</small>
          </td>
          <td data-l="Value">
            <Value row={r} servers={servers} />
          </td>
          <td data-l="Source">{r.origins.join(', ')}</td>
          <td data-l="Default">{optionText(r.option.default)}</td>
          <td data-l="Takes effect">
            {r.option.reloadable ? 'after a reload' : 'after a restart'}
          </td>
        </tr>
      ))}
    </tbody>
  );
}

type Show = 'all' | 'set' | 'differ';

function Settings({ settings, servers }: { settings: Setting[]; servers: Server[] }) {
  const find = text(route.value, 'find');
  const show = (text(route.value, 'show') || 'all') as Show;
  const address = (change: Record<string, string>) =>
    href('configuration', { find, show, ...change });
  const options = useMemo(() => optionRows(servers), [servers]);
  const match = (...texts: string[]) =>
    texts.some((t) => t.toLowerCase().includes(find.toLowerCase()));
  const chosen = settings.filter(
    (s) => match(s.name, s.help) && (show === 'all' || (show === 'set' && s.origin !== 'default')),
  );
  const rows = options.filter(
    (r) =>
      match(r.name, r.option.help) &&
      (show === 'all' || (show === 'differ' ? differs(r) : r.origins.some((o) => o !== 'default'))),
  );

  return (
    <>
      <div class="query">
        <Segments
          label="Show"
          name="show"
          value={show}
          options={[
            ['all', 'All'],
            ['set', 'Changed'],
            ['differ', `Differences ${options.filter(differs).length}`],
          ]}
          onChange={(v) => go(address({ show: v }), true)}
        />
        <Find what="setting" />
      </div>
      {chosen.length + rows.length === 0 ? (
        <Empty
          title={
            find !== ''
              ? 'No settings match'
              : servers.length === 0 || servers.some((s) => !s.plugins)
                ? 'None found, but the settings of some servers are unknown'
                : show === 'differ'
                  ? 'All servers have the same settings'
                  : 'All settings have their default values'
          }
        />
      ) : (
        <table class="settings">
          <thead>
            <tr>
              <th>Setting</th>
              <th>Value</th>
              <th>Source</th>
              <th>Default</th>
              <th>Takes effect</th>
            </tr>
          </thead>
          <tbody>
            {chosen.length > 0 && <Group name="Cluster settings" />}
            {chosen.map((s) => (
              <SettingRow key={s.name} setting={s} />
            ))}
          </tbody>
          <Options rows={rows} servers={servers} />
        </table>
      )}
    </>
  );
}

export function Configuration() {
  const answer = usePoll<{ configuration: Setting[] }>('/v1/configuration', 5000);
  const servers = usePoll<Server[]>('/v1/plugins of all', 15_000, loadServers);
  const different = useMemo(() => optionRows(servers.data ?? []).filter(differs), [servers.data]);
  const down = silent(servers.data ?? []);
  const lacking = lackingText(servers.data ?? []);
  const sentence =
    (different.length > 0
      ? `${many(different.length, 'setting')} ${different.length === 1 ? 'differs' : 'differ'} between servers.${oddText(different.map((r) => r.spread))}`
      : lacking
        ? 'The plugins that the servers share have the same settings.'
        : `All servers ${down ? 'that respond ' : ''}have the same settings.`) +
    lacking +
    down;

  return (
    <>
      <Head title="Settings" text={servers.data && servers.data.length > 1 && sentence} />
      <Loaded answer={answer}>
        {({ configuration }) => <Settings settings={configuration} servers={servers.data ?? []} />}
      </Loaded>
    </>
  );
}
