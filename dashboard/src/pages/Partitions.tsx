/* SPDX-License-Identifier: MIT
 *
 * Which replicas are behind, and which servers have too many partitions. Partitions
 * with problems come first, expanded; the others are collapsed. */
import { useSignal } from '@preact/signals';
import { useCallback, useMemo } from 'preact/hooks';
import { callJson } from '../api/http.ts';
import { useMap } from '../api/servers.ts';
import type { Node } from '../api/types.ts';
import { Act } from '../components/Act.tsx';
import { Balance } from '../components/cluster/Balance.tsx';
import { Find } from '../components/Find.tsx';
import { Head } from '../components/Head.tsx';
import { LanesHead, PartitionRow } from '../components/cluster/Lane.tsx';
import { LongList } from '../components/LongList.tsx';
import { Segments } from '../components/Segments.tsx';
import { Empty, Loaded } from '../components/State.tsx';
import { may } from '../lib/access.ts';
import {
  isUnderReplicated,
  loadsOf,
  partitionsOf,
  partitionsText,
  secondChoices,
  type Partition,
} from '../lib/cluster/map.ts';
import { count, firstOf, many } from '../lib/format.ts';
import { go, href, route, text } from '../lib/route.ts';

const ROW_HEIGHT = 33;
const OPEN_MAX = 10; // if more partitions have problems, all stay collapsed

type Show = 'all' | 'behind' | 'refusing' | 'offline';

const FILTERS: Record<Show, (p: Partition) => boolean> = {
  all: () => true,
  behind: isUnderReplicated,
  refusing: (p) => p.severity === 'bad',
  offline: (p) => p.leader === null,
};

/* Partitions that are not led by their preferred server. */
function Preferred({ list, nodes }: { list: Partition[]; nodes: Node[] }) {
  const { second, ready } = secondChoices(list, nodes);
  const tables = new Set(ready.map((p) => p.table).filter((table) => may('operator', table)));
  const preferred = [...new Set(second.map((p) => p.preferred))].sort();

  if (second.length === 0) {
    return list.some((p) => p.leader === null) ? null : (
      <p class="quiet">
        Every partition is led by its preferred server, the first of its replicas
        {list.some((p) => p.preferred !== p.replicas[0]) && ' in the zone of the leaders'}.
      </p>
    );
  }
  return (
    <div>
      <p>
        {many(second.length, 'partition')} {second.length === 1 ? 'is' : 'are'} not led by the
        preferred {preferred.length === 1 ? 'server' : 'servers'} ({firstOf(preferred, 3, 'server')}
        ).
        {ready.length === 0 &&
          ` This changes once ${preferred.length === 1 ? 'this server is' : 'these servers are'} active and in sync.`}
      </p>
      {tables.size > 0 && (
        <Act
          onAct={async () => {
            for (const table of tables) {
              await callJson('POST', `/v1/tables/${table}/elect-preferred`);
            }
          }}
        >
          Elect preferred leaders
        </Act>
      )}
    </div>
  );
}

function List({ all }: { all: Partition[] }) {
  const opened = useSignal<Record<string, boolean>>({});
  const toggle = useCallback((name: string, open: boolean) => {
    opened.value = { ...opened.value, [name]: open };
  }, []);
  const find = text(route.value, 'find');
  const show = (text(route.value, 'show') || 'all') as Show;
  const named = all.filter(
    (p) =>
      p.name === find ||
      (p.name + '/').startsWith(find) ||
      (!find.includes('/') && p.name.includes(find)),
  );
  const list = named.filter(FILTERS[show] ?? FILTERS.all);
  const few = list.filter((p) => p.severity !== 'info').length <= OPEN_MAX;
  const label = (name: string, key: Show): [Show, string] => [
    key,
    `${name} ${count(named.filter(FILTERS[key]).length)}`,
  ];
  const address = (change: Record<string, string>) => href('partitions', { find, show, ...change });
  const nameLength = list.reduce((n, p) => Math.max(n, p.name.length), 0);
  const every = find === '' ? 'Every partition' : 'Every matching partition';

  return (
    <section style={{ '--name': `${nameLength}ch` }}>
      <div class="query lanes-query">
        <Segments
          label="Show"
          name="show"
          value={show}
          options={[
            label('All', 'all'),
            label('Under-replicated', 'behind'),
            label('Refusing writes', 'refusing'),
            label('No leader', 'offline'),
          ]}
          onChange={(v) => go(address({ show: v }), true)}
        />
        <Find what="partition" />
        <p class="legend">
          <span>
            <u />
            high watermark: all in-sync replicas have the records to its left
          </span>
        </p>
      </div>
      <LanesHead />
      {list.length === 0 && (
        <Empty
          title={
            named.length === 0
              ? `No partition is called ${find}`
              : show === 'offline'
                ? `${every} has a leader`
                : show === 'refusing'
                  ? `${every} accepts writes`
                  : `${every} has all its replicas in sync`
          }
        />
      )}
      <LongList
        items={list}
        rowHeight={ROW_HEIGHT}
        row={(p) => {
          const open = opened.value[p.name] ?? ((few && p.severity !== 'info') || p.name === find);

          return <PartitionRow key={p.name} partition={p} open={open} onToggle={toggle} />;
        }}
      />
    </section>
  );
}

export function Partitions() {
  const answer = useMap();
  const list = useMemo(() => (answer.data ? partitionsOf(answer.data) : []), [answer.data]);
  const loads = useMemo(() => loadsOf(list), [list]);

  return (
    <>
      <Head title="Partitions and replicas" text={list.length > 0 && partitionsText(list)} />
      <Loaded answer={answer}>
        {(map) =>
          list.length === 0 ? (
            <Empty
              title="No partitions yet"
              act={
                <a class="btn" href={href('tables', { new: may('operator') ? 'table' : '' })}>
                  Show tables
                </a>
              }
            >
              Partitions are created together with a table.
            </Empty>
          ) : (
            <>
              <div
                class="balance"
                style={{ '--name': `${Math.max(...map.nodes.map((n) => n.id.length))}ch` }}
              >
                <Balance
                  nodes={map.nodes
                    .filter((n) => n.state !== 'removed')
                    .map((n) => n.id)
                    .sort()}
                  loads={loads}
                />
                <Preferred list={list} nodes={map.nodes} />
              </div>
              <List all={list} />
            </>
          )
        }
      </Loaded>
    </>
  );
}
