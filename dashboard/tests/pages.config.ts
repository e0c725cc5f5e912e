/* SPDX-License-Identifier: MIT
 *
 * One browser at a time; patience for machines that do other things besides. The files for data run
 * a second time, while leaders are killed; see pages/failover.ts. */
import { defineConfig } from 'vitest/config';

const PATIENCE_MS = 600_000;
const SHARED = { testTimeout: PATIENCE_MS, hookTimeout: PATIENCE_MS };
const FAILOVER = {
  name: 'failover',
  include: ['tests/pages/{collections,items,live,names,queries,redis}.test.ts'],
  env: { KILL_LEADERS: '1' },
};

export default defineConfig({
  test: {
    fileParallelism: false,
    isolate: false,
    projects: process.env['KVS_GIVEN']
      ? [{ test: { ...SHARED, name: 'given', dir: 'tests' } }]
      : [
          { test: { ...SHARED, name: 'pages', dir: 'tests/pages' } },
          { test: { ...SHARED, ...FAILOVER } },
        ],
  },
});
