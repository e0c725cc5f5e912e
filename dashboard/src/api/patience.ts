/* SPDX-License-Identifier: MIT
 *
 * Carries what the user has asked for through a failover. Polls do not use this: they say at once
 * that their values are old, and ask again by themselves. */
import { call, Problem, type Options, type ProblemBody } from './http.ts';
import { parseExact } from '../lib/items/json.ts';

const PATIENCE_MS = 20_000;
const PAUSE_MS = 300;
const PASSING =
  /^(no_leader|not_(leader|here|committed|ready)|busy|stopping|rate_limited|timeout|outcome_unknown|peer_(lost|unreachable))$/;

const mayPass = ({ status, code }: ProblemBody) => Boolean(status) && PASSING.test(code ?? '');

export const pause = (ms: number) => new Promise<void>((done) => setTimeout(done, ms));

/* Repeats an attempt that is safe to repeat, as long as its failure may pass soon. */
export async function patiently<T>(
  attempt: () => Promise<T>,
  isIncomplete: (result: T) => boolean = () => false,
): Promise<T> {
  const end = Date.now() + PATIENCE_MS;
  let doubt: Problem | undefined; // a later failure does not rule out that this attempt took effect

  for (;;) {
    try {
      const result = await attempt();

      if (!isIncomplete(result) || Date.now() > end) {
        return result;
      }
    } catch (e) {
      if (!(e instanceof Problem) || !mayPass(e) || Date.now() > end) {
        throw doubt ?? e;
      }
      doubt ??= e.outcome === 'unknown' ? e : undefined;
    }
    await pause(PAUSE_MS);
  }
}

export const randomId = () => crypto.getRandomValues(new Uint32Array(2)).join('-');

const keyed = (options: Options): Options => ({
  ...options,
  headers: { ...options.headers, 'Idempotency-Key': `${randomId()}-${randomId()}` },
});

/* Sends a write that takes effect once, however often it has to be repeated. */
export function callOnce(method: string, path: string, options: Options): Promise<Response> {
  const same = keyed(options);

  return patiently(() => call(method, path, same));
}

/* Of one operation of a batch. */
export interface Result {
  status: number;
  problem?: ProblemBody;
}

/* The same for a batch, whose operations may fail one by one. `body` is a JSON array. */
export function runBatch<T extends Result>(path: string, body: BodyInit): Promise<T[]> {
  const same = keyed({ body, headers: { 'Content-Type': 'application/json' } });

  return patiently(
    async () => parseExact(await (await call('POST', path, same)).text()) as T[],
    (results) => results.some(({ status, problem }) => mayPass({ ...problem, status })),
  );
}

export function throwIfFailed({ status, problem }: Result): void {
  if (status >= 400) {
    throw new Problem({ ...problem, status });
  }
}
