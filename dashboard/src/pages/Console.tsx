/* SPDX-License-Identifier: MIT
 *
 * Redis commands, typed by the user and run with the user's role. Each one is a request of its own,
 * so there are no transactions or subscriptions, and nothing blocks. */
import { signal } from '@preact/signals';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { session, type Problem } from '../api/http.ts';
import { usePoll } from '../api/poll.ts';
import { execute, isDatabase } from '../api/redis/procedure.ts';
import type { Table } from '../api/types.ts';
import { Confirm } from '../components/Confirm.tsx';
import { Head } from '../components/Head.tsx';
import { Prompt } from '../components/redis/Prompt.tsx';
import { Empty, Loaded } from '../components/State.tsx';
import { TableChoice } from '../components/tables/TableChoice.tsx';
import { may } from '../lib/access.ts';
import { nameOf, wipes } from '../lib/redis/commands.ts';
import { printed, wordsOf } from '../lib/redis/line.ts';
import { textOf, type Reply } from '../lib/redis/resp.ts';
import { go, href, route, text } from '../lib/route.ts';

const KEPT_MAX = 100;

interface Exchange {
  id: number;
  user: string | undefined;
  table: string;
  line: string;
  output?: string; // absent while the command runs
  failed?: boolean;
}

const exchanges = signal<Exchange[]>([]); // survive a visit to another page
let count = 0;
let last: Promise<unknown> = Promise.resolve(); // commands run in the order in which they were typed

async function replyTo(line: string, table: Table, databases: Table[]): Promise<Reply> {
  const words = wordsOf(line);

  if (!words) {
    return new Error('A quote is not closed, or not followed by a space.');
  }
  if (nameOf(words) === 'FLUSHALL') {
    return new Error('The console empties one database at a time: use FLUSHDB.');
  }
  if (nameOf(words) === 'SELECT') {
    const name = `redis-${textOf(words[1])}`;

    if (!databases.some((t) => t.name === name)) {
      return new Error(`There is no table ${name}. A Redis client creates it on first use.`);
    }
    go(href('console', { table: name }));
    return 'OK';
  }
  const reply = await execute(table, words, may('writer') ? 'run' : 'read');

  return nameOf(words) === 'INFO' && reply instanceof Uint8Array ? textOf(reply) : reply;
}

const failure = ({ message, outcome }: Problem) =>
  new Error(outcome === 'unknown' ? `${message} The command may have taken effect.` : message);

function run(line: string, table: Table, databases: Table[]): void {
  const id = ++count;
  const user = session.value?.name;

  exchanges.value = [...exchanges.value.slice(-KEPT_MAX), { id, user, table: table.name, line }];
  last = last.then(async () => {
    const reply = await replyTo(line, table, databases).catch(failure);

    exchanges.value = exchanges.value.map((e) =>
      e.id === id ? { ...e, output: printed(reply), failed: reply instanceof Error } : e,
    );
  });
}

function Transcript() {
  const box = useRef<HTMLDivElement>(null);
  const own = exchanges.value.filter((e) => e.user === session.value?.name);

  useLayoutEffect(() => box.current?.scrollTo(0, box.current.scrollHeight), [exchanges.value]);
  return (
    <div ref={box} class="transcript" role="log" aria-label="Commands and replies" tabIndex={0}>
      {own.length === 0 && (
        <p class="faint">
          Type a command, such as SCAN 0. Tab completes commands and keys, and ↑ brings back earlier
          commands. Transactions and pub/sub need a Redis client.
        </p>
      )}
      {own.map((e) => (
        <div key={e.id}>
          <p>
            <span class="faint">{e.table}&gt;</span> <b>{e.line}</b>
          </p>
          <pre class={e.failed ? 'bad' : ''}>{e.output ?? '…'}</pre>
        </div>
      ))}
    </div>
  );
}

function Terminal({ table, databases }: { table: Table; databases: Table[] }) {
  const [asked, setAsked] = useState(''); // a command that waits for confirmation
  const wiped = (line: string) => may('writer') && wipes(wordsOf(line) ?? []);

  return (
    <div class="terminal">
      <Transcript />
      {asked ? (
        <Confirm
          name={table.name}
          act="Run the command"
          keep="Cancel"
          onKeep={() => setAsked('')}
          onAct={async () => {
            run(asked, table, databases);
            setAsked('');
          }}
        >
          <b>
            Delete all {wiped(asked)} in {table.name}?
          </b>{' '}
          <code>{asked}</code> cannot be undone.
        </Confirm>
      ) : (
        <Prompt
          table={table.name}
          onEnter={(line) => (wiped(line) ? setAsked(line) : run(line, table, databases))}
        />
      )}
    </div>
  );
}

export function Console() {
  const answer = usePoll<{ tables: Table[] }>('/v1/tables');
  const databases = answer.data?.tables.filter((t) => isDatabase(t.name)) ?? [];
  const wanted = text(route.value, 'table');
  const table = wanted ? databases.find((t) => t.name === wanted) : databases[0];

  return (
    <>
      <Head
        title="Redis console"
        text={
          table &&
          `Your role, ${session.value?.role}, can ${may('writer') ? 'read and write' : 'only read'}.`
        }
      >
        {table && (
          <a class="btn" href={href('items', { table: table.name, view: 'tree' })}>
            Browse keys
          </a>
        )}
      </Head>
      <Loaded answer={answer}>
        {() =>
          table ? (
            <>
              <div class="query" hidden={databases.length === 1}>
                <TableChoice
                  tables={databases}
                  value={table.name}
                  onChange={(name) => go(href('console', { table: name }))}
                />
              </div>
              <Terminal key={table.name} table={table} databases={databases} />
            </>
          ) : (
            <Empty title={wanted ? `There is no database ${wanted}` : 'No Redis database yet'}>
              Turn on the Redis protocol. Database 0 becomes the table <code>redis-0</code> when a
              client first uses it.
            </Empty>
          )
        }
      </Loaded>
    </>
  );
}
