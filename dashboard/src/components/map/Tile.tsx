/* SPDX-License-Identifier: MIT
 *
 * One server on the map. */
import type { Change } from '../../api/plans.ts';
import {
  otherBytes,
  type Layout,
  type Portion,
  type Server,
  type Storage,
} from '../../lib/cluster/layout.ts';
import { bytes, count, many } from '../../lib/format.ts';
import { href } from '../../lib/route.ts';
import { Health, Icon } from '../Icon.tsx';

export interface Look {
  tables: Layout['tables'];
  scale: number; // bytes of a full bar, for servers without a limit
  pointed: number | undefined; // the table that stands out
  first: string; // the server at which the Tab key stops
  dense: boolean; // there are so many servers that details are only in the tooltip
}

const signed = (n: number, text: string) => `${n < 0 ? '−' : '+'}${text}`;

const memoryText = (s: Storage) =>
  s.isMeasured
    ? `${bytes(s.bytes)}${s.limit ? ` of ${bytes(s.limit)}` : ', no limit'}`
    : 'memory unknown';
const heldText = (s: Storage) => `${many(s.leaders, 'leader')}, ${many(s.replicas, 'replica')}`;

const movesText = ({ arriving, leaving }: Storage) =>
  [arriving && `${count(arriving)} arriving`, leaving && `${count(leaving)} leaving`]
    .filter(Boolean)
    .join(', ');

const splitText = (p: Portion) => `Split of ${p.table}: ${many(p.replicas, 'replica')} arriving`;

/* The most important part first. */
const changeTexts = (c: Change): string[] => [
  ...(c.replicas ? [signed(c.replicas, many(Math.abs(c.replicas), 'replica'))] : []),
  ...(c.leaders ? [signed(c.leaders, many(Math.abs(c.leaders), 'leader'))] : []),
  ...(c.bytes ? [signed(c.bytes, bytes(Math.abs(c.bytes)))] : []),
];

function Memory({ s, look, change }: { s: Storage; look: Look; change: number }) {
  const share = (n: number) =>
    `${Math.max(0, Math.min(100, (n / (s.limit || look.scale)) * 100))}%`;
  const tone = (i: number) => (look.pointed === undefined || look.pointed === i ? '' : 'faded');

  return (
    <div class={`fill-bar ${s.limit ? '' : 'unlimited'}`}>
      {s.tables.map((n, i) => (
        <i key={i} class={tone(i)} data-colour={i} style={{ width: share(n) }} />
      ))}
      <i class={tone(-1)} data-colour="other" style={{ width: share(otherBytes(s)) }} />
      {change !== 0 && (
        <b
          class={change > 0 ? 'gain' : 'loss'}
          style={{ left: share(s.bytes + Math.min(0, change)), width: share(Math.abs(change)) }}
        />
      )}
    </div>
  );
}

function SplitProgress({ split }: { split: Portion }) {
  const percent = Math.round(split.progress * 100);

  return (
    <div class="progress" role="progressbar" aria-label="Split" aria-valuenow={percent}>
      <i style={{ width: `${percent}%` }} />
    </div>
  );
}

function tooltip({ id, standing, vote, down }: Server, s: Storage, look: Look, more: string[]) {
  const tables = look.tables.flatMap((t, i) =>
    s.tables[i] ? [`${t.name}: ${bytes(s.tables[i])}`] : [],
  );

  return [`${id}: ${standing.text}`, vote, heldText(s), ...more, !down && memoryText(s), ...tables]
    .filter(Boolean)
    .join('\n');
}

/* The one line for which a small tile has room. */
function Brief({ server, s, planned }: { server: Server; s: Storage; planned?: string }) {
  if (server.standing.severity !== 'info') {
    return <strong>{server.standing.text}</strong>;
  }
  const news = planned || movesText(s) || (s.split && `split: +${count(s.split.replicas)}`);

  return <small class={news ? 'news' : ''}>{news || many(s.leaders, 'leader')}</small>;
}

interface Props {
  server: Server;
  look: Look;
  change?: Change;
}

export function Tile({ server, look, change }: Props) {
  const { id, standing, vote, storage: s } = server;
  const troubled = standing.severity !== 'info';
  const planned = change ? changeTexts(change) : [];
  const common = {
    'data-health': standing.severity,
    'data-tile': id,
    tabIndex: id === look.first ? 0 : -1,
  };
  const name = (
    <>
      <Health severity={standing.severity} label={troubled ? undefined : 'Active:'} />
      <b>
        <bdi>{id}</bdi>
      </b>
    </>
  );

  if (!s) {
    return (
      <a class="tile member" href="#metadata" {...common}>
        <span class="tile-name">
          {name}
          <small>{troubled ? `${vote}, ${standing.text.toLowerCase()}` : vote}</small>
        </span>
      </a>
    );
  }
  return (
    <a
      class="tile"
      href={href('storage', { server: id })}
      {...common}
      title={tooltip(server, s, look, [
        movesText(s),
        s.split ? splitText(s.split) : '',
        planned.join(', '),
      ])}
    >
      <span class="tile-name">
        {name}
        {vote && (look.dense ? <Icon name="vote" label={vote} /> : <small>{vote}</small>)}
      </span>
      {s.isMeasured && <Memory s={s} look={look} change={change?.bytes ?? 0} />}
      {look.dense ? (
        <Brief server={server} s={s} planned={planned[0]} />
      ) : (
        <>
          <small class="tile-facts">
            {troubled && <strong>{standing.text}</strong>}
            {!server.down && <span>{memoryText(s)}</span>}
            <span>{heldText(s)}</span>
          </small>
          {movesText(s) && <small class="news">Replicas: {movesText(s)}</small>}
          {planned.length > 0 && <small class="news">{planned.join(', ')}</small>}
          {s.split && <small class="news">{splitText(s.split)}</small>}
        </>
      )}
      {s.split && !server.down && <SplitProgress split={s.split} />}
    </a>
  );
}
