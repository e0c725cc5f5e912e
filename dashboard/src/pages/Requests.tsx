/* SPDX-License-Identifier: MIT
 *
 * The slow requests and the most requested keys, over all servers that store items. */
import { useMemo } from 'preact/hooks';
import { callJson, session, type Problem } from '../api/http.ts';
import { usePoll } from '../api/poll.ts';
import { useMap } from '../api/servers.ts';
import { Head } from '../components/Head.tsx';
import { Icon } from '../components/Icon.tsx';
import { Empty, Loaded } from '../components/State.tsx';
import { now } from '../lib/connection.ts';
import { latency, listed, moment } from '../lib/format.ts';
import { nameOf, readable, unpercent } from '../lib/items/keys.ts';
import { HOT, hottest, isEnough, isOwn, type Sampled, type Told } from '../lib/requests.ts';
import { hrefRaw } from '../lib/route.ts';

const SLOW_SHOWN = 30;

async function load(ids: string[]): Promise<Map<string, Told>> {
  const told = await Promise.all(
    ids.map(async (id) => {
      const answer = await callJson<Told>('GET', `/v1/nodes/${id}/requests`).catch(
        (problem: Problem) => {
          if (problem.status === 403) {
            throw problem; // the server does respond
          }
          return null;
        },
      );

      return answer && ([id, answer] as const);
    }),
  );

  return new Map(told.filter((t) => t !== null));
}

function Key({ of }: { of: Sampled }) {
  const key =
    of.key === undefined && of.key_base64 === undefined ? '' : nameOf(of.key, of.key_base64);

  return (
    <a
      class="mono"
      href={hrefRaw('items', { table: of.table, [of.key_hash ? 'prefix' : 'key']: key })}
    >
      {of.table}
      {key && `/${readable(unpercent(key))}`}
      {of.key_hash && '…'}
    </a>
  );
}

function Slow({ servers }: { servers: Map<string, Told> }) {
  const list = [...servers]
    .flatMap(([server, t]) => t.slow.map((s) => ({ server, ...s })))
    .filter((s) => !isOwn(s, session.value?.guest ? undefined : session.value?.name))
    .sort((a, b) => b.ms - a.ms)
    .slice(0, SLOW_SHOWN);
  const named = list.some((s) => s.caller);

  if (list.length === 0) {
    return <Empty title="No request took longer than a millisecond" />;
  }
  return (
    <table>
      <thead>
        <tr>
          <th>Slowest requests</th>
          <th class="num">Took</th>
          <th>Method</th>
          {named && <th>Token or user</th>}
          <th>Server</th>
          <th>At</th>
        </tr>
      </thead>
      <tbody>
        {list.map((s, i) => (
          <tr key={i}>
            <td>{s.table ? <Key of={s} /> : 'no table'}</td>
            <td class="num" data-l="Took">
              {latency(s.ms)}
            </td>
            <td data-l="Method">
              {s.status >= 500 && <Icon name="bad" label="Failed:" />} {s.method}
              {s.status >= 400 && `, ${s.status}`}
            </td>
            {named && <td data-l="Token or user">{s.caller}</td>}
            <td data-l="Server">{s.server}</td>
            <td data-l="At">{moment(s.at, now.value)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function Hot({ servers }: { servers: Map<string, Told> }) {
  const list = useMemo(() => hottest([...servers.values()]), [servers]);

  if (list.length === 0) {
    return (
      <p class="quiet">
        {isEnough([...servers.values()])
          ? `No key gets more than ${HOT * 100} % of the operations.`
          : 'There have been too few requests to tell whether a key is hot.'}
      </p>
    );
  }
  return (
    <table>
      <thead>
        <tr>
          <th>Hottest keys</th>
          <th class="num">Share of operations</th>
        </tr>
      </thead>
      <tbody>
        {list.map((h) => (
          <tr key={`${h.of.table} ${h.of.key ?? h.of.key_base64} ${h.of.key_hash}`}>
            <td>
              <Key of={h.of} />
            </td>
            <td class="num" data-l="Share of operations">
              {(h.share * 100).toFixed(h.share < 0.1 ? 1 : 0)} %
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

export function Requests() {
  const { data: map, error } = useMap();
  const ids = (map?.nodes ?? [])
    .filter((n) => n.state === 'active' || n.state === 'draining')
    .map((n) => n.id);
  const answer = usePoll<Map<string, Told>>(
    ids.length > 0 ? `requests ${ids.join(' ')}` : null,
    5000,
    () => load(ids),
  );
  const silent = (map?.nodes ?? [])
    .filter((n) => n.state !== 'removed' && !answer.data?.has(n.id))
    .map((n) => n.id);

  return (
    <>
      <Head
        title="Slow requests"
        text="The slowest requests of the last 15 to 30 minutes. Hot keys are estimated from samples, in which each operation of a batch or a transaction counts."
      />
      {map && (ids.length === 0 || answer.data?.size === 0) ? (
        <Empty
          title="No storage server is responding"
          act={
            <a class="btn" href="#storage">
              Show storage servers
            </a>
          }
        >
          Storage servers record their slow requests. They appear here once a server responds.
        </Empty>
      ) : (
        <Loaded answer={map ? answer : { ...answer, error }}>
          {(servers) => (
            <>
              {silent.length > 0 && (
                <p class="harm">
                  <Icon name="warn" label="Warning:" /> There is no response from {listed(silent)},
                  so some requests are missing here.
                </p>
              )}
              <div class="requests">
                <Slow servers={servers} />
                <Hot servers={servers} />
              </div>
            </>
          )}
        </Loaded>
      )}
    </>
  );
}
