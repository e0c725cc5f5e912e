/* SPDX-License-Identifier: MIT
 *
 * Runs the search commands, which have no key and work on all partitions in steps: the first
 * partition makes a plan, each partition is scanned slice by slice, and the first one merges the
 * partial results. That may lead to a further round, as for scores. FRAME_STEP in
 * sdk/internal/redis/redis_frame.h has the format. */
import { nameOf, SYNTAX } from '../../lib/redis/commands.ts';
import {
  cursorsOf,
  outputOf,
  sized,
  STEP,
  stepFrameOf,
  type Output,
} from '../../lib/redis/frames.ts';
import { commandOf, repliesOf, type Reply, type Word } from '../../lib/redis/resp.ts';
import { patiently } from '../patience.ts';
import type { Table } from '../types.ts';
import { countOf, pathOf, send, type Verb } from './procedure.ts';

const PARTIALS_SIZE_MAX = 16 * 1024 ** 2; // they are sent in one request
const HAS_ROUNDS = Uint8Array.of(1);
const TOO_LARGE =
  'ERR this search is too large for the console: ask for less, or use a Redis client';
const TOO_SLOW = 'ERR the search was stopped, because it took too long';

/* A server that gets a step of an unknown command concludes that it lacks a plugin. */
export const hasSteps = (words: Word[]) =>
  nameOf(words).startsWith('FT.') && SYNTAX.has(nameOf(words));

export async function executeInSteps(table: Table, words: Word[], allowed: Verb): Promise<Reply> {
  const verb = /^FT\.(SEARCH|INFO|_LIST)$/.test(nameOf(words)) ? 'read' : allowed;
  const command = new Uint8Array(await commandOf(words).arrayBuffer());
  const partials: Uint8Array[] = [];
  let plan: Uint8Array = new Uint8Array();
  let [size, end] = [0, Infinity];
  let reply: Reply | undefined; // the first one ends the command

  async function step(kind: number, partition: number, rest: Uint8Array[] = []): Promise<Output> {
    const frame = stepFrameOf(kind, plan, rest, command);
    const attempt = () => send(pathOf(table, verb, partition, ''), verb, frame);
    const output = outputOf(await (verb === 'read' ? patiently(attempt) : attempt()));

    if (output.replies.length > 0 && reply === undefined) {
      reply = repliesOf(output.replies)[0] ?? null;
    }
    return output;
  }

  /* `slice` is the first one, if the plan came with it. */
  async function scan(partition: number, from: Uint8Array[], slice?: Output['slice']) {
    slice ??= (await step(STEP.scan, partition, from)).slice;
    while (slice && reply === undefined) {
      partials.push(sized(slice.partial));
      size += slice.partial.length;
      if (size > PARTIALS_SIZE_MAX || (slice.cursor.length > 0 && Date.now() > end)) {
        reply = new Error(size > PARTIALS_SIZE_MAX ? TOO_LARGE : TOO_SLOW);
      } else {
        slice =
          slice.cursor.length > 0
            ? (await step(STEP.scan, partition, [slice.cursor])).slice
            : undefined;
      }
    }
  }

  const scanAll = (slice?: Output['slice']) =>
    Array.from({ length: countOf(table) }, (_, i) => scan(i, [], slice));
  const first = await step(STEP.run, 0, [HAS_ROUNDS]);

  if (reply === undefined && first.plan) {
    plan = first.plan.bytes;
    end = verb === 'read' ? Date.now() + first.plan.timeoutMs : end;
    await Promise.all(scanAll(first.slice));
  }
  while (reply === undefined) {
    const next = await step(STEP.merge, 0, partials.splice(0));

    if (!next.plan || !next.slice) {
      break;
    }
    const cursors = cursorsOf(next.slice.partial);

    [plan, size] = [next.plan.bytes, 0];
    if (Date.now() > end) {
      return new Error(TOO_SLOW);
    }
    await Promise.all(cursors.length > 0 ? cursors.map(([i, from]) => scan(i, [from])) : scanAll());
  }
  return reply ?? null;
}
