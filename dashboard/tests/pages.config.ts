/* SPDX-License-Identifier: MIT
 *
 * One browser at a time; patience for machines that do other things besides. */
import { defineConfig } from 'vitest/config';

const PATIENCE_MS = 600_000;

export default defineConfig({
  test: {
    dir: process.env['KVS_GIVEN'] ? 'tests' : 'tests/pages',
    testTimeout: PATIENCE_MS,
    hookTimeout: PATIENCE_MS,
    fileParallelism: false,
    isolate: false,
  },
});
