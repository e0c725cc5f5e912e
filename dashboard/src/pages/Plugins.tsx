/* SPDX-License-Identifier: MIT */
import { useMemo } from 'preact/hooks';
import {
  lackingText,
  loadServers,
  oddText,
  pluginRows,
  serversText,
  silent,
  type PluginRow,
  type Server,
} from '../api/plugins.ts';
import { usePoll } from '../api/poll.ts';
import { Head } from '../components/Head.tsx';
import { Icon } from '../components/Icon.tsx';
import { Loaded } from '../components/State.tsx';
import { many } from '../lib/format.ts';
import { href } from '../lib/route.ts';

function Row({ row, servers }: { row: PluginRow; servers: Server[] }) {
  const { kind, name, summary, state } = row.plugin;

  return (
    <tr>
      <td>
        <b>{name}</b>
        <small>{summary}</small>
      </td>
      <td data-l="Kind">{kind}</td>
      <td data-l="Version">
        {row.versions.length > 1 ? (
          <>
            <Icon name="warn" label="Versions differ:" />{' '}
            {row.versions.map((v) => `${v.value} on ${v.servers.join(', ')}`).join('; ')}
          </>
        ) : (
          row.versions[0]?.value
        )}
      </td>
      <td data-l="Runs on" class="fit">
        {serversText(row.servers, servers)}
        {state !== 'started' && <span class="warn"> {state}</span>}
      </td>
      <td data-l="Options set">
        {row.changed.map((option) => (
          <a
            key={option}
            class="option"
            href={href('configuration', { find: `${kind}.${name}.${option}` })}
          >
            <code>{option}</code>
          </a>
        ))}
      </td>
    </tr>
  );
}

export function Plugins() {
  const answer = usePoll<Server[]>('/v1/plugins of all', 15_000, loadServers);
  const rows = useMemo(() => pluginRows(answer.data ?? []), [answer.data]);
  const answering = answer.data?.filter((s) => s.plugins).length ?? 0;
  const mixed = rows.filter((r) => r.versions.length > 1).length;
  const sentence =
    `${many(rows.length, 'plugin')} on ${many(answering, 'server')}` +
    (mixed > 0 ? `, ${mixed} of them in different versions.` : ', no version differences.') +
    oddText(rows.map((r) => r.versions)) +
    lackingText(answer.data ?? []) +
    silent(answer.data ?? []);

  return (
    <>
      <Head title="Plugins" text={answer.data && sentence} />
      <Loaded answer={answer}>
        {(servers) => (
          <table>
            <thead>
              <tr>
                <th>Plugin</th>
                <th>Kind</th>
                <th>Version</th>
                <th>Runs on</th>
                <th>Options set</th>
              </tr>
            </thead>
            <tbody>
              {rows.map((r) => (
                <Row key={`${r.plugin.kind} ${r.plugin.name}`} row={r} servers={servers} />
              ))}
            </tbody>
          </table>
        )}
      </Loaded>
    </>
  );
}
