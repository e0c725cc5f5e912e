/* SPDX-License-Identifier: MIT
 *
 * Redis commands, typed by the user and run with the user's role. Each one is a request of its own,
 * so there are no transactions or subscriptions, and nothing blocks. */
import { signal } from '@preact/signals';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { session, type Problem } from '../api/http.ts';
import { patiently } from '../api/patience.ts';
import { usePoll } from '../api/poll.ts';
import { execute } from '../api/redis/procedure.ts';
import { isDatabase } from '../lib/redis/databases.ts';
import { asksOthers, executeAsking } from '../api/redis/questions.ts';
import { executeInSteps, hasSteps } from '../api/redis/steps.ts';
import type { Table } from '../api/types.ts';
import { Confirm } from '../components/Confirm.tsx';
import { Head } from '../components/Head.tsx';
import { Prompt } from '../components/redis/Prompt.tsx';
import { Empty, Loaded } from '../components/State.tsx';
import { TableChoice } from '../components/tables/TableChoice.tsx';
import { may } from '../lib/access.ts';
import { nameOf, wipes } from '../lib/redis/commands.ts';
import { printed } from '../lib/redis/line.ts';
import { textOf, type Reply } from '../lib/redis/resp.ts';
import { NOT_RUN, stepsOf, type Step } from '../lib/redis/steps.ts';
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

async function replyTo(
  { words, table, selects, refusal }: Step,
  databases: Table[],
): Promise<Reply> {
  if (refusal) {
    return new Error(refusal);
  }
  if (selects) {
    go(href('console', { table: selects }));
    return 'OK';
  }
  const database = databases.find((t) => t.name === table)!;
  const verb = may('writer', table) ? 'run' : 'read';
  const attempt = () =>
    asksOthers(words)
      ? executeAsking(database, words, verb, databases)
      : execute(database, words, verb);
  const reply = await (hasSteps(words)
    ? executeInSteps(database, words, verb)
    : verb === 'read'
      ? patiently(attempt)
      : attempt());

  return nameOf(words) === 'INFO' && reply instanceof Uint8Array ? textOf(reply) : reply;
}

const failure = ({ message, outcome }: Problem) =>
  new Error(outcome === 'unknown' ? `${message} The command may have taken effect.` : message);

/* Lines that were entered together. As in redis-cli, an error reply does not stop the later ones. */
interface Entry {
  steps: Step[]; // that are not queued yet
  databases: Table[];
  hasFailed: boolean; // a request has; then no further one is sent
}

function run(step: Step, entry: Entry): void {
  const { table, line } = step;
  const id = ++count;
  const user = session.value?.name;

  exchanges.value = [...exchanges.value.slice(-KEPT_MAX), { id, user, table, line }];
  last = last.then(async () => {
    const reply = entry.hasFailed
      ? new Error(NOT_RUN)
      : await replyTo(step, entry.databases).catch((problem: Problem) => {
          entry.hasFailed = true;
          return failure(problem);
        });

    exchanges.value = exchanges.value.map((e) =>
      e.id === id ? { ...e, output: printed(reply), failed: reply instanceof Error } : e,
    );
  });
}

const wiped = (step: Step) =>
  may('writer', step.table) && !step.refusal ? wipes(step.words) : null;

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
  const [waiting, setWaiting] = useState<{ entry: Entry; asked: Step } | null>(null);

  /* Queues the steps up to one that has to be confirmed. */
  function proceed(entry: Entry): void {
    let step: Step | undefined;

    while ((step = entry.steps.shift()) && !wiped(step)) {
      run(step, entry);
    }
    setWaiting(step ? { entry, asked: step } : null);
  }

  function cancel(entry: Entry): void {
    entry.steps = entry.steps.map((step) => ({ ...step, refusal: NOT_RUN }));
    proceed(entry);
  }

  function enter(lines: string[]): void {
    const names = databases.map((t) => t.name);

    proceed({ steps: stepsOf(lines, table.name, names), databases, hasFailed: false });
  }

  return (
    <div class="terminal">
      <Transcript />
      {waiting ? (
        <Confirm
          key={waiting.asked}
          name={waiting.asked.table}
          act="Run the command"
          keep="Cancel"
          onKeep={() => cancel(waiting.entry)}
          onAct={async () => {
            run(waiting.asked, waiting.entry);
            proceed(waiting.entry);
          }}
        >
          <b>
            Delete all {wiped(waiting.asked)} in{' '}
            {wiped(waiting.asked)?.endsWith('keys') ? waiting.asked.table : 'all your databases'}?
          </b>{' '}
          <code>{waiting.asked.line}</code> cannot be undone.
        </Confirm>
      ) : (
        <Prompt key={table.name} table={table.name} onEnter={enter} />
      )}
    </div>
  );
}

export function Console() {
  const answer = usePoll<{ tables: Table[] }>('/v1/tables');
  const databases = answer.data?.tables.filter((t) => isDatabase(t)) ?? [];
  const wanted = text(route.value, 'table');
  const table = wanted ? databases.find((t) => t.name === wanted) : databases[0];

  return (
    <>
      <Head
        title="Redis console"
        text={
          table &&
          `Your role, ${session.value?.role}, can ${may('writer', table.name) ? 'read and write' : 'only read'}.`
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
              <Terminal table={table} databases={databases} />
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
