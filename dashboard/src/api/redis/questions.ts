/* SPDX-License-Identifier: MIT
 *
 * Runs the commands that need other partitions: INFO, and those for scripts and functions. A
 * partition says what it has to know, and this page asks the others, as transport-resp does. */
import { nameOf } from '../../lib/redis/commands.ts';
import {
  answerOf,
  AUDIENCE,
  FRAME,
  frameOf,
  outputOf,
  type Heard,
  type Question,
} from '../../lib/redis/frames.ts';
import { bytesOf, commandOf, repliesOf, type Reply, type Word } from '../../lib/redis/resp.ts';
import { routed } from '../../lib/redis/routing.ts';
import { Problem } from '../http.ts';
import type { Table } from '../types.ts';
import { countOf, pathOf, send, type Verb } from './procedure.ts';
import { databaseOf } from '../../lib/redis/databases.ts';

const ASKING = /^(INFO|CONFIG|SCRIPT|FUNCTION|(EVALSHA|FCALL)(_RO)?)$/;
const ROUNDS_MAX = 8;
const AT_ONCE = 16; // requests
const MINUS = 0x2d; // begins an error reply

interface Place {
  table: Table;
  partition: number;
}

export const asksOthers = (words: Word[]) => ASKING.test(nameOf(words));

const sendTo = async ({ table, partition }: Place, verb: Verb, body: BodyInit) =>
  outputOf(await send(pathOf(table, verb, partition, ''), verb, body));

/* Those of its own database come first. A database with several partitions needs slots. */
function audienceOf(audience: number, asker: Place, databases: Table[]): Place[] {
  const own = asker.table;
  const others = databases.filter((t) => t.name !== own.name && countOf(t) === t.partitions);

  if (audience === AUDIENCE.home || audience === AUDIENCE.first) {
    const number = audience === AUDIENCE.home ? 0 : databaseOf(own);

    return databases
      .filter((t) => databaseOf(t) === number)
      .map((table) => ({ table, partition: 0 }));
  }
  return [own, ...(audience === AUDIENCE.tellOwn ? [] : others)]
    .flatMap((table) =>
      Array.from({ length: countOf(table) }, (_, partition) => ({ table, partition })),
    )
    .filter(({ table, partition }) => table !== own || partition !== asker.partition);
}

/* A partition that fails has nothing to say, unless the command cannot do without it. */
async function hear(place: Place, { audience, command }: Question, verb: Verb): Promise<Heard[]> {
  const isOrder = audience === AUDIENCE.tellAll || audience === AUDIENCE.tellOwn;
  const database = databaseOf(place.table);

  try {
    const { replies } = await sendTo(
      place,
      isOrder ? verb : 'read',
      frameOf(FRAME.pipeline, command),
    );

    return audience === AUDIENCE.any && replies[0] === MINUS ? [] : [{ database, reply: replies }];
  } catch (e) {
    const { status, message } = e as Problem;

    return audience === AUDIENCE.any ||
      audience === AUDIENCE.each ||
      status === 403 ||
      status === 404
      ? []
      : [{ database, reply: bytesOf(`-ERR ${message}\r\n`) }];
  }
}

async function ask(question: Question, places: Place[], verb: Verb): Promise<Uint8Array> {
  const heard: Heard[] = [];

  while (places.length > 0 && !(question.audience === AUDIENCE.any && heard.length > 0)) {
    const some = places.splice(0, AT_ONCE).map((place) => hear(place, question, verb));

    heard.push(...(await Promise.all(some)).flat());
  }
  return answerOf(question, heard);
}

async function run(kind: number, place: Place, words: Word[], verb: Verb, databases: Table[]) {
  const command = new Uint8Array(await commandOf(words).arrayBuffer());
  const asker = { database: databaseOf(place.table), answers: [] as Uint8Array[] };

  for (let round = 0; round < ROUNDS_MAX; round++) {
    const { replies, questions } = await sendTo(place, verb, frameOf(kind, command, asker));

    if (replies.length > 0) {
      return repliesOf(replies)[0] ?? null;
    }
    for (const question of questions) {
      asker.answers.push(
        await ask(question, audienceOf(question.audience, place, databases), verb),
      );
    }
  }
  throw new Problem({ code: 'page', detail: 'The database is busy: try again.' });
}

/* Functions are in database 0, unless the user has libraries of their own in this database. */
export async function executeAsking(
  table: Table,
  words: Word[],
  verb: Verb,
  databases: Table[],
): Promise<Reply> {
  const place = { table, partition: routed(words, countOf(table)).parts[0]!.partition };
  const home = databases.find((t) => databaseOf(t) === 0);

  if (nameOf(words) !== 'FUNCTION') {
    return run(FRAME.pipeline, place, words, verb, databases);
  }
  return run(FRAME.ownLibraries, place, words, verb, databases).catch((problem: Problem) => {
    if (problem.status !== 400) {
      throw problem;
    }
    return home
      ? run(FRAME.pipeline, { table: home, partition: 0 }, words, verb, databases)
      : new Error('ERR functions are kept in database 0, which does not exist yet');
  });
}
