/* SPDX-License-Identifier: MIT
 *
 * Combines samples of several servers. */
export interface Sampled {
  table: string;
  key?: string; // absent for a list
  key_base64?: string;
  key_hash?: string; // of the whole key, if only its beginning is known
}

export interface Told {
  slow: (Sampled & { at: number; method: string; status: number; ms: number; caller?: string })[];
  samples: number;
  one_in: number;
  since: number; // Unix milliseconds of the oldest sample
  hot: (Sampled & { samples: number })[];
}

const SHOWN = 15;
const LEAST = 3; // fewer may be a coincidence
export const HOT = 0.01; // share of all operations

/* With fewer samples, a key with that share would not be noticed. */
export const isEnough = (servers: Told[]) =>
  servers.reduce((n, t) => n + t.samples, 0) * HOT >= LEAST;

/* Pages ask for the state of the cluster again and again, and for the items that they show. */
const OF_STATE =
  /^(host\.|(metadata|cluster|nodes|quorum|jobs|events|outages|configuration|tokens|tables)\.(get|list|archives|partitions)$)/;
const OF_ITEMS = /^(items\.(get|list|query|changes|live)|procedures\.read)$/;

/* Whether the dashboard has made a request, to keep a page up to date or for a load test. A caller
 * is `user`, who has signed in here, or "TOKEN/USER" for a user of a separate dashboard. */
export const isOwn = ({ method, table, caller = '' }: Told['slow'][number], user?: string) =>
  OF_STATE.test(method) ||
  (OF_ITEMS.test(method) && (caller === user || caller.includes('/'))) ||
  table.startsWith('load-test-');

/* Returns the keys with the most operations. Samples are converted to rates first: each server has
 * the same number of samples, which cover a shorter time if the server is busy. */
export function hottest(servers: Told[], now = Date.now()): { of: Sampled; share: number }[] {
  const rates = new Map<string, { of: Sampled; rate: number; samples: number }>();
  let all = 0;

  for (const t of servers) {
    const seconds = Math.max(1, (now - t.since) / 1000);

    all += t.samples / seconds;
    for (const h of t.hot.filter((x) => x.key !== undefined || x.key_base64 !== undefined)) {
      const name = JSON.stringify([h.table, h.key, h.key_base64, h.key_hash]);
      const sum = rates.get(name) ?? { of: h, rate: 0, samples: 0 };

      sum.rate += h.samples / seconds;
      sum.samples += h.samples;
      rates.set(name, sum);
    }
  }
  return [...rates.values()]
    .filter((r) => r.samples >= LEAST)
    .filter((r) => r.rate >= HOT * all)
    .sort((a, b) => b.rate - a.rate)
    .slice(0, SHOWN)
    .map(({ of, rate }) => ({ of, share: rate / all }));
}
