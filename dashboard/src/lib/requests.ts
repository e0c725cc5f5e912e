/* SPDX-License-Identifier: MIT
 *
 * Combines samples of several servers. */
export interface Sampled {
  table: string;
  key?: string; // absent for a batch or a list
  key_base64?: string;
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
export const HOT = 0.01; // share of all requests

/* Whether the dashboard has made a request, for its charts or for a load test. */
export const isOwn = (s: Told['slow'][number]) =>
  ['host.history', 'host.requests'].includes(s.method) || s.table.startsWith('load-test-');

/* Returns the keys with the most requests. Samples are converted to rates first: each server has
 * the same number of samples, which cover a shorter time if the server is busy. */
export function hottest(servers: Told[], now = Date.now()): { of: Sampled; share: number }[] {
  const rates = new Map<string, { of: Sampled; rate: number; samples: number }>();
  let all = 0;

  for (const t of servers) {
    const seconds = Math.max(1, (now - t.since) / 1000);

    all += t.samples / seconds;
    for (const h of t.hot.filter((x) => x.key !== undefined || x.key_base64 !== undefined)) {
      const name = JSON.stringify([h.table, h.key, h.key_base64]);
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
