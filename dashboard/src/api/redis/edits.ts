/* SPDX-License-Identifier: MIT
 *
 * Adds, changes and removes the members of collections. A change takes effect only if the member is
 * still as the user saw it; in a queue, an index may soon belong to another element. */
import { parseDuration } from '../../lib/format.ts';
import type { Word } from '../../lib/redis/resp.ts';
import { slotOf } from '../../lib/redis/slots.ts';
import { Problem } from '../http.ts';
import type { ItemName } from '../items.ts';
import { refresh } from '../poll.ts';
import type { Table } from '../types.ts';
import { execute, orThrow, redisKey } from './procedure.ts';

/* ARGV: a command that reads, its argument and the expected reply; then a command that writes, and
 * its two arguments. */
const CHECKED = `if redis.call(ARGV[1], KEYS[1], ARGV[2]) ~= ARGV[3] then return 0 end
redis.call(ARGV[4], KEYS[1], ARGV[5], ARGV[6])`;
const REPLACE = `${CHECKED} return 1`;
/* HSET removes the deadline of a field. */
const REPLACE_FIELD = `local at = redis.pcall('HPEXPIRETIME', KEYS[1], 'FIELDS', 1, ARGV[2])[1] or -1
${CHECKED}
if at > 0 then redis.call('HPEXPIREAT', KEYS[1], at, 'FIELDS', 1, ARGV[2]) end return 1`;
const REMOVE = `${CHECKED} return redis.call('LREM', KEYS[1], 1, ARGV[6])`;
/* ARGV: a command that reads a member, its name and the expected reply; then one that removes it. */
const REMOVE_NAMED = `if redis.call(ARGV[1], KEYS[1], ARGV[2]) ~= ARGV[3] then return 0 end
return redis.call(ARGV[4], KEYS[1], ARGV[2])`;
/* ARGV: a command that adds a member, and its arguments after the key. */
const CREATE = `if redis.call('EXISTS', KEYS[1]) == 1 then return 0 end
redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2)) return 1`;

/* `member` is Row.raw, or for `add` what was typed into `fields`. A reply of 0 is a conflict. */
type Command = (key: Word, member: Word[]) => Word[];

export interface Editor {
  fields: string[]; // the labels of a new member
  add: Command;
  remove: Command;
  change?: { label: string; at: number; to: (value: Word) => Command }; // at: in Row.raw
}

const plain =
  (name: string, ...options: string[]) =>
  (from: number, to?: number): Command =>
  (key, member) => [name, key, ...options, ...member.slice(from, to)];

const replace =
  (read: string, write: string, script = REPLACE) =>
  (value: Word): Command =>
  (key, [name, old]) => ['EVAL', script, '1', key, read, name!, old!, write, name!, value];

/* By the name of the kind. */
export const EDITORS: Record<string, Editor> = {
  hash: {
    fields: ['Field', 'Value'],
    add: plain('HSETNX')(0),
    remove: (key, [name, old]) => ['EVAL', REMOVE_NAMED, '1', key, 'HGET', name!, old!, 'HDEL'],
    change: { label: 'Value', at: 1, to: replace('HGET', 'HSET', REPLACE_FIELD) },
  },
  list: {
    fields: ['Element'],
    add: plain('RPUSH')(0),
    remove: (key, member) =>
      replace('LINDEX', 'LSET', REMOVE)(`removed ${Math.random()}`)(key, member),
    change: { label: 'Element', at: 1, to: replace('LINDEX', 'LSET') },
  },
  set: { fields: ['Member'], add: plain('SADD')(0), remove: plain('SREM')(0) },
  'sorted set': {
    fields: ['Score', 'Member'],
    add: plain('ZADD', 'NX')(0),
    remove: (key, [old, name]) => ['EVAL', REMOVE_NAMED, '1', key, 'ZSCORE', name!, old!, 'ZREM'],
    change: {
      label: 'Score',
      at: 0,
      to:
        (score) =>
        (key, [old, name]) => [
          'EVAL',
          REPLACE,
          '1',
          key,
          'ZSCORE',
          name!,
          old!,
          'ZADD',
          score,
          name!,
        ],
    },
  },
  stream: { fields: ['Field', 'Value'], add: plain('XADD', '*')(0), remove: plain('XDEL')(0, 1) },
};

/* Like `add`, but only if the key does not exist. */
export const creating =
  (add: Command): Command =>
  (key, member) => {
    const [name, , ...rest] = add(key, member);

    return ['EVAL', CREATE, '1', key, name!, ...rest];
  };

export async function edit(
  table: Table,
  name: ItemName,
  command: Command,
  member: Word[],
  conflict: string,
): Promise<void> {
  const words = command(redisKey(name), member);

  if (orThrow(await execute(table, words, 'run', name.partitionKey)) === 0n) {
    refresh(`/v1/tables/${table.name}/`); // shows what has changed
    throw new Problem({ status: 409, code: 'conflict', detail: conflict });
  }
}

const refusal = (detail: string) => new Problem({ status: 400, code: 'page', detail });

/* Never replaces another key. */
export async function rename(table: Table, name: ItemName, to: Uint8Array): Promise<void> {
  if (table.slots === 'on' && slotOf(to) !== slotOf(redisKey(name))) {
    throw refusal('in a database with slots, the new name needs the same {tag} as the old one');
  }
  await edit(table, name, plain('RENAMENX')(0), [to], 'a key with this name already exists');
}

/* An empty text removes the expiry. */
export async function expire(table: Table, name: ItemName, text: string): Promise<void> {
  const ms = parseDuration(text);

  if (text === '' || text === 'never') {
    orThrow(await execute(table, ['PERSIST', redisKey(name)], 'run', name.partitionKey));
  } else if (ms) {
    await edit(table, name, plain('PEXPIRE')(0), [String(ms)], 'the key no longer exists');
  } else {
    throw refusal('expected a number above 0 and a unit, such as 90s, 30m, 12h or 7d');
  }
}
