/* SPDX-License-Identifier: MIT
 *
 * Sends commands of Redis through the procedure, to the partitions of their keys. */
import { call, Problem } from '../http.ts';
import { itemBytes, keyBytes, type ItemName } from '../items.ts';
import { percent } from '../../lib/items/keys.ts';
import { isDatabase } from '../../lib/redis/databases.ts';
import { commandOf, repliesOf, type Reply, type Word } from '../../lib/redis/resp.ts';
import { routed } from '../../lib/redis/routing.ts';
import { partitionOf } from '../../lib/redis/slots.ts';
import { callOnce } from '../patience.ts';
import { usePoll } from '../poll.ts';
import type { Item, Table } from '../types.ts';

export type Verb = 'read' | 'run';

const LONG_PREFIX = '%FF%01%01';
const KEY_SIZE_MAX = 1024;

/* For the name of a poll, which must not outlast the number of partitions that it has learnt. */
export const idOf = (table: Table): string => `${table.name}/${table.partitions}`;

/* A very long key is stored under a digest, by which no command finds it. */
export const isDigest = (name: ItemName) => name.key.startsWith(LONG_PREFIX);

/* That key, percent-encoded, with which the value begins after its length; '' for other items. */
export function longKeyOf(item: Item): string {
  const value = itemBytes(item);
  const at = value.findIndex((byte) => byte < 128) + 1;
  const length = value.subarray(0, at).reduceRight((sum, byte) => sum * 128 + (byte & 127), 0);

  return length > KEY_SIZE_MAX ? percent(value.subarray(at, at + length)) : '';
}

/* A key of Redis that is empty or begins with the byte FF is stored after FF 01. */
export const nameOfKey = (key: Uint8Array): string =>
  (key.length === 0 || key[0] === 0xff ? '%FF%01' : '') + percent(key);

export const redisKey = (name: ItemName): Uint8Array =>
  keyBytes(name).subarray(name.key.startsWith('%FF%01') ? 2 : 0);

/* A word of a command, which also needs no further escapes within single quotes of a shell. */
export const quoted = (bytes: Uint8Array) =>
  `"${percent(bytes).replaceAll('%3A', ':').replaceAll('%', '\\x')}"`;

/* KEY in the command stands for the key. */
export const lineOf = (command: string, name: ItemName) =>
  command.replace('KEY', quoted(redisKey(name)));

export const countOf = (table: Table) => (table.slots === 'on' ? table.partitions : 1);

export function pathOf(table: Table, verb: Verb, partition: number, partitionKey: string): string {
  const path = `/v1/tables/${table.name}/procedures/redis/${verb}`;

  if (partitionKey) {
    return `${path}?partition_key=${partitionKey}`;
  }
  return countOf(table) > 1 ? `${path}?partition=${partition}&of=${countOf(table)}` : path;
}

export const readPath = (table: Table, name: ItemName): string =>
  pathOf(table, 'read', partitionOf(redisKey(name), countOf(table)), name.partitionKey);

/* Calls the procedure, and returns its output. */
export async function send(
  path: string,
  verb: Verb,
  body: BodyInit,
): Promise<Uint8Array<ArrayBuffer>> {
  const answer = await (verb === 'run' ? callOnce : call)('POST', path, { body });

  return new Uint8Array(await answer.arrayBuffer());
}

const post = async (path: string, verb: Verb, body: BodyInit) =>
  repliesOf(await send(path, verb, body));

/* The pages use scripts of their own, whose digests and lines mean nothing to the user. */
const plainText = ({ message }: Error) =>
  message.replace(/ script: \w+, on @user_script:\d+\.$/, '').replace(/^(ERR|WRONGTYPE) /, '');

export function orThrow(reply: Reply): Reply {
  if (reply instanceof Error) {
    throw new Problem({ status: 409, code: 'redis', detail: plainText(reply) });
  }
  return reply;
}

/* Runs commands for each key, with one request for each partition. Returns the replies by key. */
export async function readEach(
  table: Table,
  names: ItemName[],
  commands: (index: number) => string[],
): Promise<Reply[][]> {
  const asked = names.map((name, i) => ({
    path: readPath(table, name),
    lines: commands(i).map((command) => lineOf(command, name)),
    replies: [] as Reply[],
  }));

  await Promise.all(
    [...new Set(asked.map((a) => a.path))].map(async (path) => {
      const group = asked.filter((a) => a.path === path);
      const replies = await post(path, 'read', group.flatMap((a) => a.lines).join('\n'));

      group.forEach((a) => (a.replies = replies.splice(0, a.lines.length).map(orThrow)));
    }),
  );
  return asked.map((a) => a.replies);
}

/* Runs any command. An error of Redis is returned like another reply. */
export async function execute(
  table: Table,
  words: Word[],
  verb: Verb,
  partitionKey = '',
): Promise<Reply> {
  const { parts, join } = routed(words, countOf(table));
  const answers = await Promise.all(
    parts.map((p) =>
      post(pathOf(table, verb, p.partition, partitionKey), verb, commandOf(p.words)),
    ),
  );
  const replies = answers.map(([reply]) => reply ?? null);

  return replies.find((reply) => reply instanceof Error) ?? join(replies);
}

/* The number of keys of a database of Redis, whose items also include parts and scripts. It is
 * undefined for other tables, and where the servers lack the procedure. */
export function useKeyCount(table: Table | undefined): number | undefined {
  const load = async () => Number(orThrow(await execute(table!, ['DBSIZE'], 'read')));

  return usePoll(table && isDatabase(table) ? `keys of ${idOf(table)}` : null, 5000, load).data;
}
